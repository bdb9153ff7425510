//! Reports for a browser: one file without scripts that needs no network.

use maud::{DOCTYPE, Markup, PreEscaped, html};
use regatta_text::printable;

use super::{Note, Report, Row, Section, Status};
use crate::profile::Profile;

/// The style of reports and their charts.
pub const STYLE: &str = include_str!("style.css");

impl Status {
    const fn class(self) -> Option<&'static str> {
        match self {
            Self::Neutral => None,
            Self::Good => Some("good"),
            Self::Warning | Self::Inconclusive => Some("warn"),
            Self::Bad => Some("bad"),
        }
    }
}

impl Report {
    /// The report as a page.
    #[must_use]
    pub fn html(&self) -> String {
        self.html_with(None)
    }

    /// The same, with the flame graphs of a profile.
    #[must_use]
    pub fn html_with(&self, profile: Option<&Profile>) -> String {
        let page = html! {
            (DOCTYPE)
            html lang="en" {
                head {
                    meta charset="utf-8";
                    meta name="viewport" content="width=device-width, initial-scale=1";
                    title { (self.title) @if let Some((_, verdict)) = self.verdict { ": " (verdict) } }
                    style { (PreEscaped(STYLE)) }
                }
                body {
                    (self.body_with(profile))
                    footer { "Regatta " (env!("CARGO_PKG_VERSION")) ". This page is one file and needs no network." }
                }
            }
        };
        printable(&page.into_string()).into_owned()
    }

    /// The report as a part of a page with [`STYLE`].
    #[must_use]
    pub fn body(&self) -> Markup {
        self.body_with(None)
    }

    fn body_with(&self, profile: Option<&Profile>) -> Markup {
        html! {
            h1 {
                (self.title)
                @if let Some((status, verdict)) = self.verdict { ": " span class=[status.class()] { (verdict) } }
            }
            p.sub { (self.subtitle.join(" · ")) }
            @if !self.summary.is_empty() { div.box { @for note in &self.summary { (paragraph(note)) } } }
            @for part in &self.sections { (section(part)) }
            @if let Some(profile) = profile { (profile.flame_graphs()) }
            h2 { "Machine and command" }
            dl { @for (name, value) in &self.details { dt { (name) } dd { (value) } } }
        }
    }
}

fn paragraph(note: &Note) -> Markup {
    html! { p class=[note.status.class()] { (note.text) } }
}

fn section(part: &Section) -> Markup {
    let content = html! {
        @if !part.rows.is_empty() { (table(part)) }
        @for note in &part.notes { p class=(note.status.class().unwrap_or("note")) { (note.text) } }
        @if !part.charts.is_empty() { div.charts { @for chart in &part.charts { (chart.html()) } } }
    };
    html! {
        @if part.is_collapsed {
            details { summary { (part.title) } (content) }
        } @else {
            h2 { (part.title) }
            (content)
        }
    }
}

/// A table that scrolls sideways if it is too wide.
fn table(of: &Section) -> Markup {
    let class = |column: usize| (column < of.text_columns).then_some("text");
    let row = |row: &Row| {
        html! {
            tr class=[row.status.class()] {
                @for (column, cell) in row.cells.iter().enumerate() { td class=[class(column)] { (cell) } }
            }
            @if !row.details.is_empty() {
                tr.details { td colspan=(of.columns.len()) { @for detail in &row.details { div { (detail) } } } }
            }
        }
    };
    html! {
        div.wide {
            table {
                thead { tr { @for (column, name) in of.columns.iter().enumerate() {
                    th class=[class(column)] scope="col" { (name) }
                } } }
                tbody { @for each in &of.rows { (row(each)) } }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_loads_and_runs_nothing() {
        let report = Report { title: "a <title>\x07".to_owned(), ..Report::default() };
        let text = report.html();
        for forbidden in ["<script", "http://", "https://", "<link", "@import", "url("] {
            assert!(!text.contains(forbidden), "{forbidden} in {text}");
        }
        assert!(text.contains("a &lt;title&gt;␇"), "{text}");
    }
}
