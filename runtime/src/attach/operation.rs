//! The request that changes something on a node. It needs `attach:operate`, and is audited.

use prost::Enumeration;

use super::process::Process;
use super::request::{Target, messages};

messages! {
    /// Changes something on a node.
    Operate: Operate -> Operated {
        /// What to do.
        1 action: i32 = (enumeration = "Action"),
        /// The process. For a spawn, its name is the global name of the child.
        2 target: Target = (message, required),
        /// The exit reason, the factory or the log level.
        3 text: String = (string),
        /// The message, the encoded request, or the arguments of the factory.
        4 payload: Vec<u8> = (bytes = "vec"),
        /// How long a call or an exit waits, at most 4 s; how long a drain waits, at most an hour.
        5 timeout_ms: u64 = (uint64),
        /// Only checks the right and finds the target.
        6 dry_run: bool = (bool),
    }

    /// Calls a server with a request that was written as JSON. The [reply](Operated::reply) is CBOR.
    ///
    /// It has the tags of an [`Operate`] without an action.
    #[non_exhaustive]
    JsonCall: Operate -> Operated {
        /// The server.
        2 target: Target = (message, required),
        /// How long to wait for the reply, at most 4 s.
        5 timeout_ms: u64 = (uint64),
        /// Only checks the right and finds the target.
        6 dry_run: bool = (bool),
        /// The JSON value, encoded with [`Codec::Cbor`](crate::server::Codec::Cbor).
        7 cbor: Option<Vec<u8>> = (bytes = "vec", optional),
    }

    /// Makes a node [forget](crate::ClusterNode::forget) a lost one, and tell its peers. It also needs `attach:forget`.
    ///
    /// It has the tags of an [`Operate`] without an action.
    #[non_exhaustive]
    Forget: Operate -> Operated {
        /// Only checks the rights.
        6 dry_run: bool = (bool),
        /// The name of the lost node.
        8 node: String = (string),
    }

    /// The result of an operation.
    Operated {
        /// The target before the operation, or the process that was spawned.
        1 process: Option<Process> = (message, optional),
        /// The exit reason of the target, if an exit or kill has ended it in time.
        2 down: Option<String> = (string, optional),
        /// The encoded reply to a call. One above 32 KiB is an error.
        3 reply: Vec<u8> = (bytes = "vec"),
    }
}

/// What an operator can do. Signals come from the node itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Enumeration)]
pub enum Action {
    /// An action of a later version, which is refused.
    Unknown = 0,
    /// Sends a message.
    Send = 1,
    /// Calls a server.
    Call = 2,
    /// Sends an exit signal, with the reason `normal`, `shutdown`, or any other text.
    Exit = 3,
    /// Kills a process.
    Kill = 4,
    /// Makes the receives of a process wait.
    Suspend = 5,
    /// Lets it receive again.
    Resume = 6,
    /// Starts a process from a factory.
    Spawn = 7,
    /// Refuses further spawns, and removes the node's processes from all groups. The node leaves the cluster once no
    /// process runs, waits in a call or has a message, and no server is handling one, or at the timeout.
    Drain = 8,
    /// Sets the log level, if the program [supports that](crate::ClusterNode::on_log_level).
    Log = 9,
}
