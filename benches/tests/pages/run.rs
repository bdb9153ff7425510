//! What `scripts/compare` has stored.

use regatta_benches::{Ratio, geometric_mean};
use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::read;

pub(crate) const REGATTA: &str = "regatta";
pub(crate) const REGATTA_TCP: &str = "regatta-tcp";

// The layouts, which say where the nodes run.
pub(crate) const ETHERNET: &str = "two-processes-mtu1500";
pub(crate) const SHAPED: &str = "two-processes-shaped";
pub(crate) const DISTANT: &str = "two-processes-distant";
pub(crate) const LOSSY: &str = "two-processes-lossy";

#[derive(Deserialize)]
pub(crate) struct Run {
    pub(crate) rounds: usize,
    pub(crate) window_ms: u64,
    pub(crate) machine: Machine,
    /// The trials without a figure.
    pub(crate) failures: Vec<IgnoredAny>,
    rows: Vec<Row>,
    extra: Vec<Row>,
}

#[derive(Deserialize)]
pub(crate) struct Machine {
    pub(crate) cpu: String,
    pub(crate) cores: usize,
    pub(crate) virtual_machine: bool,
    pub(crate) kernel: String,
    pub(crate) tcp_congestion_control: String,
    pub(crate) rustc: String,
    pub(crate) crates: Vec<String>,
}

/// A measure of one system.
#[derive(Deserialize)]
struct Row {
    system: String,
    layout: String,
    measure: String,
    unit: String,
    /// By round; `None` where the trial failed.
    values: Vec<Option<f64>>,
}

/// Which of two systems is better.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Verdict {
    /// Regatta is.
    Ahead,
    /// The other system is.
    Behind,
    /// The rounds do not tell.
    Undecided,
}

/// A measure of Regatta beside that of another system.
pub(crate) struct Comparison {
    /// Regatta's figure divided by the other one.
    pub(crate) ratio: Ratio,
    /// How many times as good Regatta is: the ratio, or for a time its inverse.
    pub(crate) advantage: Ratio,
    pub(crate) verdict: Verdict,
}

impl Run {
    /// The run with both of Regatta's paths, at MTU 1,500.
    pub(crate) fn stored() -> Self {
        serde_json::from_str(&read("results/peers/headline.json")).expect("it is a run")
    }

    /// That run with the TCP path as the one that the others are compared with.
    pub(crate) fn over_tcp() -> Self {
        let mut run = Self::stored();
        for rows in [&mut run.rows, &mut run.extra] {
            rows.retain(|row| row.system != REGATTA);
            for row in rows.iter_mut().filter(|row| row.system == REGATTA_TCP) {
                REGATTA.clone_into(&mut row.system);
            }
        }
        run
    }

    fn row(&self, layout: &str, system: &str, measure: &str) -> Option<&Row> {
        find(&self.rows, layout, system, measure)
    }

    /// The mean of the rounds, with its unit.
    pub(crate) fn figure(&self, layout: &str, system: &str, measure: &str) -> Option<String> {
        let row = self.row(layout, system, measure)?;
        let values: Vec<f64> = row.values.iter().flatten().copied().collect();

        let bound = if self.is_lower_bound(layout, system, measure) { "≥ " } else { "" };
        let figure = row.with_unit(geometric_mean(&values)?);
        Some(format!("{bound}{figure}"))
    }

    pub(crate) fn compare(&self, layout: &str, system: &str, measure: &str) -> Option<Comparison> {
        let ours = self.row(layout, REGATTA, measure)?;
        let ratio = Ratio::of(&ours.values, &self.row(layout, system, measure)?.values)?;
        let advantage = if ours.is_better_when_lower() { ratio.inverse() } else { ratio };

        let (leader, verdict) =
            if advantage.mean > 1.0 { (REGATTA, Verdict::Ahead) } else { (system, Verdict::Behind) };
        // A time that may be longer than it was measured wins nothing.
        let is_decided = ratio.is_decided() && !self.is_lower_bound(layout, leader, measure);
        Some(Comparison { ratio, advantage, verdict: if is_decided { verdict } else { Verdict::Undecided } })
    }

