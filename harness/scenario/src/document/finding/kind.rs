//! How a failure shows, with the data that tells one bug from another. Texts in here are as they came, with any secrets.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// How a failure shows.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kind {
    /// A process, a task or an entity has panicked.
    Panic(Panic),
    /// A service has failed with this error.
    Error(String),
    /// A program has ended.
    Exit {
        /// Which program, and how.
        ending: Ending,
        /// The lines of its output that most likely say why.
        output: String,
    },
    /// The `always!` at this `file:line` is violated.
    Assertion(String),
    /// The run makes no progress.
    Standstill,
    /// The condition of an expectation is not met.
    Condition {
        /// The key of the expectation, such as `eventually`.
        key: String,
        /// Why it is not met.
        breach: Breach,
        /// The condition.
        source: String,
    },
    /// An `await` step has waited in vain.
    Await {
        /// Whether the condition had to hold for some time.
        has_hold: bool,
        /// The condition.
        source: String,
    },
    /// Another step is not done in its time.
    LateStep {
        /// Whether it also waits until programs are ready.
        awaits_programs: bool,
    },
    /// The shutdown of a node's services has not ended in its time.
    HangingShutdown {
        /// The node.
        node: String,
        /// The processes that still run, each in backticks.
        left: Vec<String>,
        /// Whether they have got `SIGTERM`.
        by_signal: bool,
    },
    /// A checker has refused the history with these details.
    Violation(String),
    /// The history breaks the rule with this name.
    BrokenRule(String),
    /// A client of the checker with this name has misbehaved.
    WrongClient(String),
    /// The clients of the checker with this name got fewer answers than `answered` demands.
    TooFewAnswers(String),
    /// A client gets few answers, although the service has had time to recover.
    FewAnswers,
    /// An operation does not end.
    Hang,
    /// Operations are no longer answered: those of this kind, or else all.
    NoRecovery(Option<String>),
    /// A load has lost requests although no fault was in force.
    LostRequests,
    /// The load with this id gets no accepted response after the faults.
    UnansweredLoad(String),
    /// The body of a response is wrong, for this reason.
    WrongBody(String),
    /// A command that is an expectation has failed.
    Command {
        /// How it has ended, as its node reports that.
        reason: String,
        /// The end of its output.
        output: String,
    },
    /// A snapshot waits for a review.
    ChangedSnapshot {
        /// Whether no text was accepted yet.
        is_new: bool,
        /// The file with the new text.
        review: String,
    },
    /// A snapshot was not taken, because this point was not reached.
    MissedSnapshot(String),
    /// The run has taken longer than its `timeout`.
    Timeout(Position),
    /// The faults of a nemesis have not ended after the last step.
    LastingFaults,
    /// The `undo` of a fault has not succeeded.
    FailedUndo,
    /// A process has received messages with these flaws.
    Misdelivery(Vec<Flaw>),
    /// Calls have gone on after their timeout.
    OverdueCalls,
    /// Messages are missing, and nothing explains that.
    UncountedLoss,
    /// Nodes could not read messages of another build: for each node, the name of its build and the number of messages.
    RefusedMessages(Vec<(String, u64)>),
    /// A node has found this problem in itself.
    NodeProblem(String),
    /// The nodes of a simulation have not ended in time.
    LastingNodes,
    /// The simulator has met one of its limits.
    Limit(Limit),
    /// Only this text says what has happened. If the finding fails the run, the text is a part of its signature.
    Other(String),
}

impl Kind {
    /// Whether some code of the service no longer runs after it.
    #[must_use]
    pub const fn ends_code(&self) -> bool {
        matches!(self, Self::Panic(_) | Self::Error(_) | Self::Exit { .. })
    }

    /// The line of code that has failed, as `file:line`.
    #[must_use]
    pub fn place(&self) -> Option<&str> {
        match self {
            Self::Panic(panic) => panic.place.as_deref(),
            Self::Assertion(place) => Some(place),
            _ => None,
        }
    }

    pub(super) const fn time(&self) -> Option<Duration> {
        match self {
            Self::Panic(Panic { at, .. })
            | Self::Condition {
                breach: Breach::FalseAt(at) | Breach::TrueAt(at) | Breach::Mistake { at, .. },
                ..
            } => Some(*at),
            _ => None,
        }
    }
}

impl Default for Kind {
    fn default() -> Self {
        Self::Other(String::new())
    }
}

/// Keeps secrets out of a printed report.
impl fmt::Debug for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("..")
    }
}

/// A panic in the service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Panic {
    /// Its `file:line`, if that is known.
    pub place: Option<String>,
    /// Its whole message.
    pub message: String,
    /// When it occurred, since the run's start.
    pub at: Duration,
}

