//! One run of a scenario, and many.
//!
//! A run has three parts, which share a `Session`: the `ScenarioRunner` does the steps and runs the loads,
//! the `FaultInjector` starts and ends faults, and the `Monitor` observes the cluster and judges
//! expectations. The result is a [`RunReport`]. The calling thread watches the run, and gives it up if it stands still.

// Each folder uses only those after it: `bugs`; `play` and `apart`; `verdict`; `observe` and `inject`; `session`.
mod apart;
mod bugs;
mod host_files;
mod hosting;
mod inject;
mod limits;
mod many;
mod observe;
mod play;
pub(crate) mod programs;
mod secrets;
mod session;
mod single;
#[cfg(test)]
mod tests;
mod verdict;
mod watchdog;

pub(crate) use bugs::{Signature, line_to_set_aside};
pub use many::{Job, Progress, run_all};
pub(crate) use many::{panic_text, simulate_if_asked};
pub(crate) use observe::live;
pub use play::{END, find_step};
pub(crate) use play::{STANDSTILL_MIN, break_at};
pub use session::{Breakpoint, Moment, RunOptions};
pub(crate) use session::{FaultOrigin, FaultRecord, Remark, RemarkKind, StepOutcome};
pub use single::run;
pub(crate) use verdict::{Artifacts, COMMAND, Skip, Undone, body_checks, finding_about};
pub use verdict::{RunReport, RunResult};

pub use regatta_node::instrument::{Situation, declared_situations};
