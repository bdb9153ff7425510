//! Statistics of paired measurements: pure functions over numbers.

pub(crate) mod holm;
pub(crate) mod shift;
pub(crate) mod wilcoxon;

pub(crate) use shift::median;

/// How many times worse `value` is than `base`; `None` unless both are positive and not lost: 0 stands for a figure that
/// is missing or does not apply.
pub(crate) fn times_worse(base: f64, value: f64, higher_is_better: bool) -> Option<f64> {
    let ratio = if higher_is_better { base / value } else { value / base };
    (base > 0.0 && value > 0.0 && ratio.is_normal()).then_some(ratio)
}
