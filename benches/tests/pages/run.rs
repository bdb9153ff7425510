//! What `scripts/compare` has stored.

use regatta_benches::{Ratio, geometric_mean};
use serde::Deserialize;

use crate::read;

pub(crate) const REGATTA: &str = "regatta";
pub(crate) const REGATTA_TCP: &str = "regatta-tcp";

/// Where the nodes run, and how many connections the near one has.
#[derive(Clone, Copy, PartialEq)]
pub(crate) struct Setting(pub(crate) &'static str, pub(crate) u32);

pub(crate) const LOOPBACK: Setting = Setting("two-processes", 1);
pub(crate) const ETHERNET: Setting = Setting("two-processes-mtu1500", 1);
pub(crate) const SHAPED: Setting = Setting("two-processes-shaped", 1);
pub(crate) const DISTANT: Setting = Setting("two-processes-distant", 1);
pub(crate) const LOSSY: Setting = Setting("two-processes-lossy", 1);
pub(crate) const MANY: Setting = Setting("two-processes", 32);
/// Within one runtime.
pub(crate) const LOCAL: Setting = Setting("", 0);

#[derive(Deserialize)]
pub(crate) struct Run {
    pub(crate) rounds: usize,
    pub(crate) window_ms: u64,
    pub(crate) machine: Machine,
    pub(crate) failures: Vec<Failure>,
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

/// A trial without a figure.
#[derive(Deserialize)]
pub(crate) struct Failure {
    pub(crate) system: String,
}

#[derive(Deserialize)]
struct Local {
    rows: Vec<Row>,
}

/// A measure of one system.
#[derive(Deserialize)]
pub(crate) struct Row {
    system: String,
    #[serde(default)]
    layout: String,
    #[serde(default)]
    connections: u32,
    #[serde(alias = "probe")]
    measure: String,
    unit: String,
    /// By round; `None` where the trial failed. A minor system has only the first rounds.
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
    pub(crate) fn stored() -> Self {
        let mut run: Self = serde_json::from_str(&read("results/peers/cluster.json")).expect("it is a run");
        let local: Local = serde_json::from_str(&read("results/peers/local.json")).expect("it is a run");
        run.rows.extend(local.rows);
        run
    }

    /// The run with both of Regatta's paths, at MTU 1,500.
    pub(crate) fn headline() -> Self {
        serde_json::from_str(&read("results/peers/headline.json")).expect("it is a run")
    }

    /// That run with the TCP path as the one that the others are compared with.
    pub(crate) fn over_tcp() -> Self {
        let mut run = Self::headline();
        for rows in [&mut run.rows, &mut run.extra] {
            rows.retain(|row| row.system != REGATTA);
            for row in rows.iter_mut().filter(|row| row.system == REGATTA_TCP) {
                REGATTA.clone_into(&mut row.system);
            }
        }
        run
    }

    pub(crate) fn row(&self, setting: Setting, system: &str, measure: &str) -> Option<&Row> {
        find(&self.rows, setting, system, measure)
    }

    /// The mean of the first `rounds` with its unit, and the number of those that failed.
    pub(crate) fn figure(
        &self,
        setting: Setting,
        system: &str,
        measure: &str,
        rounds: usize,
    ) -> Option<String> {
        let row = self.row(setting, system, measure)?;
        let values = &row.values[..rounds.min(row.rounds())];
        let present: Vec<f64> = values.iter().flatten().copied().collect();

        let bound = if self.is_lower_bound(setting, system, measure) { "≥ " } else { "" };
        let figure = row.with_unit(geometric_mean(&present)?);
        match values.len() - present.len() {
            0 => Some(format!("{bound}{figure}")),
            failed => Some(format!("{bound}{figure}, {failed} failed")),
        }
    }

    pub(crate) fn compare(&self, setting: Setting, system: &str, measure: &str) -> Option<Comparison> {
        let ours = self.row(setting, REGATTA, measure)?;
        let ratio = Ratio::of(&ours.values, &self.row(setting, system, measure)?.values)?;
        let advantage = if ours.is_better_when_lower() { ratio.inverse() } else { ratio };

        let (leader, verdict) =
            if advantage.mean > 1.0 { (REGATTA, Verdict::Ahead) } else { (system, Verdict::Behind) };
        // A time that may be longer than it was measured wins nothing.
        let is_decided = ratio.is_decided() && !self.is_lower_bound(setting, leader, measure);
        Some(Comparison { ratio, advantage, verdict: if is_decided { verdict } else { Verdict::Undecided } })
    }

    /// Whether a quantile includes requests that were still unanswered when a trial ended.
    fn is_lower_bound(&self, setting: Setting, system: &str, measure: &str) -> bool {
        let load = measure.strip_suffix("_p50_us").or(measure.strip_suffix("_p99_us"));
        let unanswered =
            load.and_then(|load| find(&self.extra, setting, system, &format!("{load}_unanswered")));
        unanswered.is_some_and(|row| row.values.iter().flatten().any(|share| *share > 0.0))
    }
}

impl Row {
    /// The rounds in which it was measured.
    pub(crate) fn rounds(&self) -> usize {
        self.values.len()
    }

    fn is_better_when_lower(&self) -> bool {
        self.unit == "us" || self.unit.starts_with("bytes")
    }

    fn with_unit(&self, figure: f64) -> String {
        match (&*self.unit, figure) {
            ("us", us) if us >= 100_000.0 => format!("{:.0} ms", us / 1e3),
            ("us", us) if us >= 10_000.0 => format!("{:.1} ms", us / 1e3),
            ("us", us) if us >= 1_000.0 => format!("{:.2} ms", us / 1e3),
            ("us", us) => format!("{us:.0} µs"),
            ("MiB/s", mib) if mib < 100.0 => format!("{mib:.1} MiB/s"),
            ("MiB/s", mib) => format!("{mib:.0} MiB/s"),
            (_, bytes) if self.is_better_when_lower() => format!("{bytes:.0} B"),
            (_, rate) if rate >= 999_500.0 => format!("{:.2} M/s", rate / 1e6),
            (_, rate) if rate >= 10_000.0 => format!("{:.0} k/s", rate / 1e3),
            (_, rate) => format!("{:.1} k/s", rate / 1e3),
        }
    }
}

fn find<'a>(rows: &'a [Row], setting: Setting, system: &str, measure: &str) -> Option<&'a Row> {
    let wanted = (setting.0, setting.1, system, measure);
    rows.iter().find(|row| (&*row.layout, row.connections, &*row.system, &*row.measure) == wanted)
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

    const P99: &str = "beside_1kib_p99_us";

    fn row(system: &str, measure: &str, values: &[f64]) -> Row {
        let row = json!({
            "system": system, "layout": LOOPBACK.0, "connections": 1, "measure": measure, "unit": "us", "values": values,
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
        run.compare(LOOPBACK, "peer", P99).expect("both have figures").verdict
    }

    #[test]
    fn a_result_is_undecided_while_its_interval_includes_one() {
        assert_eq!(verdict(&run(&[50.0, 52.0, 49.0], &[100.0; 3])), Verdict::Ahead);
        assert_eq!(verdict(&run(&[200.0, 210.0, 190.0], &[100.0; 3])), Verdict::Behind);
        assert_eq!(verdict(&run(&[50.0, 52.0, 110.0], &[100.0; 3])), Verdict::Undecided);
    }

    #[test]
    fn a_time_with_unanswered_requests_is_a_bound_that_can_lose_but_not_win() {
        let mut run = run(&[50.0; 3], &[100.0; 3]);
        run.extra.push(row("peer", "beside_1kib_unanswered", &[0.0, 0.1, 0.0]));
        assert_eq!(run.figure(LOOPBACK, "peer", P99, 3).as_deref(), Some("≥ 100 µs"));
        assert_eq!(verdict(&run), Verdict::Ahead);

        run.extra.push(row(REGATTA, "beside_1kib_unanswered", &[0.0, 0.1, 0.0]));
        assert_eq!(verdict(&run), Verdict::Undecided);
    }

    #[test]
    fn a_system_with_fewer_rounds_is_compared_with_the_same_rounds_of_regatta() {
        let run = run(&[20.0, 80.0, 900.0], &[40.0, 160.0]);

        assert_eq!(run.figure(LOOPBACK, REGATTA, P99, 2).as_deref(), Some("40 µs"));
        assert_eq!(run.figure(LOOPBACK, "peer", P99, 2).as_deref(), Some("80 µs"));
        assert_eq!(short(run.compare(LOOPBACK, "peer", P99).expect("both have figures").ratio.mean), "0.50");
    }
}
