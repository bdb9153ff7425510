//! The end of a run: its final checks, and its report.

mod arguments;
mod artifacts;
mod blame;
mod judge;
pub(super) mod linear;
mod rates;
mod reach;
mod report;
mod skipped;
pub(super) mod timeline;

pub(crate) use arguments::judge_arguments;
pub(crate) use artifacts::{Artifacts, registries};
pub(crate) use blame::blame;
pub(crate) use judge::{
    EXITED, collect_history, failed_service, is_judged, judge_always, judge_exits, judge_expectations,
    judge_violations,
};
pub(crate) use report::COMMAND;
pub use report::RunReport;
pub(crate) use skipped::{Skip, finding_about};
