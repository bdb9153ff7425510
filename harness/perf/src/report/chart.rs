//! Charts as SVG within a page.
//!
//! Colours and fonts come from the page's style, so a chart follows it into dark mode and onto paper. Text is large enough
//! for a phone, where a chart is as wide as the screen.

use maud::{Markup, html};

use super::model::{Chart, Line, LineStyle, Marker, Scale};
use super::number::{short, short_time};

/// The name of a vertical axis whose values are microseconds. Its ticks have units.
pub(super) const TIME_AXIS: &str = "response time";

/// The size of a chart in its own units; the page scales it.
const WIDTH: f64 = 460.0;
const HEIGHT: f64 = 280.0;
/// The edges of the plot.
const LEFT: f64 = 70.0;
const RIGHT: f64 = WIDTH - 14.0;
const TOP: f64 = 14.0;
const BOTTOM: f64 = HEIGHT - 42.0;
/// Colours of the style; further lines start again.
const COLOURS: usize = 5;

impl Scale {
    /// From zero to a round number that is not below any of `values`.
    #[must_use]
    pub fn from_zero(values: impl Iterator<Item = f64>) -> Self {
        Self::Linear(0.0, round_end(values))
    }

    /// A logarithmic scale over the positive ones of `values`: between round numbers, and at least a decade.
    #[must_use]
    pub fn log(values: impl Iterator<Item = f64>) -> Self {
        let (mut least, mut most) = (f64::INFINITY, 0.0_f64);
        for value in values.filter(|value| value.is_finite() && *value > 0.0) {
            (least, most) = (least.min(value), most.max(value));
        }
        if least > most {
            return Self::Log(1.0, 10.0);
        }
        // The round numbers are those whose inverse is round.
        let low = 1.0 / round_up(1.0 / least);
        Self::Log(low, round_up((most * 1.02).max(low * 10.0)))
    }

    /// The position of a value: 0 at the start and 1 at the end.
    fn position(self, value: f64) -> f64 {
        match self {
            Self::Linear(low, high) => (value - low) / (high - low).max(f64::MIN_POSITIVE),
            Self::Log(low, high) => (value.max(low / 10.0) / low).ln() / (high / low).ln(),
            Self::Nines(nines) => -(1.0 - value).max(1e-9).log10() / nines,
        }
    }

    fn ticks(self) -> Vec<(f64, String)> {
        let values: Vec<f64> = match self {
            Self::Linear(low, high) => {
                let step = round_up((high - low) / 5.0);
                let first = (low / step - 1e-6).ceil() as i64;
                let last = (high / step + 1e-6).floor() as i64;
                (first..=last).map(|index| index as f64 * step).collect()
            }
            Self::Log(low, high) => {
                let steps: &[f64] = if high / low > 300.0 { &[1.0] } else { &[1.0, 2.0, 5.0] };
                let decades = low.log10().floor() as i32..=high.log10().ceil() as i32;
                let values =
                    decades.flat_map(|decade| steps.iter().map(move |step| step * 10f64.powi(decade)));
                values.filter(|value| (low * 0.999..=high * 1.001).contains(value)).collect()
            }
            Self::Nines(nines) => {
                let tick = |nines: usize| {
                    let quantile = 1.0 - 0.1f64.powi(nines as i32);
                    (quantile, format!("{:.*} %", nines.saturating_sub(2), quantile * 100.0))
                };
                return std::iter::once((0.0, "0".to_owned()))
                    .chain((1..=nines as usize).map(tick))
                    .collect();
            }
        };
        values.into_iter().map(|value| (value, short(value))).collect()
    }
}

/// A round number that is not below any of `values`.
pub(super) fn round_end(values: impl Iterator<Item = f64>) -> f64 {
    let most = values.filter(|value| value.is_finite()).fold(1e-9, f64::max);
    let step = round_up(most / 5.0);
    (most / step).ceil() * step
}

/// The next number of 1, 2 or 5 times a power of ten that is not below `value`.
fn round_up(value: f64) -> f64 {
    let decade = 10f64.powf(value.log10().floor());
    let steps = [1.0, 2.0, 5.0, 10.0];
    steps.into_iter().find(|step| value / decade <= step * 1.000_001).unwrap_or(10.0) * decade
}

