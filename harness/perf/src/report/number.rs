//! Figures as people read them.

use regatta_scenario::document::lost::{LOST, WORD};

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

/// A figure that may not apply to what was measured.
pub(super) fn figure_or_dash(value: Option<f64>) -> String {
    value.filter(|value| *value > 0.0).map_or("-".to_owned(), figure)
}

/// A change as a percentage with its sign.
pub(super) fn change(share: f64) -> String {
    format!("{:+.1} %", share * 100.0)
}

/// A share as a percentage.
pub(super) fn percent(share: f64) -> String {
    format!("{:.0} %", share * 100.0)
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
