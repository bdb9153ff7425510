//! The end of a run: its final checks, and its report.

mod answers;
mod arguments;
mod artifacts;
mod blame;
mod bodies;
mod checks;
mod clients;
pub(super) mod command;
mod doubts;
mod ended;
mod further;
mod grounds;
mod implied;
mod judge;
pub(super) mod linear;
mod losses;
mod lost_requests;
mod rates;
mod reach;
mod report;
mod restarts;
mod result;
mod skipped;
mod strikes;
pub(super) mod timeline;
mod troubles;
mod undone;

pub(crate) use answers::{awaits_recovery, is_recovery_undecided};
pub(crate) use arguments::judge_arguments;
pub(crate) use artifacts::{Artifacts, registries};
pub(crate) use blame::blame;
pub(crate) use bodies::{body_checks, judged_bodies};
pub(crate) use checks::judge_expectations;
pub(crate) use ended::judge_ended;
pub(crate) use further::judge_further;
pub(crate) use implied::with_implied_checks;
pub(crate) use judge::{
    collect_history, failed_service, is_judged, judge_always, judge_exits, judge_violations,
};
pub use report::RunReport;
pub(crate) use report::{COMMAND, KnownBugs};
pub(crate) use restarts::time_to_recover;
pub use result::RunResult;
pub(crate) use skipped::{Skip, finding_about};
pub(crate) use troubles::RECOVERS_WITHIN;
pub(crate) use undone::Undone;
