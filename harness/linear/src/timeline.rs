//! A violation as a picture (SVG): a row for each operation, with a bar from its invocation to its answer.
//!
//! Only the order of moments matters to linearizability, so they are equally far apart.

use std::collections::BTreeMap;

use regatta_text::xml::escaped;

use crate::history::{Moment, Stamp};
use crate::violation::{NoOrder, Row, shortened};

pub(crate) const MARGIN: usize = 16;
const TOP: usize = 100;
const ROW: usize = 26;
/// The distance between two moments.
const MOMENT: usize = 18;
/// Moments from one label of the axis to the next.
const LABEL_EVERY: usize = 5;
/// At least the width of a character.
pub(crate) const CHARACTER: usize = 8;
/// Characters of a column. The tooltip of a row has more.
const CHARACTERS_MAX: usize = 56;
/// The width of the legend.
const WIDTH_MIN: usize = 760;

const STYLE: &str = "\
text{font:13px ui-monospace,Menlo,Consolas,'DejaVu Sans Mono',monospace;fill:#1d2329;white-space:pre}\
.title{font-weight:700;font-size:15px}.note{fill:#5b6670;font-size:12px}\
.grid{stroke:#e3e7eb}.stripe{fill:#f4f6f8}.limit{stroke:#b3261e;stroke-dasharray:4 3}\
.ordered{fill:#1f6fb4}.open{fill:#aab4bd}.unexplained{fill:#b3261e}text.unexplained{font-weight:700}\
.unanswered{fill-opacity:.45;stroke:#5b6670;stroke-dasharray:4 3}";

/// The part that an operation has in the violation.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    /// It has this place in the order, from 1.
    Ordered(usize),
    Open,
    Unexplained,
}

pub(crate) fn svg(violation: &NoOrder) -> String {
    let first_place = violation.length - violation.ordered.len() + 1;
    let mut rows: Vec<(&Row, Role)> =
        violation.ordered.iter().zip((first_place..).map(Role::Ordered)).collect();
    rows.extend(violation.others.iter().chain(&violation.witness).map(|row| (row, Role::Open)));
    rows.push((&violation.unexplained, Role::Unexplained));
    rows.sort_by_key(|(row, _)| row.invoked.position);

    let mut picture = Picture::new(&rows);
    picture.heading(violation);
    for index in (0..rows.len()).step_by(2) {
        picture.rectangle("stripe", 0, TOP + index * ROW, picture.width, ROW);
    }
    picture.axis(violation.unexplained.answered);
    for (index, (row, role)) in rows.iter().enumerate() {
        picture.row(TOP + index * ROW, row, *role);
    }
    picture.legend();

    let Picture { width, bottom, out, .. } = picture;
    document(width, bottom + 2 * ROW, &out)
}

/// A whole picture with the elements `out`.
pub(crate) fn document(width: usize, height: usize, out: &str) -> String {
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{width}\" height=\"{height}\" viewBox=\"0 0 {width} {height}\">\n\
         <style>{STYLE}</style>\n<rect width=\"100%\" height=\"100%\" fill=\"#fff\"/>\n{out}</svg>\n"
    )
}

struct Picture {
    /// The moments that are drawn, by position.
    moments: BTreeMap<usize, Stamp>,
    /// Where each column begins. That of the clients is at the margin.
    operations_x: usize,
    bars_x: usize,
    states_x: usize,
    width: usize,
    /// Where the rows end.
    bottom: usize,
    out: String,
}

impl Picture {
    fn new(rows: &[(&Row, Role)]) -> Self {
        let moments = rows.iter().flat_map(|(row, _)| [Some(row.invoked), row.answered]).flatten();
        let moments: BTreeMap<_, _> = moments.map(|moment| (moment.position, moment.stamp)).collect();
        let column = |heading: &str, text: fn(&Row) -> &str| {
            let longest = rows.iter().map(|(row, _)| text(row).chars().count()).max().unwrap_or(0);
            longest.clamp(heading.len(), CHARACTERS_MAX) * CHARACTER + MARGIN
        };

        let operations_x = MARGIN + column("client", |row| &row.client);
        let bars_x = operations_x + column("operation → answer", |row| &row.text);
        let states_x = bars_x + (moments.len() + LABEL_EVERY) * MOMENT;
        let width = states_x + column("state after it", |row| row.state.as_deref().unwrap_or_default());
        let bottom = TOP + rows.len() * ROW;
        Self {
            moments,
            operations_x,
            bars_x,
            states_x,
            width: width.max(WIDTH_MIN),
            bottom,
            out: String::new(),
        }
    }