/// How a program has ended. Each status is the text of an [`ExitStatus`](std::process::ExitStatus).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ending {
    /// The OS process of a node has ended with this status.
    Node(String),
    /// The OS process of a simulation has ended with this status. It is empty until the parent has learnt it.
    Simulation(String),
    /// The `command` of a process has ended.
    Command {
        /// The name of its executable.
        name: String,
        /// Its status.
        status: String,
    },
    /// The `command` with this executable has succeeded, although it had to keep running.
    Early(String),
    /// A `command` has crashed in its shutdown.
    CrashInShutdown {
        /// The name of its executable.
        name: String,
        /// Its status.
        status: String,
    },
    /// A `command` has ended its shutdown with a status that is not clean.
    UnlistedStatus {
        /// The name of its executable.
        name: String,
        /// Its status.
        status: String,
        /// The number that `stop_status` would need.
        code: i32,
    },
}

impl fmt::Display for Ending {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(status) => write!(f, "has ended with {status}"),
            Self::Simulation(status) => write!(f, "the program of the simulation has ended with {status}"),
            Self::Command { name, status } => write!(f, "`{name}` has ended with {status}"),
            Self::Early(name) => {
                write!(
                    f,
                    "`{name}` has ended by itself; if it goes into the background, keep it from doing so; if it is a job, set `once = true`"
                )
            }
            Self::CrashInShutdown { name, status } => {
                write!(f, "`{name}` has crashed in its shutdown, with {status}")
            }
            Self::UnlistedStatus { name, status, code } => {
                write!(
                    f,
                    "`{name}` has ended its shutdown with {status}; if that is clean, list it: `stop_status = {code}`"
                )
            }
        }
    }
}

/// Why the condition of an expectation is not met. A time counts from the run's start.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Breach {
    /// `always` did not hold at this time.
    FalseAt(Duration),
    /// `never` held at this time.
    TrueAt(Duration),
    /// It did not hold within this limit.
    Late(Duration),
    /// It did not hold after its point.
    FalseAfterPoint,
    /// It does not hold at the end of the run.
    FalseAtEnd,
    /// It held in no observation.
    NeverTrue,
    /// It cannot be evaluated.
    Mistake {
        /// When that showed.
        at: Duration,
        /// What the evaluation has reported.
        error: String,
    },
    /// The point from which it counts was not reached.
    PointNotReached,
    /// No observation fell into its window.
    NoObservation,
    /// A load had no figures by the end of its window.
    NoFigures,
    /// It had a value in no observation.
    NoValue,
    /// This part of it had a value in no observation.
    PartWithoutValue(String),
}

impl fmt::Display for Breach {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::FalseAt(at) => write!(f, "did not hold {:.2} s into the run", at.as_secs_f64()),
            Self::TrueAt(at) => write!(f, "held {:.2} s into the run", at.as_secs_f64()),
            Self::Late(within) => write!(f, "did not hold within {:.2} s", within.as_secs_f64()),
            Self::FalseAfterPoint => f.write_str("did not hold after its point"),
            Self::FalseAtEnd => f.write_str("does not hold at the end"),
            Self::NeverTrue => f.write_str("held in no observation"),
            Self::Mistake { at, error } => {
                write!(f, "cannot be evaluated {:.2} s into the run ({error})", at.as_secs_f64())
            }
            Self::PointNotReached => {
                f.write_str("was never judged: the point that it counts from was not reached")
            }
            Self::NoObservation => f.write_str("was never judged: no observation fell into its window"),
            Self::NoFigures => {
                f.write_str("was never judged: a load had no figures by the end of its window")
            }
            Self::NoValue => f.write_str("was never judged: the condition had a value in no observation"),
            Self::PartWithoutValue(part) => {
                write!(f, "was not fully judged: `{part}` had a value in no observation")
            }
        }
    }
}

/// What a run is doing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Position {
    /// It starts its nodes.
    Start,
    /// It does a step.
    Step {
        /// The number of the step, from 1.
        number: usize,
        /// How many steps the file has.
        count: usize,
        /// What the step does.
        verb: String,
    },
    /// A load waits for a point.
    BeforeLoad {
        /// The id of the load.
        load: String,
        /// The point.
        after: String,
    },
    /// The load with this id runs.
    Load(String),
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Start => f.write_str("while the nodes started"),
            Self::Step { number, count, verb } => write!(f, "in step {number} of {count}, `{verb}`"),
            Self::BeforeLoad { load, after } => {
                write!(f, "while load `{load}` waited for `{after}`, which was not reached")
            }
            Self::Load(load) => write!(f, "while load `{load}` ran"),
        }
    }
}

/// What must never happen to a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Flaw {
    /// It has overtaken another message of its sender.
    OutOfOrder,
    /// Its content has changed.
    Corrupt,
    /// It has arrived twice.
    Duplicate,
    /// It is the signal of a link or a monitor that had ended.
    Uninvited,
}

/// A limit of the simulator. It holds nothing that differs between seeds, so equal values are one limit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Limit {
    /// It does not model this call.
    Call(String),
    /// The programs do not repeat with the same seed.
    Divergence,
    /// A program has kept virtual time from passing.
    KeptTurn,
    /// The host has refused the simulator a resource, for this reason.
    Refusal(String),
    /// A fault of the disk has missed its files, for this reason.
    MissedFault(String),
    /// The OS process of the simulation has ended with this status.
    Ended(String),
}
