//! Steps: what each does, who acts, and when it is done.
//!
//! Steps run one after another. A step that is not done `within` its time, or that ends otherwise than expected, fails,
//! and the run fails with it. Conditions see its progress as `steps.<id>.outcome`: `pending`, `running`, then `ok` or
//! `failed`; or the word of its `expect` (`refused`, `timeout`, `no-proc`, `no-connection`) when that was expected and
//! happened. `steps.<id>.error` is the text of the error, otherwise empty.
//!
//! Nodes act through the *control process* that the harness keeps on each running node. It traps exits, and records
//! every exit signal and `Down` that it receives: they are the `downs` of an observation, with the node's name as
//! `watcher`. What a process of the scenario receives is recorded under its label.
//!
//! After an expected failure of a `call`, `spawn` or `register`, the text of the failure is in `steps.<id>.reply`.

use std::time::Duration;

use regatta_types::words;
use serde::{Deserialize, Serialize};

use super::cluster::Build;
use super::expect::View;
use super::fault::{Fault, Target};
use super::program::RunCommand;
use super::scenario::Tolerance;
use crate::condition::Condition;

/// The time that a step has when the file does not say.
pub const STEP_WITHIN_DEFAULT: Duration = Duration::from_secs(10);

/// The smallest body of a message of the harness, in bytes: sender, sequence number, length and checksum.
pub const PAYLOAD_BYTES_MIN: u64 = 32;

/// One step.
#[derive(Debug, Clone, PartialEq)]
pub struct Step {
    /// Its id, if other parts of the file refer to it.
    pub id: Option<String>,
    /// Its line in the file, from 1.
    pub line: usize,
    /// The time after which it fails.
    pub within: Duration,
    /// The key that the file uses for its action.
    pub verb: &'static str,
    /// What it does.
    pub action: Action,
    /// What does not keep the run from passing, if it concerns this step.
    pub tolerate: Vec<Tolerance>,
}

/// The receiver of a message, link or exit signal.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Address {
    /// The holder of a global name, looked up on the acting node when the step runs.
    Global(String),
    /// The process with this label.
    Label(String),
    /// The holder of a local name.
    Local {
        /// The name.
        name: String,
        /// The node.
        node: String,
    },
}

/// Who acts.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Actor {
    /// The control process of this node.
    Node(String),
    /// The process with this label.
    Process(String),
}

