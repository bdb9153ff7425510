//! Reduces a failing run to the fewest faults, steps, processes and nodes with which a scenario still fails the same way.
//!
//! A run in the world `sim` is repeated once, and its random choices are written out: each strike of a nemesis with its time
//! and its nodes. Then parts are removed by delta debugging, and values are simplified, as long as the run fails with the same
//! finding and with no other one. The result is a scenario file.
//!
//! A scenario may fail only because a part is missing: a node that does not exist is never a member. If the finding could
//! come from that, a candidate must pass without its faults. If even the whole file does not, only faults and values are
//! reduced.
//!
//! If the finding may be about recovery from a fault, the last `heal` step and the `sleep` steps right after it stay.
//! Without those steps, a correct cluster would fail too.

mod ddmin;
mod reduce;
mod same;
mod search;

pub use reduce::shrink;
pub(crate) use reduce::{ShrinkError, Shrunk, runs_default, shrink_finding};
pub(crate) use search::{Ended, Progress, Size};
