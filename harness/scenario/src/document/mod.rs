//! The JSON document of a run: what `regatta run --json` writes, and what every tool that compares runs reads.

mod breakdown;
mod detection;
#[doc(hidden)]
pub mod evidence;
pub mod explore;
mod failures;
mod figures;
pub mod finding;
pub mod format;
mod hindrances;
pub mod live;
pub mod lost;
mod machine;
mod margin;
pub mod migration;
mod outcome;
mod platform;
mod processes;
mod request_times;
mod response_times;
mod stall;
mod timeline;
mod usage;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub use breakdown::Breakdown;
pub use detection::Detection;
pub use failures::Failures;
pub use figures::{FigureInfo, Figures, P95_US, SATURATION_RATE, WRONG_BODIES};
pub use finding::Finding;
pub use hindrances::Hindrances;
pub use machine::{Machine, RUSTC, revision};
pub use margin::{MARGINS, interval_ends};
pub use outcome::Outcome;
pub use processes::{ProcessExit, ProcessWait};
pub use request_times::RequestTimes;
pub use response_times::{Interval, Percentiles, merge, read_log, time_text, write_log};
pub use stall::Stall;
pub use timeline::{Stretch, Timeline};
pub use usage::NodeUsage;

use evidence::Evidence;
use format::Format;

use crate::vocabulary::Vocabulary;

/// The format and its version, which changes with the shape of the document.
pub const SCHEMA: &str = "regatta.run/5";

/// Reads a [`RunDocument`] of this version or an earlier one.
pub const FORMAT: Format = Format::new(SCHEMA);

/// The whole document.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RunDocument {
    /// [`SCHEMA`].
    pub schema: String,
    /// The commit of the working tree, followed by `-dirty` if files differ from it.
    pub revision: String,
    /// The machine.
    pub machine: Machine,
    /// The runs, in order.
    pub scenarios: Vec<ScenarioResult>,
    /// The cells that were not run.
    pub deselected: Vec<Deselected>,
    /// Files with mistakes, of which nothing was run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub wrong: Vec<WrongFile>,
}

/// What a suite writes about itself with `regatta describe`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SuiteInfo {
    /// The behaviours and checkers of the project.
    pub vocabulary: Vocabulary,
    /// The machine, and how the suite was built.
    pub machine: Machine,
}

/// One run, with the grounds for its outcome.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
// Another version of the program may not write every field.
#[serde(default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(!default, rename = "RunJson"))]
pub struct ScenarioResult {
    /// Area and name: `order/eight-senders`.
    pub name: String,
    /// The scenario's file, as the command line named it.
    pub file: String,
    /// The matrix cell: `[payload=32B]`, or nothing.
    pub cell: String,
    /// Where it ran.
    pub world: String,
    /// The seed.
    pub seed: u64,
    /// `pass`, `fail`, `invalid`, `unsupported`, `internal`.
    pub outcome: String,
    /// How long it took.
    pub duration_ms: u64,
    /// In `sim`: how much simulated time passed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub virtual_ms: Option<u64>,
    /// In `sim`: a hash of the time, path and size of each datagram and of what was delivered. Equal for equal runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub digest: Option<String>,
    /// What loads measured, by id.
    pub figures: BTreeMap<String, Figures>,
    /// Failure-detector quality.
    pub detection: Detection,
    /// When loads ran and faults were in force.
    pub timeline: Timeline,
    /// What went wrong.
    pub findings: Vec<Finding>,
    /// The first processes that ended abnormally. This alone is no failure.
    pub exits: Vec<ProcessExit>,
    /// How many more did.
    pub exits_left_out: u64,
    /// If the run did not pass: the processes that waited long for a reply, deadlocks first.
    pub waits: Vec<ProcessWait>,
    /// What it has examined. Each run that passes has this; one that ended before its checks has not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub evidence: Option<Evidence>,
}

/// A file with mistakes: nothing in it was run.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct WrongFile {
    /// The file.
    pub file: String,
    /// Its mistakes, as text.
    pub mistakes: String,
}

/// A cell that was not run.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Deselected {
    /// Area, name and cell.
    pub name: String,
    /// Why.
    pub reason: String,
}

/// What a run that takes turns with others (`run --in-turns`) prints to ask for its turn, on a line by itself.
pub const READY: &str = "ready";
/// The line that gives it the turn.
pub const GO: &str = "go";

/// Is set for the runs that `bench` and `gate` start. Those commands judge the losses of a load themselves.
pub const TRIAL_VARIABLE: &str = "REGATTA_TRIAL";

/// Is set for the runs of a gate's base. It names a JSON file with pairs of paths: the nodes see the first at the second.
pub const VIEW_VARIABLE: &str = "REGATTA_BASE_VIEW";