/// A coordinate with as many digits as can be seen.
fn at(value: f64) -> String {
    format!("{value:.1}")
}

impl Chart {
    fn x(&self, value: f64) -> f64 {
        LEFT + self.x.1.position(value).clamp(-0.01, 1.01) * (RIGHT - LEFT)
    }

    fn y(&self, value: f64) -> f64 {
        BOTTOM - self.y.1.position(value).clamp(-0.01, 1.01) * (BOTTOM - TOP)
    }

    /// The chart with its title and legend.
    #[must_use]
    pub fn html(&self) -> Markup {
        let lines = || self.lines.iter().enumerate().map(|(index, line)| (class(index, line), line));
        html! {
            figure.chart {
                figcaption {
                    strong { (self.title) }
                    @if !self.note.is_empty() { span.note { (self.note) } }
                }
                svg viewBox=(format!("0 0 {WIDTH} {HEIGHT}")) role="img" aria-label=(self.title) {
                    (self.axes())
                    @for (index, span) in self.spans.iter().enumerate() {
                        @let (from, to) = (self.x(span.from), self.x(span.to));
                        rect.band x=(at(from)) y=(TOP) width=(at((to - from).max(1.5))) height=(BOTTOM - TOP) {
                            title { (span.name) }
                        }
                        (span_label(index, from, &span.name))
                    }
                    @for marker in &self.markers { (self.marker(marker)) }
                    @for (class, line) in lines() { g class=(class) { (self.line(line)) } }
                }
                @if self.lines.len() > 1 || !self.spans.is_empty() {
                    ul.legend {
                        @for (class, line) in lines() {
                            @let shape = if line.style == LineStyle::Dots { "dot" } else { "stroke" };
                            li { span class=(format!("key {shape} {class}")) {} (line.name) }
                        }
                        @if !self.spans.is_empty() { li { span.key.band {} "fault" } }
                    }
                }
            }
        }
    }

    fn axes(&self) -> Markup {
        let middle = f64::midpoint(TOP, BOTTOM);
        html! {
            @for (value, text) in self.y.1.ticks() {
                @let y = self.y(value);
                @let text = if self.y.0 == TIME_AXIS { short_time(value) } else { text };
                line.grid x1=(LEFT) x2=(RIGHT) y1=(at(y)) y2=(at(y)) {}
                text x=(LEFT - 6.0) y=(at(y + 4.0)) text-anchor="end" { (text) }
            }
            @for (value, text) in self.x.1.ticks() {
                @let x = at(self.x(value));
                line.grid x1=(x) x2=(x) y1=(TOP) y2=(BOTTOM) {}
                text x=(x) y=(BOTTOM + 16.0) text-anchor="middle" { (text) }
            }
            text.axis x=(f64::midpoint(LEFT, RIGHT)) y=(HEIGHT - 6.0) text-anchor="middle" { (self.x.0) }
            text.axis transform=(format!("translate(13 {middle}) rotate(-90)")) text-anchor="middle" { (self.y.0) }
        }
    }

    fn marker(&self, marker: &Marker) -> Markup {
        let (x, y) = (self.x(marker.at), self.y(marker.at));
        html! {
            @if marker.is_on_x {
                line.marker x1=(at(x)) x2=(at(x)) y1=(TOP) y2=(BOTTOM) {}
                // The text is on the side with more room.
                @let (by, anchor) = if x > f64::midpoint(LEFT, RIGHT) { (-5.0, "end") } else { (5.0, "start") };
                text.axis x=(at(x + by)) y=(TOP + 12.0) text-anchor=(anchor) { (marker.name) }
            } @else {
                line.marker x1=(LEFT) x2=(RIGHT) y1=(at(y)) y2=(at(y)) {}
                text.axis x=(RIGHT - 4.0) y=(at(y - 5.0)) text-anchor="end" { (marker.name) }
            }
        }
    }

