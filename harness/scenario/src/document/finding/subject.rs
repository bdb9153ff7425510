//! What a finding is about.

use std::fmt;

use regatta_text::name_text;
use serde::{Deserialize, Serialize};

/// What a finding is about.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Subject {
    /// A step of the file.
    Step {
        /// What it does, such as `await`.
        verb: String,
        /// Its id, if it has one.
        id: Option<String>,
    },
    /// An expectation of the file.
    Expectation {
        /// Its id.
        id: String,
    },
    /// A snapshot of the file.
    Snapshot {
        /// Its id.
        id: String,
    },
    /// A load.
    Load {
        /// Its id, if that is known.
        id: Option<String>,
    },
    /// The `check` of an HTTP request.
    Body {
        /// The name of the request, or the id of the load if the request has no name.
        request: String,
    },
    /// A fault.
    Fault {
        /// Its name, if it is a command that the file defines.
        name: Option<String>,
    },
    /// A nemesis.
    Nemesis,
    /// The start of the nodes.
    Start,
    /// The calm phase.
    Calm,
    /// The `timeout` of the file.
    Timeout,
    /// An argument of a process.
    Argument,
    /// The operations of the clients.
    History,
    /// The answers that some clients get.
    Clients {
        /// The name of their checker.
        checker: String,
    },
    /// The always-on check that no service or program ends by itself.
    Exit,
    /// The always-on check that the run makes progress.
    Standstill,
    /// An `always!` in the code.
    Assertion {
        /// Its name.
        name: String,
    },
    /// Another check that is always on.
    AlwaysOn {
        /// Its name.
        check: String,
    },
    /// The comparison of two simulations with one seed.
    Digest,
    /// Something that the simulator cannot do.
    Limit,
    /// The world in which the scenario runs.
    World,
    /// Keeping the nodes after the run.
    Keep,
    /// The prompt at a breakpoint.
    Prompt,
    /// A change that was made at that prompt.
    ByHand,
    /// An interruption from outside.
    Interrupted,
    /// The harness itself.
    Harness,
    /// The subject is not stated, or is one of a later release.
    #[default]
    #[serde(other)]
    Unknown,
}

impl Subject {
    /// The always-on check with this name.
    pub fn always_on(check: impl Into<String>) -> Self {
        Self::AlwaysOn { check: check.into() }
    }

    /// Whether it is checked in every run, whatever the file expects.
    #[must_use]
    pub const fn is_always_on(&self) -> bool {
        matches!(self, Self::Exit | Self::Standstill | Self::Assertion { .. } | Self::AlwaysOn { .. })
    }

    /// The id, if it is an expectation.
    #[must_use]
    pub fn expectation(&self) -> Option<&str> {
        match self {
            Self::Expectation { id } => Some(id),
            _ => None,
        }
    }
}

/// The name of a subject begins the signatures that users have under `known`, so these words must not change.
impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Step { verb, id: Some(id) } => write!(f, "step `{verb}` (`{id}`)"),
            Self::Step { verb, id: None } => write!(f, "step `{verb}`"),
            Self::Expectation { id } => write!(f, "expectation `{id}`"),
            Self::Snapshot { id } => write!(f, "snapshot `{id}`"),
            Self::Load { id: Some(id) } => write!(f, "load `{id}`"),
            Self::Load { id: None } => f.write_str("load"),
            Self::Body { request } => write!(f, "body of `{}`", name_text(request)),
            Self::Fault { name: Some(name) } => write!(f, "fault `{}`", name_text(name)),
            Self::Fault { name: None } => f.write_str("fault"),
            Self::Nemesis => f.write_str("nemesis"),
            Self::Start => f.write_str("start"),
            Self::Calm => f.write_str("calm"),
            Self::Timeout => f.write_str("timeout"),
            Self::Argument => f.write_str("argument"),
            Self::History => f.write_str("history"),
            Self::Clients { checker } => write!(f, "clients of `{}`", name_text(checker)),
            Self::Exit => f.write_str("always on: the program does not end"),
            Self::Standstill => f.write_str("always on: no standstill"),
            Self::Assertion { name } | Self::AlwaysOn { check: name } => write!(f, "always on: {name}"),
            Self::Digest => f.write_str("digest"),
            Self::Limit => f.write_str("a limit of the harness"),
            Self::World => f.write_str("world"),
            Self::Keep => f.write_str("keep"),
            Self::Prompt => f.write_str("prompt"),
            Self::ByHand => f.write_str("by hand"),
            Self::Interrupted => f.write_str("interrupted"),
            Self::Harness => f.write_str("harness"),
            Self::Unknown => f.write_str("unknown"),
        }
    }
}
