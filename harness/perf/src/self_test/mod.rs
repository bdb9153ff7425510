//! The gate tests itself: how often it fails identical builds, and how often it passes a build that is too slow.
//!
//! Every decision is made by the same code as a real one, from new blocks, with this program as base and head. To inject
//! a slowdown, the head runs a scenario whose processes burn processor time, as a share of what a message takes now. A
//! decision has only one slower metric, so that no other metric can cover a miss. Reports show what the gate measured.
//!
//! The command exits with 1 after any wrong verdict, and with 2 if more than half of the decisions of one kind were
//! inconclusive. `decisions.jsonl` in the folder of the run has each decision. Later reports on that machine quote the result.
//!
//! [`run()`] carries out a [`Plan`].

// | File | Job |
// |---|---|
// | `document` | the result, and where it is kept |
// | `run` | makes the decisions |
// | `slowdown` | scenarios whose messages are slower by a given share |
// | `decisions` | counts decisions, and bounds their true rates |
// | `log` | each decision with its blocks and reasons |

mod decisions;
mod document;
mod log;
mod run;
mod slowdown;

pub use decisions::Decisions;
pub use document::{AllSelfTests, MetricSelfTest, Plan, SelfTest, SlowdownResult};
pub use log::Log;
pub use run::{run, run_logged};
