//! Reports for a terminal. The verdict comes last, where the reader looks first.

use std::fmt::Write as _;

use owo_colors::{OwoColorize, Style};
use regatta_text::{columns, indented};

use super::{Report, Status};

impl Status {
    const fn style(self) -> Style {
        match self {
            Self::Neutral => Style::new(),
            Self::Good => Style::new().green(),
            Self::Warning | Self::Inconclusive => Style::new().yellow(),
            Self::Bad => Style::new().red().bold(),
        }
    }
}

impl Report {
    /// The report as plain text, in colour or without.
    #[must_use]
    pub fn text(&self, colour: bool) -> String {
        let paint =
            |text: &str, style: Style| if colour { text.style(style).to_string() } else { text.to_owned() };
        let mut out = String::new();
        // Writing to a string does not fail.
        let mut line = |indent: &str, text: &str, style: Style| {
            let entry = format!("{indent}{text}");
            let _ = writeln!(out, "{indent}{}", paint(&indented(&entry)[indent.len()..], style));
        };
        for section in self.sections.iter().filter(|section| section.is_shown_as_text()) {
            line("", &section.title, Style::new().bold());
            let rows = section.rows.iter().map(|row| &row.cells[..]);
            let columns = std::iter::once(&section.columns[..]);
            let lines = columns::align(columns.chain(rows), section.text_columns);
            let mut lines = lines.into_iter();
            if !section.rows.is_empty() {
                line("  ", &lines.next().unwrap_or_default(), Style::new().dimmed());
            }
            for (row, text) in section.rows.iter().zip(lines) {
                line("  ", &text, row.status.style());
                row.details.iter().for_each(|detail| line("      ", detail, Style::new()));
            }
            section.notes.iter().for_each(|note| line("  ", &note.text, note.status.style().dimmed()));
            line("", "", Style::new());
        }
        self.summary.iter().for_each(|note| line("", &note.text, note.status.style()));
        let (status, title) = match self.verdict {
            Some((status, verdict)) => (status, format!("{}: {verdict}", self.title)),
            None => (Status::Neutral, self.title.clone()),
        };
        line("", &title, status.style().bold());
        line("", &self.subtitle.join(" · "), Style::new().dimmed());
        out
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Row, Section};
    use super::*;

    #[test]
    fn a_line_end_in_a_name_or_a_note_starts_no_row() {
        let row = Row {
            details: vec!["why\npass  z".to_owned()],
            ..Row::new(["bad", "x\npass\ty"].map(String::from))
        };
        let sections = vec![Section::of_tests("t", &["verdict", "name"], [row])];
        let text = Report { sections, ..Report::default() }.text(false);
        assert!(text.contains("  bad      x\\npass\\ty\n      why\n          pass  z\n"), "{text}");
    }

    #[test]
    fn a_control_character_does_not_reach_the_terminal() {
        let report = Report { title: "a\x1b[2J".to_owned(), ..Report::default() };
        assert!(report.text(false).contains("a␛[2J"), "{}", report.text(false));
        assert!(report.text(true).contains("a␛[2J"), "{}", report.text(true));
    }
}
