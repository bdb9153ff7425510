//! The checked scenario: what a world runs and a report names.
//!
//! A value of these types has passed every check: each reference names something that exists, each condition compiles,
//! each quantity is in its base unit.
//!
//! The model follows the format, so a later release may add fields to its structs and variants to its enums. Get a
//! scenario from [`load`](crate::load()), write `..` in patterns, and give a `match` an arm for the rest.

mod cell;
mod cluster;
mod command_fault;
mod dilate;
mod environment;
mod expect;
mod fault;
mod image;
mod load;
mod measured;
mod nemesis;
mod program;
mod requests;
mod scenario;
mod sequence;
mod step;
mod url;

pub use cell::Cell;
pub use cluster::{Build, Connect, Mailbox, Node, NodeLimits, Overflow, Process, StartMode, Tcp, Trust};
pub use command_fault::{CommandFault, PROGRAM_SEEDS};
pub use environment::{Environment, VariableFile};
pub(crate) use expect::CONDITION_KEYS;
pub use expect::{
    ANSWERED_DEFAULT, BuiltInModel, Expectation, IsolationLevel, NO_PANIC, PrintedModel, Rule, Snapshot, View,
};
pub use fault::{
    Effect, Fault, FaultFamily, FaultKind, NetworkShape, NodeFault, PacketKind, PartitionShape, Path, Sides,
    Target, WriteAim,
};
pub use image::{Image, Mount, Volume, is_place};
pub use load::{
    AMOUNT_DEFAULT, Amount, Arrivals, Gate, GateRule, Goal, INSTRUCTIONS, INTERVAL_MIN, INTERVALS_MAX, Level,
    Load, LoadModel, PAYLOAD_BYTES_DEFAULT, Round, SCHEDULED_REQUESTS_MAX, SYSCALLS,
};
pub use measured::NodeFigure;
pub use nemesis::{Distribution, Nemesis, Strikes};
pub use program::{
    CommandLine, JEPSEN, NodeFact, NodeList, PROGRAM_BEHAVIOUR, Piece, Probe, ProbeKind, Program,
    READY_WITHIN_DEFAULT, Readiness, Restart, RestartPolicy, RunCommand, STOP_WITHIN_DEFAULT, StopSignal,
    Template,
};
#[doc(inline)]
pub use regatta_types::{DiskFault, FileSystem, WriteMoment};
pub use requests::{HttpRequests, Keys, RequestClient, Requests, Users};
pub use scenario::{
    Capability, Constants, DISK_LATENCY_DEFAULT, HEAVY_TAG, LONG_TAG, Point, ProcessOrder, Scenario,
    TIMEOUT_DEFAULT, TaskOrder, TcpChunks, Tolerance, World,
};
pub use sequence::{HttpRequest, RequestCount, RequestPiece, Sequence, ValueSource};
pub use step::{
    Action, Actor, Address, AttachList, AttachQuery, CallResult, ConfirmResult, Dial, DialResult, Heal,
    PAYLOAD_BYTES_MIN, STEP_WITHIN_DEFAULT, ScopedName, SendWay, Spawn, SpawnResult, Step,
};
pub use url::{Url, UrlError};
