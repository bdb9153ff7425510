//! A report as data: every format shows the same one.

use regatta_scenario::document::lost::LOST;

/// A report.
#[derive(Debug, Clone, Default)]
pub struct Report {
    /// What it is about.
    pub title: String,
    /// The overall verdict, if there is one.
    pub verdict: Option<(Status, &'static str)>,
    /// What was measured, in a few words each.
    pub subtitle: Vec<String>,
    /// What to know before everything else.
    pub summary: Vec<Note>,
    /// The parts, the most important first.
    pub sections: Vec<Section>,
    /// Machine, command and the like, by name.
    pub details: Vec<(&'static str, String)>,
}

/// A part of a report: a table, then notes, then charts. The first columns of the table are text, the others numbers. If
/// rows have a status, the first column says why.
#[derive(Debug, Clone, Default)]
pub struct Section {
    /// Its heading.
    pub title: String,
    /// The name of each column.
    pub columns: Vec<String>,
    /// The number of text columns.
    pub text_columns: usize,
    /// The rows of the table, if it has one.
    pub rows: Vec<Row>,
    /// Whether each row is a test, with its verdict and name in the first two columns. JUnit shows these.
    pub is_tests: bool,
    /// Sentences.
    pub notes: Vec<Note>,
    /// Charts; only HTML shows them.
    pub charts: Vec<Chart>,
    /// Whether the section is only for those who look closer: HTML shows it on demand, other formats leave it out.
    pub is_collapsed: bool,
}

/// How good something is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Status {
    /// As it should be, or nothing to judge.
    #[default]
    Neutral,
    /// Better than before.
    Good,
    /// Worth a look.
    Warning,
    /// Without a verdict.
    Inconclusive,
    /// Worse than accepted.
    Bad,
}

/// A sentence.
#[derive(Debug, Clone)]
pub struct Note {
    /// How good what it says is.
    pub status: Status,
    /// The text.
    pub text: String,
}

/// A row of a table.
#[derive(Debug, Clone, Default)]
pub struct Row {
    /// A cell for each column.
    pub cells: Vec<String>,
    /// How good what it shows is.
    pub status: Status,
    /// Lines that explain it.
    pub details: Vec<String>,
}

/// A chart: lines, markers and spans over two axes.
#[derive(Debug, Clone)]
pub struct Chart {
    /// What it shows.
    pub title: String,
    /// How to read it.
    pub note: String,
    /// The horizontal axis.
    pub x: (&'static str, Scale),
    /// The vertical axis.
    pub y: (&'static str, Scale),
    /// The lines.
    pub lines: Vec<Line>,
    /// Stretches of the horizontal axis.
    pub spans: Vec<Span>,
    /// Marked values.
    pub markers: Vec<Marker>,
}

/// How an axis places values.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Scale {
    /// Evenly between two values.
    Linear(f64, f64),
    /// By their logarithm between two positive values.
    Log(f64, f64),
    /// Quantiles by their number of nines, from 0 to this number.
    Nines(f64),
}

/// A line, or a series of points.
#[derive(Debug, Clone)]
pub struct Line {
    /// What it shows.
    pub name: String,
    /// How it is drawn.
    pub style: LineStyle,
    /// Whether it stays in the background.
    pub is_muted: bool,
    /// The points: both values, and a text for the reader who points at it.
    pub points: Vec<(f64, f64, String)>,
}

/// How a line is drawn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LineStyle {
    /// A line.
    Solid,
    /// A line with a dot at each point.
    Dotted,
    /// Only the dots.
    Dots,
}

/// A stretch of the horizontal axis.
#[derive(Debug, Clone)]
pub struct Span {
    /// What it shows.
    pub name: String,
    /// Its start.
    pub from: f64,
    /// Its end.
    pub to: f64,
}

/// A marked value of one axis.
#[derive(Debug, Clone)]
pub struct Marker {
    /// What it shows.
    pub name: String,
    /// The value.
    pub at: f64,
    /// Whether it is on the horizontal axis.
    pub is_on_x: bool,
}

impl Note {
    pub(super) fn new(status: Status, text: impl Into<String>) -> Self {
        Self { status, text: text.into() }
    }
}

impl Section {
    /// Whether the formats without charts show it.
    pub(super) const fn is_shown_as_text(&self) -> bool {
        !self.is_collapsed && (self.charts.is_empty() || !self.rows.is_empty() || !self.notes.is_empty())
    }

    /// A section with a table whose first `text_columns` columns are text.
    pub(super) fn new(
        title: &str,
        columns: &[&str],
        text_columns: usize,
        rows: impl IntoIterator<Item = Row>,
    ) -> Self {
        let columns = columns.iter().map(|column| (*column).to_owned()).collect();
        let rows = rows.into_iter().collect();
        Self { title: title.to_owned(), columns, text_columns, rows, ..Self::default() }
    }

    /// The same with rows that are tests.
    pub(super) fn of_tests(title: &str, columns: &[&str], rows: impl IntoIterator<Item = Row>) -> Self {
        Self { is_tests: true, ..Self::new(title, columns, 2, rows) }
    }

    /// A note for each load in a table of lost requests that has not improved, for the summary.
    pub(super) fn loss_notes(&self) -> Vec<Note> {
        let note = |row: &Row| match row.status {
            Status::Bad => {
                Some(Note::new(row.status, format!("{} loses more requests than before", row.cells[1])))
            }
            Status::Good | Status::Neutral => None,
            _ => Some(Note::new(Status::Warning, format!("{} loses requests", row.cells[1]))),
        };
        self.rows.iter().filter_map(note).collect()
    }
}

impl Row {
    pub(super) fn new(cells: impl IntoIterator<Item = String>) -> Self {
        Self { cells: cells.into_iter().collect(), ..Self::default() }
    }
}

impl Line {
    /// A line in the foreground.
    #[must_use]
    pub fn new(name: &str, style: LineStyle, points: Vec<(f64, f64, String)>) -> Self {
        Self { name: name.to_owned(), style, is_muted: false, points }
    }

    pub(super) fn muted(self) -> Self {
        Self { is_muted: true, ..self }
    }
}

impl Chart {
    /// A chart without anything in it yet.
    #[must_use]
    pub fn new(
        title: impl Into<String>,
        x: (&'static str, Scale),
        y: (&'static str, Scale),
        lines: Vec<Line>,
    ) -> Self {
        let (spans, markers) = (Vec::new(), Vec::new());
        Self { title: title.into(), note: String::new(), x, y, lines, spans, markers }
    }

    /// Adds to the note where lost times are drawn, if there are any.
    pub(super) fn explain_lost(&mut self) {
        if self.lines.iter().flat_map(|line| &line.points).any(|(_, value, _)| *value == LOST) {
            self.note =
                format!("{} Points above the upper edge are lost.", self.note).trim_start().to_owned();
        }
    }
}
