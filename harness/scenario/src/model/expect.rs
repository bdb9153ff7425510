//! What must hold, and views that are compared with an accepted text.

use std::time::Duration;

use regatta_types::words;

use super::fault::FaultFamily;
use super::program::RunCommand;
use super::scenario::Tolerance;
use crate::condition::Condition;

/// The share of its operations to which a client must get an answer while no fault is in force.
pub const ANSWERED_DEFAULT: f64 = 0.5;
/// The name of the checker that looks for panics.
pub const NO_PANIC: &str = "no-panic";

/// The keys whose values are conditions.
pub(crate) const CONDITION_KEYS: [&str; 6] =
    ["await", "always", "never", "eventually", "sometimes", "finally"];

/// Something that must hold.
#[derive(Debug, Clone, PartialEq)]
pub struct Expectation {
    /// Its id; also the point at which it is met.
    pub id: String,
    /// Its line in the file, from 1; `None` if it is [implied](Self::implied).
    pub line: Option<usize>,
    /// The key that the file uses for its rule.
    pub kind: &'static str,
    /// What must hold, and when.
    pub rule: Rule,
    /// The point from which it counts; the first step if absent.
    pub since: Option<String>,
    /// The point until which it counts; the end of the run if absent.
    pub until: Option<String>,
    /// The added faults under which `explore` judges it; its rule decides if absent.
    pub despite: Option<Vec<FaultFamily>>,
    /// With a checker of linearizability: the least share of its ended operations that must have an answer.
    pub answered: Option<f64>,
    /// With the checker `no-panic`: how the messages of intended panics begin. Any number matches any other.
    pub except: Vec<String>,
    /// With the checker `jepsen`: how it judges.
    pub printed: PrintedModel,
    /// What does not keep the run from passing, if it concerns this expectation.
    pub tolerate: Vec<Tolerance>,
}

impl Expectation {
    /// A checker that judges a run although its file does not name it.
    #[must_use]
    pub fn implied(id: String, checker: &str) -> Self {
        Self {
            id,
            line: None,
            kind: "history",
            rule: Rule::History(checker.to_owned()),
            since: None,
            until: None,
            despite: None,
            answered: None,
            except: Vec::new(),
            printed: PrintedModel::default(),
            tolerate: Vec::new(),
        }
    }

    /// Whether the file lacks it.
    #[must_use]
    pub const fn is_implied(&self) -> bool {
        self.line.is_none()
    }

    /// Its checker, if its rule is `history`.
    #[must_use]
    pub fn checker(&self) -> Option<&str> {
        if let Rule::History(name) = &self.rule { Some(name) } else { None }
    }
}

/// How the operations that programs print are judged.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PrintedModel {
    /// The model; the other fields or the operations decide if absent.
    pub model: Option<BuiltInModel>,
    /// What a register or a counter holds at first; null if the file does not say.
    pub initial: serde_json::Value,
    /// Whether each value is a pair of a key and a value.
    pub independent: bool,
    /// The isolation that transactions must have; if absent, the strongest that `stale_reads` allows.
    pub isolation: Option<IsolationLevel>,
    /// Whether a transaction may miss appends that were confirmed before it began.
    pub stale_reads: bool,
    /// The total of a bank; that of the first read if absent.
    pub total: Option<i64>,
    /// Whether the balances of a bank may be negative.
    pub overdraft: bool,
}

words! {
    /// What the operations of a printed history act on.
    pub enum BuiltInModel {
        /// A linearizable register.
        Register = "cas-register",
        /// Linearizable strings under keys.
        KeyValue = "kv",
        /// A linearizable queue.
        Queue = "queue",
        /// A linearizable lock.
        Lock = "lock",
        /// A set that only grows.
        Set = "set",
        /// A number that clients add to.
        Counter = "counter",
        /// Accounts with a constant total.
        Bank = "bank",
        /// Lists that transactions append to.
        ListAppend = "list-append",
    }
}

words! {
    /// How far transactions are kept apart.
    pub enum IsolationLevel {
        /// They see only what is committed.
        ReadCommitted = "read-committed",
        /// Each reads from one snapshot, and no update is lost.
        SnapshotIsolation = "snapshot-isolation",
        /// They seem to run one at a time.
        Serializable = "serializable",
        /// They do so in an order that agrees with real time.
        StrictSerializable = "strict-serializable",
    }
}

/// When a condition must hold.
#[derive(Debug, Clone, PartialEq)]
pub enum Rule {
    /// In every observation.
    Always(Condition),
    /// In no observation.
    Never(Condition),
    /// From some observation on.
    Eventually {
        /// The condition.
        condition: Condition,
        /// The time after `since` by which the first of them must come; no bound if absent.
        within: Option<Duration>,
    },
    /// In at least one observation: proof that what the scenario provokes took place.
    Sometimes(Condition),
    /// Once, after the last step and load.
    Finally {
        /// The condition.
        condition: Condition,
        /// The point after which it must hold instead.
        after: Option<String>,
    },
    /// A checker accepts the recorded history.
    History(String),
    /// A command succeeds after the calm phase.
    Command {
        /// The command, and its nodes.
        run: RunCommand,
        /// The time that it has on each node.
        within: Duration,
    },
}

impl Rule {
    /// The condition; none if a checker or a command judges.
    #[must_use]
    pub const fn condition(&self) -> Option<&Condition> {
        match self {
            Self::Always(condition) | Self::Never(condition) | Self::Sometimes(condition) => Some(condition),
            Self::Eventually { condition, .. } | Self::Finally { condition, .. } => Some(condition),
            Self::History(_) | Self::Command { .. } => None,
        }
    }
}

/// A view of the cluster that is compared with an accepted text.
#[derive(Debug, Clone, PartialEq)]
pub struct Snapshot {
    /// Its id, and the name of the accepted text.
    pub id: String,
    /// The point after which the view is taken.
    pub after: String,
    /// What is shown.
    pub view: View,
}

words! {
    /// What a snapshot shows. No view has an incarnation, serial, address or time.
    pub enum View {
        /// Global names with their owners, per node.
        Registry = "registry",
        /// Members as each node sees them.
        Members = "members",
        /// Processes per node.
        Processes = "processes",
    }
}
