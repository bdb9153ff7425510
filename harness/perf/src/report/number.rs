//! Figures as people read them.

use regatta_scenario::document::lost::{LOST, WORD};
use regatta_scenario::document::time_text;

/// A figure with at least three significant digits: `120.0 k`, `0.0323`; or `lost`.
pub(super) fn figure(value: f64) -> String {
    match value.abs() {
        LOST => WORD.to_owned(),
        size if size >= 1e6 => format!("{:.3} M", value / 1e6),
        size if size >= 1e4 => format!("{:.1} k", value / 1e3),
        size if size >= 100.0 => format!("{value:.0}"),
        size if size >= 1.0 => format!("{value:.2}"),
        0.0 => "0".to_owned(),
        size => format!("{value:.digits$}", digits = (2.0 - size.log10().floor()).min(9.0) as usize),
    }
}

/// The value of the figure with this name. A time has its unit, so that 641 ms is not `641.2 k`.
pub(super) fn named_figure(name: &str, value: f64) -> String {
    let is_time = name.ends_with("_us") || name.contains("_us_per_");
    if is_time { time_text(value) } else { figure(value) }
}

/// A time in microseconds that may not apply to what was measured.
pub(super) fn time_or_dash(us: Option<f64>) -> String {
    us.filter(|us| *us > 0.0).map_or("-".to_owned(), time_text)
}

/// A time in microseconds that is short enough for an axis: `500 µs`, `2 ms`, `1 s`.
pub(super) fn short_time(us: f64) -> String {
    match us {
        ..1e3 => format!("{} µs", short(us)),
        ..1e6 => format!("{} ms", short(us / 1e3)),
        _ => format!("{} s", short(us / 1e6)),
    }
}

/// A figure that may not apply to what was measured.
pub(super) fn figure_or_dash(value: Option<f64>) -> String {
    value.filter(|value| *value > 0.0).map_or("-".to_owned(), figure)
}

/// A change as a percentage with its sign.
pub(super) fn change(share: f64) -> String {
    // Adding 0 turns -0 into 0.
    format!("{:+.1} %", (share * 1e3).round() / 10.0 + 0.0)
}

/// A share as a percentage, with a decimal only if it has one.
pub(super) fn percent(share: f64) -> String {
    format!("{} %", (share * 1e3).round() / 10.0)
}

/// A number that is short enough for an axis: `1.5k`.
pub(super) fn short(value: f64) -> String {
    let (value, unit) = match value.abs() {
        size if size >= 1e6 => (value / 1e6, "M"),
        size if size >= 1e3 => (value / 1e3, "k"),
        _ => (value, ""),
    };
    // Three digits at most; zeros at the end are not written.
    let digits = 10f64.powf(2.0 - value.abs().max(1e-9).log10().floor());
    format!("{}{unit}", (value * digits).round() / digits)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_have_the_digits_that_mean_something() {
        let shown = [0.0, 0.4, 0.032_34, 2.25, 34.567, 1_040.4, 25_400.0, 2_312_000.0].map(figure);
        assert_eq!(shown, ["0", "0.400", "0.0323", "2.25", "34.57", "1040", "25.4 k", "2.312 M"]);
    }
}
