//! Runs a scenario from a program, without a [suite](crate::suite()).
//!
//! [`load_str`] reads a scenario, and [`run`] plays it in a [`World`] and returns a [`RunReport`]. The
//! [crate's documentation](crate) has an example.

// A run has three parts, which share a `Session`: the `ScenarioRunner` does the steps and runs the loads, the `FaultInjector`
// starts and ends faults, and the `Monitor` observes the cluster and judges expectations. The calling thread watches the run,
// and gives it up if it stands still.
//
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

pub use regatta_scenario::document::Outcome;
pub use regatta_scenario::{World, load_str};
pub use session::RunOptions;
pub use single::run;
pub use verdict::{RunReport, RunResult};

pub(crate) use bugs::{Signature, line_to_set_aside, why_not_known};
pub(crate) use many::{Job, Progress, panic_text, run_all, simulate_if_asked};
pub(crate) use observe::live;
pub(crate) use play::{END, STANDSTILL_MIN, break_at};
pub(crate) use session::{FaultOrigin, FaultRecord, Reached, Remark, RemarkKind, SlowRuns, StepOutcome};
pub(crate) use verdict::{Artifacts, COMMAND, RECOVERS_WITHIN, Skip, Undone, body_checks, finding_about};