    fn x(&self, moment: Moment) -> usize {
        self.bars_x + self.moments.range(..moment.position).count() * MOMENT
    }

    fn heading(&mut self, violation: &NoOrder) {
        let key = violation.key.as_ref().map(|key| format!(" on the key {key}")).unwrap_or_default();
        let fitting = (self.width - 2 * MARGIN) / CHARACTER;
        let title = format!("No order of the operations{key} explains the red one");
        let witness = if violation.witness.is_some() { " the grey one" } else { "" };
        let mut reason = format!("{}{witness}", violation.reason);
        reason[..1].make_ascii_uppercase();
        self.text("title", MARGIN, 28, &shortened(&title, fitting * 7 / 8));
        self.text("", MARGIN, 50, &shortened(&reason, fitting));

        self.text("note", MARGIN, TOP - 10, "client");
        self.text("note", self.operations_x, TOP - 10, "operation → answer");
        self.text("note", self.states_x, TOP - 10, "state after it");
    }

    /// Draws some moments, and the `limit` that no order gets past.
    fn axis(&mut self, limit: Option<Moment>) {
        let labelled: Vec<_> = self.moments.values().copied().enumerate().step_by(LABEL_EVERY).collect();
        for (index, stamp) in labelled {
            let x = self.bars_x + index * MOMENT;
            self.line("grid", x);
            self.text("note", x, TOP - 10, &stamp.to_string());
        }
        if let Some(limit) = limit {
            self.line("limit", self.x(limit));
        }
    }

    fn row(&mut self, top: usize, row: &Row, role: Role) {
        let baseline = top + 17;
        let text_class = if role == Role::Unexplained { "unexplained" } else { "" };
        self.out += &format!("<g><title>{}</title>\n", escaped(&row.to_string()));
        self.text(text_class, MARGIN, baseline, &shortened(&row.client, CHARACTERS_MAX));
        self.text(text_class, self.operations_x, baseline, &shortened(&row.text, CHARACTERS_MAX));
        if let Some(state) = &row.state {
            self.text("", self.states_x, baseline, &shortened(state, CHARACTERS_MAX));
        }

        let start = self.x(row.invoked);
        let end = row.answered.map_or(self.states_x - MOMENT, |answered| self.x(answered));
        let colour = match role {
            Role::Ordered(_) => "ordered",
            Role::Open => "open",
            Role::Unexplained => "unexplained",
        };
        let class = if row.answered.is_some() { colour.to_owned() } else { format!("{colour} unanswered") };
        self.rectangle(&class, start, top + 5, end - start, ROW - 10);
        if let Role::Ordered(place) = role {
            self.text("note", end + 4, baseline, &place.to_string());
        }
        self.out += "</g>\n";
    }

    fn legend(&mut self) {
        let mut x = MARGIN;
        for (class, text) in [
            ("ordered", "in the order, with its place"),
            ("open", "does not help"),
            ("open unanswered", "unanswered"),
            ("unexplained", "unexplained"),
        ] {
            self.rectangle(class, x, self.bottom + 18, 24, 14);
            self.text("note", x + 30, self.bottom + 30, text);
            x += 44 + text.len() * CHARACTER;
        }
    }

    fn text(&mut self, class: &str, x: usize, y: usize, text: &str) {
        self.out += &format!("<text class=\"{class}\" x=\"{x}\" y=\"{y}\">{}</text>\n", escaped(text));
    }

    fn rectangle(&mut self, class: &str, x: usize, y: usize, width: usize, height: usize) {
        self.out += &format!(
            "<rect class=\"{class}\" x=\"{x}\" y=\"{y}\" width=\"{width}\" height=\"{height}\" rx=\"3\"/>\n"
        );
    }

    fn line(&mut self, class: &str, x: usize) {
        self.out += &format!("<path class=\"{class}\" d=\"M{x} {}V{}\"/>\n", TOP - 6, self.bottom);
    }
}
