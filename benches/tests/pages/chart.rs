//! The chart: how many times as fast as each peer Regatta is, on a logarithmic scale.

use crate::run::{Comparison, ETHERNET, Run, Verdict, short};
use crate::tables::{HEADLINE, PEERS};

const WIDTH: f64 = 760.0;
const ROW_HEIGHT: f64 = 17.0;
const TOP: f64 = 64.0;
/// Where the factor 1 lies, and how far each doubling is from it.
const EVEN_X: f64 = 400.0;
const DOUBLING: f64 = 43.0;
/// The room after the longest bar.
const LABEL_WIDTH: f64 = 100.0;
const TICKS: [f64; 9] = [0.25, 0.5, 1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0];
/// By peer, from a palette that colour-blind readers can tell apart.
const COLOURS: [&str; 4] = ["#0072b2", "#56b4e9", "#e69f00", "#999999"];

fn x(factor: f64) -> f64 {
    (EVEN_X + DOUBLING * factor.log2()).clamp(EVEN_X - 2.0 * DOUBLING, WIDTH - LABEL_WIDTH)
}

fn text(x: f64, y: f64, attributes: &str, content: &str) -> String {
    format!("<text x='{x:.0}' y='{y:.0}' {attributes}>{content}</text>\n")
}

fn line((x1, y1): (f64, f64), (x2, y2): (f64, f64), colour: &str) -> String {
    format!("<path d='M{x1:.0} {y1:.1}L{x2:.0} {y2:.1}' stroke='{colour}'/>\n")
}

/// The chart as SVG.
pub(crate) fn draw(run: &Run) -> String {
    let (mut bars, mut y) = (String::new(), TOP);
    for (measure, label) in HEADLINE {
        bars += &text(12.0, y + 12.0, "font-weight='bold'", label);
        for ((system, name), colour) in PEERS.into_iter().zip(COLOURS) {
            let Some(comparison) = run.compare(ETHERNET, system, measure) else { continue };
            bars += &text(x(TICKS[0]) - 8.0, y + 12.0, "text-anchor='end'", name);
            bars += &bar(y, &comparison, colour);
            y += ROW_HEIGHT;
        }
        y += ROW_HEIGHT;
    }

    let mut svg = format!(
        "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 {WIDTH} {y}' width='{WIDTH}' font-family='sans-serif' \
         font-size='12' fill='#222'>\n<rect width='100%' height='100%' fill='#fff'/>\n"
    );
    let title = "How many times as fast Regatta over UDP is at MTU 1,500, with 95 % intervals";
    svg += &text(12.0, 24.0, "font-size='15' font-weight='bold'", title);
    for tick in TICKS {
        svg += &text(x(tick), TOP - 14.0, "text-anchor='middle'", &format!("{tick}×"));
        svg += &line((x(tick), TOP - 8.0), (x(tick), y - 8.0), if tick == 1.0 { "#222" } else { "#ddd" });
    }
    svg + &bars + "</svg>\n"
}

/// The bar of an undecided result is hollow.
fn bar(y: f64, comparison: &Comparison, colour: &str) -> String {
    let mean = comparison.advantage.mean;
    let [low, high] = comparison.advantage.interval.unwrap_or([mean; 2]);
    let (fill, label) = match comparison.verdict {
        Verdict::Undecided => ("none", format!("{}, undecided", short(mean))),
        Verdict::Ahead | Verdict::Behind => (colour, short(mean)),
    };

    let left = x(mean).min(EVEN_X);
    let width = (x(mean) - EVEN_X).abs();
    let middle = y + 7.5;
    format!(
        "<rect x='{left:.0}' y='{}' width='{width:.0}' height='13' fill='{fill}' stroke='{colour}'/>\n",
        y + 1.0
    ) + &line((x(low), middle), (x(high), middle), "#222")
        + &text(x(high).max(EVEN_X) + 6.0, y + 12.0, "", &label)
}
