//! A checker of several rules: it knows the scenario and the faults too, and each broken rule is a finding of its own.

use std::sync::Arc;
use std::time::Duration;

use regatta_scenario::Scenario;
use regatta_scenario::document::finding::Panic;
use regatta_scenario::model::Fault;

use super::checker::History;
pub use crate::fault::emulator::LostPacket;
use crate::fault::network::Pairs;

/// A checker that returns each broken rule.
pub type Rules = Arc<dyn Fn(&FinishedRun<'_>) -> Vec<Violation> + Send + Sync>;

/// What [`add_rules`](crate::behaviour::Behaviours::add_rules) gives a checker.
#[derive(Debug)]
#[non_exhaustive]
pub struct FinishedRun<'a> {
    /// What happened.
    pub history: &'a History,
    /// The file.
    pub scenario: &'a Scenario,
    /// The faults of steps and nemeses, in the order of their start.
    pub faults: Vec<AppliedFault>,
    /// What the file's network has lost without a fault, in order. `None` outside of `sim`, and from 65,536 packets on.
    pub lost: Option<Vec<LostPacket>>,
    /// When the history ends, since the run's start.
    pub ended: Duration,
}

impl<'a> FinishedRun<'a> {
    #[doc(hidden)]
    pub fn new(
        history: &'a History,
        scenario: &'a Scenario,
        faults: Vec<AppliedFault>,
        lost: Option<Vec<LostPacket>>,
        ended: Duration,
    ) -> Self {
        Self { history, scenario, faults, lost, ended }
    }
}

/// A fault that was in force.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct AppliedFault {
    /// The fault, with the nodes that the seed chose.
    pub fault: Fault,
    /// When it started, since the run's start.
    pub started: Duration,
    /// When it ended; `None` if it lasted.
    pub ended: Option<Duration>,
    /// When it had reached all its nodes, which may be later than its start; `None` if it failed at one, or is a command.
    pub completed: Option<Duration>,
    /// The packets that it applied to, if it is a fault of the network.
    pub(crate) pairs: Option<Pairs>,
}

impl AppliedFault {
    #[doc(hidden)]
    pub fn new(fault: Fault, started: Duration, ended: Option<Duration>, pairs: Option<Pairs>) -> Self {
        Self { fault, started, ended, completed: Some(started), pairs }
    }

    /// Whether it applied to the packets from one node to another. Nodes are indices of [`Scenario::nodes`].
    #[must_use]
    pub fn meets(&self, from: usize, to: usize) -> bool {
        self.pairs.as_ref().is_some_and(|pairs| pairs.hold(from, to))
    }
}

/// A broken rule.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Violation {
    /// What must hold. Findings with the same rule count as the same failure.
    pub rule: String,
    /// What happened instead.
    pub details: String,
    /// Whether the run says nothing about the rule.
    #[doc(hidden)]
    pub is_unjudged: bool,
    /// The panic, if the rule is that of `no-panic`.
    #[doc(hidden)]
    pub panic: Option<Panic>,
}

impl Violation {
    /// A violation of `rule`.
    pub fn new(rule: impl Into<String>, details: impl Into<String>) -> Self {
        Self { rule: rule.into(), details: details.into(), is_unjudged: false, panic: None }
    }

    /// Something that the file asks for, and that the checker cannot judge. The run is invalid, unless it fails.
    pub fn unjudged(what: impl Into<String>, details: impl Into<String>) -> Self {
        Self { is_unjudged: true, ..Self::new(what, details) }
    }
}