/// What a step does. Groups of nodes are written out, in order.
#[derive(Debug, Clone, PartialEq)]
pub enum Action {
    /// Starts nodes, one after another. Done when each has its socket, its `[[process]]` entries run, and its dials (see
    /// [`Connect`](super::Connect)) were answered, a refusal included. Fails if a node already runs.
    Start(Vec<String>),
    /// Shuts nodes down: they tell their peers. Done when they have ended. Fails if a node does not run.
    Stop(Target),
    /// Ends nodes without a message to their peers. Done when they have ended. Fails if a node does not run.
    Kill(Target),
    /// Suspends nodes; their sockets stay open, unread. Done at once.
    Pause(Target),
    /// Resumes paused nodes. Done at once.
    Resume(Target),
    /// Makes the receives of a process wait, or lets it receive again. Done when its node has done it.
    Suspend {
        /// The process, by its label.
        process: String,
        /// Whether it is suspended from now on.
        suspended: bool,
    },
    /// Starts nodes again, with the same name and a new incarnation; kills those that still run. Done as `Start`.
    Restart(Target),
    /// Moves nodes to a build, one at a time and in an order from the seed: a node hands its work over, shuts down and
    /// starts on that build. Its turn ends when it is ready and has its peers again, and `within` bounds each turn. A node
    /// that does not run gets the build at its next start. The order becomes `steps.<id>.reply`.
    Upgrade {
        /// Which of the nodes on the other build. The step fails if this stands for none.
        nodes: Target,
        /// The build that they get: the previous one for a rollback.
        to: Build,
    },
    /// Spawns a process from a factory of a node. Done when the pid is known, the link or monitor stands if one was
    /// asked for, and the names are registered on the new process's node; other nodes learn them later.
    Spawn(Spawn),
    /// Sends messages with sequence numbers and checksums. Done when the last one was accepted for sending; `received`
    /// shows their arrival. Fails if a send is refused.
    Send {
        /// The sender. Several senders are separate processes on the node.
        from: Actor,
        /// The receiver, looked up once, before the first message.
        to: Address,
        /// How many messages each sender sends.
        count: u64,
        /// The size of each body, in bytes; at least [`PAYLOAD_BYTES_MIN`].
        payload: u64,
        /// How many processes send at the same time; 1 if the sender is a process of the scenario.
        senders: u64,
    },
    /// Sends a request and waits for its reply, which becomes `steps.<id>.reply`: the text of an `echo`, the number of a
    /// `counter`. The deadline of the call is the step's `within`, or half of it with `expect = "timeout"`.
    ///
    /// A temporary process makes the call, so `from` only chooses the node.
    Call {
        /// The caller.
        from: Actor,
        /// The process that answers.
        to: Address,
        /// The size of the request's body, in bytes; at least [`PAYLOAD_BYTES_MIN`].
        payload: u64,
        /// How it must end.
        expect: CallResult,
    },
    /// Puts a request into the mailbox of a process, and does not wait for a reply. Does nothing if the process or its node
    /// does not run; a paused node does it when it goes on.
    Act {
        /// The process, by its label.
        process: String,
        /// The body of the request, which is sent as JSON.
        with: serde_json::Value,
    },
    /// Gives a process a name. Done when its node has accepted it; fails if the name is taken there.
    Register {
        /// The process, by its label.
        process: String,
        /// The name.
        name: ScopedName,
    },
    /// Asks a majority to confirm a global name of a process. The deadline is the step's `within`, or half of it with
    /// `expect = "refused"`. The fencing token becomes `steps.<id>.reply`.
    Confirm {
        /// The process, by its label.
        process: String,
        /// The name.
        name: String,
        /// How it must end.
        expect: ConfirmResult,
    },
    /// Takes a name from a process. Done when its node no longer knows the name; fails if the process does not hold it.
    Unregister {
        /// The process, by its label.
        process: String,
        /// The name.
        name: ScopedName,
    },
    /// Adds a process to a group. Done when its node has accepted it.
    Join {
        /// The process, by its label.
        process: String,
        /// The group.
        group: String,
    },
    /// Removes a process from a group. Done when its node has accepted it.
    Leave {
        /// The process, by its label.
        process: String,
        /// The group.
        group: String,
    },
    /// Links two processes. Done when the request was sent; if the other process is gone, an exit signal follows.
    Link {
        /// The process that links.
        from: Actor,
        /// The process that it is linked to.
        to: Address,
    },
    /// Monitors a process. Done when the request was sent; if the process is gone, a `Down` follows.
    Monitor {
        /// The process that monitors.
        from: Actor,
        /// The monitored process.
        to: Address,
    },
    /// Sends an exit signal. Done when it was sent. The reason `kill` cannot be trapped, and ends the process with the
    /// reason `killed`: that is `kill = { process = … }` in a file.
    Exit {
        /// The sender. If absent, the control process of the receiver's node; for a global name, of the first running
        /// node.
        from: Option<Actor>,
        /// The receiver.
        to: Address,
        /// The reason: `normal`, `kill`, `shutdown`, or a text of the scenario's own.
        reason: String,
    },
    /// Inspects a running node as an operator does. Asks again until the answer holds every text of `expect`; it becomes
    /// `steps.<id>.reply`, a list of texts, one for each entry.
    Attach {
        /// The node that attaches; if absent, the first running node with the same trust other than `to`.
        from: Option<String>,
        /// The node that is inspected.
        to: String,
        /// What is asked.
        query: AttachQuery,
        /// What the answer must hold: labels of processes, or names.
        expect: Vec<String>,
    },
    /// Waits until a condition holds. Fails after `within`, with the values of its parts.
    Await {
        /// The condition.
        condition: Condition,
        /// How long it must hold without a break; one observation is enough if absent.
        hold: Option<Duration>,
    },
    /// Waits until, in several observations in a row, all mailboxes and connection queues are empty and nothing new was
    /// received. Messages in a slow network are not seen: await their arrival in `received`.
    Barrier,
    /// Begins a fault, which stays until it is healed. Done when it is in force.
    Fault(Fault),
    /// Ends faults. Done when they are lifted.
    Heal(Heal),
    /// Dials explicitly, all at the same moment. Done when each dial has ended as expected.
    Connect(Vec<Dial>),
    /// Issues new certificates to nodes. Done when new handshakes use them.
    Rotate(Vec<String>),
    /// Revokes the certificates of nodes. Done when every running node knows.
    Revoke(Vec<String>),
    /// Runs loads at the same time, and waits for the last. Bounded by the scenario's `timeout`, not by `within`.
    Load(Vec<String>),
    /// Compares a view with its accepted text, which is named after the step's id.
    Snapshot(View),
    /// Lets time pass; `within` does not apply.
    Sleep(Duration),
    /// Runs a command on nodes. Done when it has succeeded on each. Its last output becomes `steps.<id>.reply`.
    Run(RunCommand),
}

