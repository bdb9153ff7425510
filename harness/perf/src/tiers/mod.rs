//! The tiers of the gate: three ways to tell whether one build is worse than another.
//!
//! [`exact`] compares values that repeat to the last digit, [`counts`] instructions and system calls, and [`paired`] measured times.
//! To run them together, use the [gate](crate::gate).
//!
//! An absolute time never decides anything, only the ratio of two builds in the same block. A tier that cannot tell says
//! so.

// | File | Job |
// |---|---|
// | `metric` | what is compared, and the verdicts |
// | `method` | the options of the tiers that compare two builds |
// | `exact` | tier `exact`: values that repeat to the last digit, compared with accepted ones |
// | `counts` | tier `counts`: instructions and system calls per message, of two builds |
// | `counters` | runs a scenario under valgrind and strace |
// | `paired` | tier `paired`: two builds that take turns in the same blocks |
// | `sides` | what each of the two builds runs in that tier |
// | `rule` | the statistical decision of the tier `paired` |

pub(crate) mod counters;
pub mod counts;
pub mod exact;
pub mod method;
mod metric;
pub mod paired;
pub mod rule;
#[cfg(test)]
mod rule_tests;
mod served;
pub(crate) mod sides;

pub use metric::{Metric, Verdict};
pub(crate) use metric::{check_no_url, check_not_simulated, losing_load, paired_metrics};
