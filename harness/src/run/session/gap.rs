//! Something that a file asks for, and that its run has not tested.

use regatta_scenario::document::finding::Subject;
use regatta_scenario::model::Tolerance;

/// Makes a run invalid, unless the file or the table that it concerns tolerates it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Gap {
    pub(crate) of: Part,
    pub(crate) allowed_by: Tolerance,
    /// What was not tested, and how to test it.
    pub(crate) why: String,
}

/// A table of a file, by its index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Part {
    Expectation(usize),
    Step(usize),
    Load(usize),
    Nemesis(usize),
    /// No single table.
    File(Subject),
}

impl Gap {
    /// A check could not have seen the damage.
    pub(crate) fn no_evidence(of: Part, why: impl Into<String>) -> Self {
        Self { of, allowed_by: Tolerance::MissingEvidence, why: why.into() }
    }

    /// A fault that the file has written has reached nothing.
    pub(crate) fn idle_fault(of: Part, why: impl Into<String>) -> Self {
        Self { of, allowed_by: Tolerance::IdleFaults, why: why.into() }
    }
}
