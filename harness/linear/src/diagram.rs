//! Anomalies as a picture (SVG). A cycle is a column of transactions, with an arrow and a reason from each to the next.

use regatta_text::xml::escaped;

use crate::anomaly::Anomalies;
use crate::timeline::{CHARACTER, MARGIN, document};
use crate::transactions::Cycle;

/// Where the boxes begin. The arrow that closes the cycle runs to their left.
const LEFT: usize = 56;
/// The height of a line of a title, and the distance from its last line to the first box.
const TITLE: usize = 28;
const BELOW_TITLE: usize = 24;
const BOX: usize = 52;
/// The distance between two boxes.
const GAP: usize = 56;
/// Where the arrows leave the boxes.
const ARROW_X: usize = LEFT + 24;
const LINE: usize = 20;

/// The cycles, if there are any, and otherwise the text of the report.
pub(crate) fn svg(anomalies: &Anomalies) -> String {
    let mut picture = Picture::default();
    for cycle in &anomalies.cycles {
        picture.cycle(cycle);
    }
    if anomalies.cycles.is_empty() {
        for (line, number) in anomalies.to_string().lines().zip(1..) {
            let class = if line.starts_with(' ') { "" } else { "unexplained" };
            picture.text(class, MARGIN, MARGIN + number * LINE, line);
        }
    }
    document(picture.right + MARGIN, picture.bottom + 2 * LINE, &picture.out)
}

#[derive(Default)]
struct Picture {
    out: String,
    /// How far the texts reach.
    right: usize,
    bottom: usize,
}

impl Picture {
    fn cycle(&mut self, Cycle { title, members }: &Cycle) {
        if self.bottom > 0 {
            // The arrow that closes the previous cycle runs below its last text.
            self.bottom += GAP / 2;
        }
        title.lines().for_each(|line| self.text("unexplained", MARGIN, self.bottom + TITLE, line));
        let first_top = self.bottom + BELOW_TITLE;
        let longest = members.iter().flat_map(|it| [&it.name, &it.steps]).map(|it| it.chars().count()).max();
        let width = longest.unwrap_or(0) * CHARACTER + 24;

        for (index, member) in members.iter().enumerate() {
            let top = first_top + index * (BOX + GAP);
            self.out += &format!(
                "<rect class=\"stripe\" stroke=\"#aab4bd\" x=\"{LEFT}\" y=\"{top}\" width=\"{width}\" height=\"{BOX}\" rx=\"6\"/>\n"
            );
            self.text("ordered", LEFT + 12, top + LINE, &member.name);
            self.text("", LEFT + 12, top + 2 * LINE, &member.steps);
            self.text("", ARROW_X + 16, top + BOX + GAP / 2 + 4, &member.reason);

            // Each path ends with the two strokes of its head.
            let rest = if index + 1 < members.len() {
                "m-5 -9l5 9l5 -9".to_owned()
            } else {
                format!("H{MARGIN}V{}H{LEFT}m-9 -5l9 5l-9 5", first_top + BOX / 2)
            };
            self.out += &format!(
                "<path fill=\"none\" stroke=\"#b3261e\" stroke-width=\"2\" d=\"M{ARROW_X} {}v{GAP}{rest}\"/>\n",
                top + BOX
            );
        }
    }

    fn text(&mut self, class: &str, x: usize, y: usize, text: &str) {
        self.out += &format!("<text class=\"{class}\" x=\"{x}\" y=\"{y}\">{}</text>\n", escaped(text));
        self.right = self.right.max(x + text.chars().count() * CHARACTER);
        self.bottom = self.bottom.max(y);
    }
}
