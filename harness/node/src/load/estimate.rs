//! The result of a search's trials, with its 95 % interval.
//!
//! The trials are cut into consecutive parts, and the spread of the parts' means gives the interval (batch means). The
//! textbook divides that spread by the root of the number of parts. That is too narrow here, because the speed of a
//! machine drifts over seconds and over minutes alike, and more trials do not average a drift out.

/// The number of parts. More parts would be too short to show a drift, and fewer would say little about its size.
pub(super) const PARTS: usize = 8;
/// Two-sided 95 % quantile of Student's t with one degree of freedom less than there are parts.
const T_95: f64 = 2.365;
/// Each rate is one step from the rate before, so only runs of about this many trials are independent of each other.
const MEMORY: f64 = 32.0;
/// The variance between searches on a real machine, as a multiple of that between the parts of one search. It is above
/// 1 because a search sees little of the slowest drifts. It is chosen to reach 95 % under the drifts of `staircase_tests`.
const DRIFT: f64 = 1.5;

/// How the speed of a machine behaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Speed {
    /// It never changes, as in a simulation.
    Steady,
    /// It changes within a search, and from one search to the next.
    Drifting,
}

/// A figure with its precision.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Estimate {
    pub(super) value: f64,
    /// The 95 % interval reaches from `value / (1 + margin)` to `value * (1 + margin)`.
    pub(super) margin: f64,
}

impl Estimate {
    /// The estimate from the logarithms of at least [`PARTS`] consecutive trials, which are multiples of `step` apart.
    pub(super) fn of(levels: &[f64], step: f64, speed: Speed) -> Self {
        let mean = |of: &[f64]| of.iter().sum::<f64>() / of.len() as f64;
        let parts: Vec<f64> = (0..PARTS)
            .map(|part| mean(&levels[part * levels.len() / PARTS..(part + 1) * levels.len() / PARTS]))
            .collect();
        let middle = mean(&parts);
        let variance = parts.iter().map(|part| (part - middle).powi(2)).sum::<f64>() / (PARTS - 1) as f64;

        let between_searches = match speed {
            Speed::Steady => variance / (levels.len() as f64 / MEMORY).clamp(1.0, PARTS as f64),
            Speed::Drifting => variance * DRIFT,
        };
        // On a quiet machine two neighbouring rates alternate, and the result can be anywhere between them.
        let margin = (T_95 * between_searches.sqrt()).max(step / 2.0);
        Self { value: mean(levels).exp(), margin: margin.exp_m1() }
    }
}