    /// Whether a quantile includes requests that were still unanswered when a trial ended.
    fn is_lower_bound(&self, layout: &str, system: &str, measure: &str) -> bool {
        let load = measure.strip_suffix("_p50_us").or(measure.strip_suffix("_p99_us"));
        let unanswered =
            load.and_then(|load| find(&self.extra, layout, system, &format!("{load}_unanswered")));
        unanswered.is_some_and(|row| row.values.iter().flatten().any(|share| *share > 0.0))
    }
}

impl Row {
    fn is_better_when_lower(&self) -> bool {
        matches!(&*self.unit, "us" | "cores")
    }

    fn with_unit(&self, figure: f64) -> String {
        match (&*self.unit, figure) {
            ("us", us) if us >= 100_000.0 => format!("{:.0} ms", us / 1e3),
            ("us", us) if us >= 10_000.0 => format!("{:.1} ms", us / 1e3),
            ("us", us) if us >= 1_000.0 => format!("{:.2} ms", us / 1e3),
            ("us", us) => format!("{us:.0} µs"),
            ("cores", cores) => format!("{cores:.2} cores"),
            ("MiB/s", mib) if mib < 100.0 => format!("{mib:.1} MiB/s"),
            ("MiB/s", mib) => format!("{mib:.0} MiB/s"),
            (_, rate) if rate >= 999_500.0 => format!("{:.2} M/s", rate / 1e6),
            (_, rate) if rate >= 10_000.0 => format!("{:.0} k/s", rate / 1e3),
            (_, rate) => format!("{:.1} k/s", rate / 1e3),
        }
    }
}

fn find<'a>(rows: &'a [Row], layout: &str, system: &str, measure: &str) -> Option<&'a Row> {
    rows.iter().find(|row| row.layout == layout && row.system == system && row.measure == measure)
}

/// A ratio with two significant digits, or with three between 1 and 2.
pub(crate) fn short(ratio: f64) -> String {
    let decimals = match ratio {
        ..0.01 => 4,
        ..0.1 => 3,
        ..2.0 => 2,
        ..10.0 => 1,
        _ => 0,
    };
    format!("{ratio:.decimals$}")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::tables;

    const P99: &str = "beside_1kib_p99_us";

    fn row(system: &str, measure: &str, values: &[f64]) -> Row {
        let row = json!({
            "system": system, "layout": ETHERNET, "measure": measure, "unit": "us", "values": values,
        });
        serde_json::from_value(row).expect("it is a row")
    }

    fn run(ours: &[f64], theirs: &[f64]) -> Run {
        Run {
            rows: vec![row(REGATTA, P99, ours), row("peer", P99, theirs)],
            extra: Vec::new(),
            ..Run::stored()
        }
    }

    fn verdict(run: &Run) -> Verdict {
        run.compare(ETHERNET, "peer", P99).expect("both have figures").verdict
    }

    #[test]
    fn a_result_is_undecided_while_its_interval_includes_one() {
        assert_eq!(verdict(&run(&[50.0, 52.0, 49.0], &[100.0; 3])), Verdict::Ahead);
        assert_eq!(verdict(&run(&[200.0, 210.0, 190.0], &[100.0; 3])), Verdict::Behind);
        assert_eq!(verdict(&run(&[50.0, 52.0, 110.0], &[100.0; 3])), Verdict::Undecided);
    }

    #[test]
    fn the_pages_show_where_regatta_keeps_more_cores_busy() {
        let cores = |system, value| Row {
            unit: "cores".into(),
            ..row(system, "beside_paced_cpu_cores", &[value; 3])
        };
        let run = Run { rows: vec![cores(REGATTA, 1.0), cores("rusm-cluster", 0.5)], ..Run::stored() };

        assert!(tables::named("ethernet", &run).contains("| 0.50 cores<br>**2.0**"));
        assert!(tables::named("behind", &run).contains("UDP: processor time beside the paced flood"));
    }

    #[test]
    fn a_time_with_unanswered_requests_is_a_bound_that_can_lose_but_not_win() {
        let mut run = run(&[50.0; 3], &[100.0; 3]);
        run.extra.push(row("peer", "beside_1kib_unanswered", &[0.0, 0.1, 0.0]));
        assert_eq!(run.figure(ETHERNET, "peer", P99).as_deref(), Some("≥ 100 µs"));
        assert_eq!(verdict(&run), Verdict::Ahead);

        run.extra.push(row(REGATTA, "beside_1kib_unanswered", &[0.0, 0.1, 0.0]));
        assert_eq!(verdict(&run), Verdict::Undecided);
    }
}
