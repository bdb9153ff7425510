//! Statistics of paired measurements: pure functions over numbers.

pub(crate) mod shift;
pub(crate) mod wilcoxon;

pub(crate) use shift::median;

/// By which share of `base` a value is worse: 0.4 for a time that has risen by 40 %, and for a rate that has fallen by 40 %.
/// `None` unless both are positive and not lost.
pub(crate) fn worse_by(base: f64, value: f64, higher_is_better: bool) -> Option<f64> {
    let ratio = value / base;
    let share = if higher_is_better { 1.0 - ratio } else { ratio - 1.0 };
    (base > 0.0 && value > 0.0 && ratio.is_normal()).then_some(share)
}
