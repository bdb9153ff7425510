//! The report of a self-test: false alarms on identical builds, and false passes of slower ones.

use super::number::{change, percent};
use super::{Note, Report, Row, Section, Status};
use crate::self_test::{AllSelfTests, Decisions, SelfTest};

impl SelfTest {
    /// The report.
    #[must_use]
    pub fn report(&self) -> Report {
        let gaps = self.gaps();
        let verdict = match (self.identical.and(self.identical_counts).regressions, self.slower().passes()) {
            (0, 0) if gaps.is_empty() => (Status::Good, "no wrong verdict"),
            (0, 0) => (Status::Inconclusive, "no wrong verdict, but inconclusive"),
            (_, 0) => (Status::Bad, "false alarms"),
            (0, _) => (Status::Bad, "false passes"),
            _ => (Status::Bad, "false alarms and false passes"),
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
            details: self.origin.details([("Fewest blocks", self.plan.blocks.to_string())]),
        }
    }

    /// How often the gate was wrong, in a sentence.
    pub(super) fn summary(&self) -> String {
        if self.is_of_earlier_rule() {
            return "The self-test of this machine is of an earlier rule; run `regatta gate --self-test` again.".to_owned();
        }
        let identical = self.identical.and(self.identical_counts);
        let slower = self.slower();
        format!(
            "In the self-test on a machine like this, {} of {} identical builds failed, and {} of {} slower builds passed.",
            identical.regressions,
            identical.count,
            slower.passes(),
            slower.count
        )
    }

    /// What the gate detects; a gate's report shows this too.
    pub(super) fn sections(&self) -> Vec<Section> {
        let row = |name: &str, of: &Decisions| {
            let cells =
                [of.count, of.passes(), of.inconclusive, of.regressions].map(|count| count.to_string());
            Row::new(std::iter::once(name.to_owned()).chain(cells).chain([bound(of.rate_max())]))
        };
        let rows = [("paired", &self.identical), ("counts", &self.identical_counts)];
        let rows = rows.into_iter().filter(|(_, of)| of.count > 0).map(|(name, of)| row(name, of));
        let columns = ["tier", "decisions", "passed", "inconclusive", "false alarms", BOUND];
        let mut identical = Section::new("Self-test: identical builds", &columns, 1, rows);
        if self.all.self_tests > 1 {
            let AllSelfTests { self_tests, identical: Decisions { regressions, count, .. } } = self.all;
            let rate_max = bound(self.all.identical.rate_max());
            let text = format!(
                "All {self_tests} self-tests: {regressions} false alarms in {count} decisions; the true rate is below {rate_max}."
            );
            identical.notes.push(Note::new(Status::Neutral, text));
        }
        vec![identical, self.slowdowns()]
    }

    fn slowdowns(&self) -> Section {
        let row = |start: [String; 4], of: &Decisions| {
            let counts =
                [of.count, of.regressions, of.inconclusive, of.passes()].map(|count| count.to_string());
            Row::new(start.into_iter().chain(counts).chain([bound(of.pass_rate_max())]))
        };
        let each = self.metrics.iter().flat_map(|metric| {
            // A slowdown within the limit, which earlier releases tried, should pass.
            metric.slowdowns.iter().filter(|slowdown| slowdown.injected > metric.threshold).map(|slowdown| {
                let measured = slowdown.measured.map_or("-".to_owned(), change);
                let start =
                    [metric.name.clone(), percent(metric.threshold), percent(slowdown.injected), measured];
                row(start, &slowdown.decisions)
            })
        });
        let all = row(["all", "", "", ""].map(str::to_owned), &self.slower());

        let columns = [
            "metric",
            "limit",
            "slower by",
            "measured",
            "decisions",
            "caught",
            "inconclusive",
            "false passes",
            BOUND,
        ];
        let mut section = Section::new("Self-test: slower builds", &columns, 1, each.chain([all]));
        section
            .notes
            .push(Note::new(Status::Neutral, "The bounds on the true rates have a confidence of 95 %."));
        section
    }
}

fn bound(rate: f64) -> String {
    format!("{:.1} %", rate * 100.0)
}

const BOUND: &str = "true rate below";
