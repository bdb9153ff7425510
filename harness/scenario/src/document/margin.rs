//! The intervals of the figures that a search estimates.

/// Each estimated figure, and the figure that holds its margin.
pub const MARGINS: [(&str, &str); 2] =
    [("rate", "rate_margin"), ("normalized_rate", "normalized_rate_margin")];

/// The lower and the upper end of the 95 % interval of a figure with this margin. A search works with ratios, so the
/// lower end is above 0 however wide the margin is.
#[must_use]
pub fn interval_ends(value: f64, margin: f64) -> [f64; 2] {
    [value / (1.0 + margin), value * (1.0 + margin)]
}
