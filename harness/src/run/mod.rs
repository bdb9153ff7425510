//! One run of a scenario, and many.
//!
//! A run has three parts, which share a `Session`: the `ScenarioRunner` does the steps and runs the loads,
//! the `FaultInjector` starts and ends faults, and the `Monitor` observes the cluster and judges
//! expectations. The result is a [`RunReport`]. The calling thread watches the run, and gives it up if it stands still.

mod apart;
mod artifacts;
mod attach;
mod calm;
mod changes;
mod detection;
mod entries;
mod error;
mod faults;
mod inject;
mod judge;
mod linear;
#[cfg(test)]
mod linear_tests;
pub(crate) mod live;
mod loads;
mod many;
mod monitor;
mod nemesis;
mod observe;
mod options;
mod points;
mod prompt;
mod received;
#[cfg(test)]
mod repeat_tests;
mod report;
mod rest;
mod runner;
mod session;
mod single;
mod snapshot;
mod standstill;
#[cfg(test)]
mod standstill_tests;
mod steps;
#[cfg(test)]
mod tests;
mod timeline;
mod traffic;
mod turns;
mod upgrade;
#[cfg(test)]
mod upgrade_tests;
mod waits;
mod watchdog;

pub(crate) use apart::simulate_if_asked;
pub(crate) use artifacts::Artifacts;
pub(crate) use faults::FaultOrigin;
pub(crate) use many::{DIGEST, panic_text};
pub use many::{Job, Progress, run_all};
pub use options::{Breakpoint, RunOptions};
pub use prompt::{END, find_step};
pub use report::RunReport;
pub(crate) use report::{COMMAND, FAILED};
pub use single::run;
pub(crate) use standstill::{STANDSTILL, STANDSTILL_MIN};

pub use crate::instrument::{Situation, declared_situations};
