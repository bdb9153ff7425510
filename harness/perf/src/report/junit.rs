//! Verdicts as JUnit tests, for build servers that show them.
//!
//! A regression is a failure and an inconclusive verdict an error. What is only reported passes.

use maud::{PreEscaped, html};
use regatta_text::{name_text, printable};

use super::{Report, Row, Section, Status};

impl Report {
    /// The tables of tests as JUnit XML, a suite for each.
    #[must_use]
    pub fn junit(&self) -> String {
        let suites = || self.sections.iter().filter(|section| section.is_tests);
        let count = |suite: &Section, status| suite.rows.iter().filter(|row| row.status == status).count();
        let all = |status| suites().map(|suite| count(suite, status)).sum::<usize>();
        let tests: usize = suites().map(|suite| suite.rows.len()).sum();
        let document = html! {
            (PreEscaped("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n"))
            testsuites name=(self.title) tests=(tests) failures=(all(Status::Bad)) errors=(all(Status::Inconclusive)) {
                @for suite in suites() {
                    testsuite name=(suite.title) tests=(suite.rows.len()) failures=(count(suite, Status::Bad))
                        errors=(count(suite, Status::Inconclusive)) {
                        @for row in &suite.rows {
                            testcase name=(name_text(&row.cells[1])) classname=(suite.title) {
                                @match row.status {
                                    Status::Bad => failure message=(row.cells[0]) { (explanation(suite, row)) }
                                    Status::Inconclusive => error message=(row.cells[0]) { (explanation(suite, row)) }
                                    _ => system-out { (explanation(suite, row)) }
                                }
                            }
                        }
                    }
                }
            }
        };
        // XML has no way to write control characters, which messages of other programs may contain.
        printable(&document.into_string()).into_owned()
    }
}

/// The other columns of a test by name, and its details.
fn explanation(suite: &Section, row: &Row) -> String {
    let cells = suite.columns.iter().zip(&row.cells).skip(2).map(|(name, cell)| format!("{name}: {cell}"));
    cells.chain(row.details.iter().cloned()).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_changed_is_a_failure_and_what_is_inconclusive_an_error() {
        let row = |status, detail: &str| Row {
            cells: ["verdict", "exact/path", "12"].map(str::to_owned).into(),
            status,
            details: vec![detail.to_owned()],
        };
        let rows = [
            row(Status::Neutral, ""),
            row(Status::Bad, "idle.bytes<1>: 1 -> 2 (+1)\u{1b}\u{ffff}"),
            row(Status::Inconclusive, ""),
        ];
        let sections = vec![Section::of_tests("exact", &["verdict", "scenario", "values"], rows)];
        let xml = Report { title: "gate".to_owned(), sections, ..Report::default() }.junit();
        assert!(xml.contains(r#"tests="3""#) && xml.contains(r#"failures="1""#), "{xml}");
        assert!(xml.contains(r#"errors="1""#), "{xml}");
        assert!(xml.contains("idle.bytes&lt;1&gt;: 1 -&gt; 2 (+1)␛\u{fffd}</failure>"), "{xml}");
    }
}
