//! Requests that trace messages. They need `attach:trace`.

use std::time::Duration;

use super::request::{ProcessId, messages};
use crate::actor::inspect::{MessageKind, TraceStage, TraceState};

/// The highest count limit of a trace.
pub const TRACE_MESSAGES_MAX: u32 = 100_000;
/// The highest time limit of a trace.
pub const TRACE_DURATION_MAX: Duration = Duration::from_secs(600);

messages! {
    /// Starts a trace on one node. To follow messages across nodes, start it on all of them, last on that of the process.
    ///
    /// A node keeps at most eight traces. Each is removed by [`ReadTrace::end`], or with the connection that started it.
    StartTrace: Trace -> () {
        /// A random number, the same on all nodes.
        1 id: u64 = (fixed64),
        /// The process, on any node.
        2 process: ProcessId = (message, required),
        /// Up to 16 of its names, by which other nodes recognise messages to it.
        3 names: Vec<String> = (string, repeated),
        /// Also traces what a process sends after it has received a traced message, until it receives another one.
        4 follow: bool = (bool),
        /// Stops after this many messages on this node.
        5 messages_max: u32 = (uint32),
        /// Stops above this many messages within a second.
        6 rate_max: u32 = (uint32),
        /// Stops after this time.
        7 duration_ms: u64 = (uint64),
    }

    /// Takes the oldest events of a trace. A node keeps 16,384 unread ones.
    ReadTrace: TraceRead -> TracePage {
        /// The trace.
        1 id: u64 = (fixed64),
        /// Removes the trace if no more events follow.
        2 end: bool = (bool),
    }

    /// Some events of a trace.
    TracePage {
        /// The events.
        1 events: Vec<TraceEvent> = (message, repeated),
        /// Whether more are waiting.
        2 more: bool = (bool),
        /// Events that were lost so far, because the reader did not keep up.
        3 lost: u64 = (uint64),
        /// Whether the trace has stopped.
        4 state: i32 = (enumeration = "TraceState"),
    }

    /// One stage of a message.
    TraceEvent {
        /// The stage.
        1 stage: i32 = (enumeration = "TraceStage"),
        /// When, by this node's clock, in microseconds since 1970.
        2 unix_us: u64 = (fixed64),
        /// Identifies the message among those of its sender. It is higher than that of the message that caused it.
        3 number: u64 = (fixed64),
        /// The sender.
        4 from: ProcessId = (message, required),
        /// The receiver. Its serial is 0 if the message is on its way to a name or group of another node.
        5 to: ProcessId = (message, required),
        /// The kind of message.
        6 kind: i32 = (enumeration = "MessageKind"),
        /// The size of its payload; 0 at the stage `Handled`.
        7 bytes: u64 = (uint64),
        /// The first 64 bytes of its payload, if the trace was started [with them](super::Attach::with_payloads).
        8 payload: Vec<u8> = (bytes = "vec"),
    }
}
