//! What all parts of one run share: its options, its results so far, and its faults.

pub(super) mod command;
mod error;
mod faults;
mod gap;
mod moment;
mod options;
mod output;
mod remark;
pub(super) mod shutdown;
mod slow_runs;
mod state;
mod step;

pub(crate) use error::StepError;
pub(crate) use faults::{FaultOrigin, FaultRecord};
pub(crate) use gap::{Gap, Part};
pub(crate) use moment::Moment;
pub(crate) use moment::{condition_ids, explained};
pub(crate) use options::Breakpoint;
pub use options::RunOptions;
pub(crate) use remark::{Remark, RemarkKind};
pub(crate) use slow_runs::{Reached, SlowRuns};
pub(crate) use state::{Session, step_at};
pub(crate) use step::{StepOutcome, StepState};
