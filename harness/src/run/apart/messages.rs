//! What the two processes say. They are one build, so this is no format that has to last.

use std::ffi::OsString;
use std::num::NonZeroU32;
use std::os::fd::RawFd;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::run::session::{Moment, Reached};
use crate::run::verdict::RunResult;

/// The scenario, and those options that a simulation reads.
#[derive(Serialize, Deserialize)]
pub(super) struct Order {
    pub(super) file: OsString,
    pub(super) source: String,
    pub(super) cell: usize,
    /// `explore` adds to those of the text.
    pub(super) tolerate: Vec<String>,
    pub(super) seed: u64,
    pub(super) accept: bool,
    pub(super) explain: bool,
    pub(super) command: String,
    pub(super) planted: Option<String>,
    pub(super) time_factor: Option<NonZeroU32>,
    pub(super) standstill_max: Option<Duration>,
    /// The fields of a `Breakpoint`.
    pub(super) breakpoint: Option<(usize, bool)>,
    pub(super) moment: Option<Moment>,
    pub(super) live: Option<RawFd>,
    pub(super) are_panics_quiet: bool,
    pub(super) omits_packets: bool,
    /// The folder of each image, by its name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) images: Vec<(String, OsString)>,
    /// Whether the child only fills the cache of set-ups, and sends no reply.
    pub(super) only_sets_up: bool,
    /// An empty folder for the disks of crashes, which goes away however the parent ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) disks: Option<String>,
}

/// A line of the child. A result is the last line.
#[derive(Serialize, Deserialize)]
pub(super) enum Reply {
    /// The run goes on.
    Reached(Reached),
    /// The run has ended.
    Finished(RunResult),
    /// The service is ending the process, and the run has recorded this.
    Rescued(RunResult),
}
