//! The gate tests itself: its false-positive rate on identical builds, and the smallest slowdown that it catches.
//!
//! Every decision is made by the same code as a real one, from new blocks, with this program as base and head. To inject
//! a slowdown, the head runs a scenario whose processes burn processor time, as a share of what a message takes now. That
//! equals a change that makes each message slower by this share; reports show what the gate measured next to it.
//!
//! [`run()`] carries out a [`Plan`].

// | File | Job |
// |---|---|
// | `document` | the result, and where it is kept |
// | `run` | makes the decisions |
// | `slowdown` | scenarios whose messages are slower by a given share |
// | `decisions` | counts decisions; false-positive rate and resolution |

mod decisions;
mod document;
mod run;
mod slowdown;

pub use decisions::Decisions;
pub use document::{AllSelfTests, MetricSelfTest, Plan, SelfTest, SlowdownResult};
pub use run::run;