    fn line(&self, line: &Line) -> Markup {
        let point = |(x, y, _): &(f64, f64, String)| format!("{:.1} {:.1}", self.x(*x), self.y(*y));
        let path = line.points.iter().map(point).collect::<Vec<_>>().join("L");
        html! {
            @if line.style != LineStyle::Dots { path d=(format!("M{path}")) {} }
            @if line.style != LineStyle::Solid {
                @for (x, y, text) in &line.points {
                    circle cx=(at(self.x(*x))) cy=(at(self.y(*y))) r="3.2" {
                        @if !text.is_empty() { title { (text) } }
                    }
                }
            }
        }
    }
}

/// The name of a span, at its start. Neighbours get different lines, so that their names do not cover each other.
fn span_label(index: usize, from: f64, name: &str) -> Markup {
    const LINES: usize = 4;
    const LINE_HEIGHT: f64 = 14.0;
    /// The room that a usual name needs.
    const WIDTH: f64 = 70.0;

    let y = TOP + LINE_HEIGHT * (1 + index % LINES) as f64;
    let (x, anchor) = if from + WIDTH > RIGHT { (from - 3.0, "end") } else { (from + 3.0, "start") };
    html! { text.axis x=(at(x)) y=(at(y)) text-anchor=(anchor) { (name) } }
}

/// The style class of a line.
fn class(index: usize, line: &Line) -> String {
    if line.is_muted { "muted".to_owned() } else { format!("c{}", index % COLOURS) }
}

#[cfg(test)]
mod tests {
    use super::super::Span;
    use super::*;

    #[test]
    fn scales_hold_all_values_and_have_round_ends() {
        assert_eq!(Scale::from_zero([3.2, 41.0].into_iter()), Scale::Linear(0.0, 50.0));
        assert_eq!(Scale::log([13.0, 870.0].into_iter()), Scale::Log(10.0, 1_000.0));
        assert_eq!(Scale::log([30.0, 40.0].into_iter()), Scale::Log(20.0, 200.0));
        assert_eq!(Scale::log([0.0].into_iter()), Scale::Log(1.0, 10.0));
    }

    #[test]
    fn ticks_are_few_and_short() {
        let texts = |scale: Scale| scale.ticks().into_iter().map(|(_, text)| text).collect::<Vec<_>>();
        assert_eq!(texts(Scale::Linear(0.0, 50.0)), ["0", "10", "20", "30", "40", "50"]);
        assert_eq!(texts(Scale::Log(10.0, 1_000.0)), ["10", "20", "50", "100", "200", "500", "1k"]);
        assert_eq!(texts(Scale::Nines(3.0)), ["0", "90 %", "99 %", "99.9 %"]);
        assert_eq!([short(0.05), short(1_500.0), short(2_000_000.0)], ["0.05", "1.5k", "2M"]);
    }

    #[test]
    fn each_fault_has_its_name_and_each_time_its_unit() {
        let span = |name: &str, from| Span { name: name.to_owned(), from, to: from + 1.0 };
        let mut chart =
            Chart::new("t", ("x", Scale::Linear(0.0, 9.0)), (TIME_AXIS, Scale::Log(100.0, 1e6)), Vec::new());
        chart.spans = vec![span("latency", 1.0), span("pause", 4.0), span("loss", 8.0)];

        let page = chart.html().into_string();
        for text in ["latency", "pause", "loss", "100 µs", "100 ms", "1 s"] {
            assert!(page.contains(&format!(">{text}</text>")), "{text}: {page}");
        }
    }

    #[test]
    fn nines_are_evenly_apart() {
        let position = |value| Scale::Nines(4.0).position(value);
        assert!((position(0.99) - 2.0 * position(0.9)).abs() < 1e-9 && (position(0.9999) - 1.0).abs() < 1e-9);
    }

    #[test]
    fn names_cannot_break_out_of_the_page() {
        let line = |name| Line::new(name, LineStyle::Solid, Vec::new());
        let scale = Scale::Linear(0.0, 1.0);
        let chart = Chart::new("<b>", ("x", scale), ("y", scale), vec![line("</svg><script>"), line("b")]);
        let text = chart.html().into_string();
        assert!(!text.contains("<script>") && text.contains("&lt;script&gt;"), "{text}");
    }
}
