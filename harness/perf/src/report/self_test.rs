//! The report of a self-test: false positives on identical builds, and which slowdowns are caught.

use super::number::{change, percent};
use super::{Chart, Line, LineStyle, Marker, Note, Report, Row, Scale, Section, Status};
use crate::self_test::{AllSelfTests, Decisions, MetricSelfTest, SelfTest};

impl SelfTest {
    /// The report.
    #[must_use]
    pub fn report(&self) -> Report {
        let gaps = self.gaps();
        let verdict = match self.identical.and(self.identical_counts).regressions {
            0 if gaps.is_empty() => (Status::Good, "no false positives"),
            0 => (Status::Inconclusive, "no false positives, but inconclusive"),
            _ => (Status::Bad, "false positives"),
        };
        let mut summary = self.origin.warnings(&[]);
        let unsupported = self.unsupported.iter().map(|why| format!("not tested: {why}"));
        summary.extend(unsupported.chain(gaps.clone()).map(|why| Note::new(Status::Warning, why)));

        let cells = vec![verdict.1.to_owned(), "the gate".to_owned()];
        let test = Section::of_tests(
            "Verdict",
            &["verdict", "on"],
            [Row { cells, status: verdict.0, details: gaps }],
        );
        let mut sections = self.sections();
        sections.push(Section { is_collapsed: true, ..test });

        Report {
            title: "Self-test of the gate".to_owned(),
            verdict: Some(verdict),
            subtitle: vec![
                format!("revision {}", self.origin.revision),
                format!("{:.0} minutes", self.seconds / 60.0),
                self.origin.machine.to_string(),
            ],
            summary,
            sections,
            details: self.origin.details([("Blocks in a round", self.plan.blocks.to_string())]),
        }
    }

    /// What the gate detects, in a sentence.
    pub(super) fn summary(&self) -> String {
        let resolutions = self
            .metrics
            .iter()
            .filter_map(|metric| Some(format!("{} from {}", metric.name, percent(metric.resolution?))));
        let identical = self.identical.and(self.identical_counts);
        format!(
            "Slowdowns that the gate catches on machines like this: {}; false positives: {} of {}.",
            resolutions.collect::<Vec<_>>().join(", "),
            identical.regressions,
            identical.count
        )
    }

    /// What the gate detects; a gate's report shows this too.
    pub(super) fn sections(&self) -> Vec<Section> {
        let row = |name: &str, of: &Decisions| {
            let cells = [of.count, of.regressions, of.inconclusive].map(|count| count.to_string());
            let bound = format!("{:.1} %", of.rate_max() * 100.0);
            Row::new(std::iter::once(name.to_owned()).chain(cells).chain([bound]))
        };
        let rows = [("builds in turns", &self.identical), ("instructions", &self.identical_counts)];
        let rows = rows.into_iter().filter(|(_, of)| of.count > 0).map(|(name, of)| row(name, of));
        let columns =
            ["identical builds", "decisions", "false positives", "inconclusive", "true rate below (95 %)"];
        let mut identical = Section::new("Self-test: false positives", &columns, 1, rows);
        if self.all.self_tests > 1 {
            let AllSelfTests { self_tests, identical: Decisions { regressions, count, .. } } = self.all;
            let rate_max = self.all.identical.rate_max() * 100.0;
            let text = format!(
                "All {self_tests} self-tests: {regressions} false positives in {count} decisions; the true rate is below \
                 {rate_max:.1} % (95 % confidence)."
            );
            identical.notes.push(Note::new(Status::Neutral, text));
        }
        vec![identical, self.slowdowns()]
    }

    /// How often each slowdown was caught, a column for each.
    fn slowdowns(&self) -> Section {
        let tested = || self.metrics.iter().filter(|metric| !metric.slowdowns.is_empty());
        let mut injected: Vec<f64> =
            tested().flat_map(|metric| metric.slowdowns.iter().map(|slowdown| slowdown.injected)).collect();
        injected.sort_by(f64::total_cmp);
        injected.dedup();
        let row = |metric: &MetricSelfTest| {
            let cells = injected.iter().map(|share| {
                let slowdown = metric.slowdowns.iter().find(|slowdown| slowdown.injected == *share);
                slowdown.map_or_else(String::new, |slowdown| {
                    let Decisions { count, regressions, .. } = slowdown.decisions;
                    let measured = slowdown.measured.map_or("?".to_owned(), change);
                    format!("{regressions}/{count} ({measured})")
                })
            });
            let resolution = metric.resolution.map_or("-".to_owned(), percent);
            let start = [metric.name.clone(), percent(metric.threshold), resolution];
            Row::new(start.into_iter().chain(cells))
        };
        let shares: Vec<String> = injected.iter().map(|share| format!("+{}", percent(*share))).collect();
        let columns: Vec<&str> =
            ["metric", "limit", "resolution"].into_iter().chain(shares.iter().map(String::as_str)).collect();
        let mut section = Section::new("Self-test: slowdowns caught", &columns, 1, tested().map(row));
        let text = "Columns are slowdowns; cells show how often each was caught and, in brackets, what was measured. The resolution is the smallest slowdown that is caught at \
                    least 9 times in 10.";
        section.notes.push(Note::new(Status::Neutral, text));
        section.charts.push(sensitivity(&tested().collect::<Vec<_>>(), &injected));
        section
    }
}

fn sensitivity(metrics: &[&MetricSelfTest], injected: &[f64]) -> Chart {
    let line = |metric: &&MetricSelfTest| {
        let points = metric.slowdowns.iter().map(|slowdown| {
            let (injected, caught) = (slowdown.injected * 100.0, slowdown.decisions.rate() * 100.0);
            (injected, caught, format!("{}: {injected:.0} % slower, caught {caught:.0} %", metric.name))
        });
        Line::new(&metric.name, LineStyle::Dotted, points.collect())
    };
    let slowdowns = ("injected slowdown, %", Scale::from_zero(injected.iter().map(|share| share * 100.0)));
    let caught = ("caught, %", Scale::Linear(0.0, 100.0));
    let mut chart = Chart::new("Sensitivity", slowdowns, caught, metrics.iter().map(line).collect());
    chart.note = "How often a slowdown of this size is reported as a regression.".to_owned();
    chart.markers.push(Marker { name: "9 in 10".to_owned(), at: 90.0, is_on_x: false });
    chart
}