impl Action {
    /// Whether it only looks, waits, sends, or begins or ends a fault. Whether it succeeds does not decide which nodes and
    /// processes run in the end.
    #[must_use]
    pub const fn leaves_no_state(&self) -> bool {
        matches!(
            self,
            Self::Await { .. }
                | Self::Barrier
                | Self::Sleep(_)
                | Self::Snapshot(_)
                | Self::Attach { query: AttachQuery::List(_), .. }
                | Self::Send { .. }
                | Self::Call { .. }
                | Self::Monitor { .. }
                | Self::Load(_)
                | Self::Fault(_)
                | Self::Heal(_)
        )
    }

    /// Whether it may start, end, name or link a single process.
    pub(crate) const fn changes_processes(&self) -> bool {
        let is_of_nodes = matches!(
            self,
            Self::Start(_)
                | Self::Stop(_)
                | Self::Kill(_)
                | Self::Pause(_)
                | Self::Resume(_)
                | Self::Restart(_)
                | Self::Upgrade { .. }
                | Self::Connect(_)
                | Self::Rotate(_)
                | Self::Revoke(_)
        );
        !is_of_nodes && !self.leaves_no_state()
    }
}

/// One explicit dial.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Dial {
    /// The node that dials.
    pub from: String,
    /// The node that is dialled; the same node is allowed, and must be refused.
    pub to: String,
    /// How it must end.
    pub expect: DialResult,
}

/// A remote or local spawn.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Spawn {
    /// Who asks for it.
    pub from: Actor,
    /// The node that runs the process.
    pub on: String,
    /// The factory, known on that node.
    pub factory: String,
    /// What the scenario calls the process.
    pub label: String,
    /// Its name on its node.
    pub name: Option<String>,
    /// Its name in the cluster.
    pub global: Option<String>,
    /// The arguments of the factory.
    pub args: Option<serde_json::Value>,
    /// Whether it is linked to `from`.
    pub link: bool,
    /// Whether `from` monitors it.
    pub monitor: bool,
    /// How it must end.
    pub expect: SpawnResult,
}

/// A name and its scope.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ScopedName {
    /// On the process's node.
    Local(String),
    /// In the cluster.
    Global(String),
}

/// What an attach asks for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AttachQuery {
    /// A list.
    List(AttachList),
    /// The output of a command at the operators' prompt.
    ///
    /// When it is compared with `expect`, consecutive white space counts as one space.
    Run(String),
}

/// Which faults end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Heal {
    /// All; the step fails if one is left.
    All,
    /// Those with these ids.
    Ids(Vec<String>),
}

words! {
    /// How a dial ends.
    pub enum DialResult {
        /// The nodes are connected, by this dial or by an earlier connection.
        Connected = "connected",
        /// Either side refused; a timeout is no refusal.
        Refused = "refused",
    }
}

words! {
    /// How a spawn ends.
    #[derive(Serialize, Deserialize)]
    pub enum SpawnResult {
        /// The process runs.
        Ok = "ok",
        /// The node refused.
        Refused = "refused",
        /// There was no connection, or it was lost first; a timeout does not count.
        NoConnection = "no-connection",
        /// The node did not reply in time.
        Timeout = "timeout",
    }
}

words! {
    /// How the confirmation of a name ends.
    pub enum ConfirmResult {
        /// The process holds the name.
        Ok = "ok",
        /// By the deadline, no majority had confirmed it, or another process holds it.
        Refused = "refused",
    }
}

words! {
    /// How a call ends.
    #[derive(Serialize, Deserialize)]
    pub enum CallResult {
        /// With a reply.
        Reply = "reply",
        /// At its deadline.
        Timeout = "timeout",
        /// There is no such process.
        NoProc = "no-proc",
        /// The node cannot be reached.
        NoConnection = "no-connection",
    }
}

words! {
    /// What an attach can list.
    #[derive(Serialize, Deserialize)]
    pub enum AttachList {
        /// The processes of the node.
        Processes = "processes",
        /// The global names that it knows.
        Names = "names",
        /// The nodes that it is connected to.
        Peers = "peers",
    }
}

words! {
    /// How the behaviour `mixer` sends a message.
    pub enum SendWay {
        /// In order, by pid or local name.
        Plain = "plain",
        /// In order, by pid or global name.
        Global = "global",
        /// In order, with an acknowledgement.
        Acked = "acked",
        /// In order, to the whole group.
        Group = "group",
        /// Without order.
        Unordered = "unordered",
    }
}
