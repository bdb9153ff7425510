//! The backends that run the nodes of each world, and the agent that carries out the commands of the harness on a node.
//!
//! The module `world` of `regatta-harness` describes the worlds, and how to add one.

mod agent;
mod backend;
pub mod busy;
mod clock;
mod command;
mod context;
mod error;
mod inproc;
#[cfg(target_os = "linux")]
mod namespace;
mod process;
mod pulse;
mod running;
mod shared_paths;
mod sim;
mod tasks;
mod udp;
mod usage;
mod view;
mod view_parts;

pub use backend::{
    Alarm, Backend, Boxed, Capture, ContainerChange, Hook, LastWords, NodeHandle, NodeLaunch, RunUsage,
};
pub use busy::Busy;
pub use command::{NodeCommand, SendCommand};
pub use context::{RunContext, RunSettings};
pub use error::{Cause, NodeError, StartError};
pub use inproc::InprocBackend;
#[cfg(target_os = "linux")]
pub use namespace::{NamespaceLauncher, build_confined};
pub use process::{
    ASK_VERSION, Clocks, Enclosure, Files, IN_CONTAINER, Launched, Launcher, LocalLauncher, NODE_VARIABLE,
    ProcessBackend, Programs, TEMPORARY, ToContainer, VERSION, Version, run_node_if_asked,
};
pub use pulse::Pulse;
pub use running::Running;
pub use shared_paths::unseen_path;
pub use sim::{Prepared, SetUps, Sim, SimBackend, SimClock, SimPrograms};
pub use tasks::Task;
pub use udp::CAPTURE_BYTES;
pub(crate) use view::ProcessView;
pub use view::{LongCall, NodeView};
pub use view_parts::{ViewParts, conditions};

pub use crate::program::{CommandFiles, CommandOf, FaultAttempt, NoAnswer, Restarting, STATE_DENIED, Typed};
