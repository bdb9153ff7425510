//! What a simulation says about its machines and commands. These types exist on every platform.

use std::ffi::OsString;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use super::Layout;
use crate::NodeIndex;
use crate::threads::GroupId;

/// How the programs of a run are traced.
#[derive(Default)]
pub struct Settings {
    /// Whether the trace keeps its last 2,000,000 lines, instead of 10,000.
    pub keeps_whole_trace: bool,
    /// Whether `cpuid` stays untrapped, as on a processor that cannot trap it.
    pub leaves_cpuid: bool,
    /// Whether the tracer may rely on a handler of `SIGSEGV` in this process, which makes it faster. A linked service could block
    /// that signal, or replace the handler.
    pub may_handle_faults: bool,
    /// Whether no code of the user runs on the tracer's thread. The tracer then also traps `rdtsc`, which a program that such code
    /// started would inherit, and die of.
    pub has_no_foreign_code: bool,
    /// How much processor time a thread may use between two calls. The default is 20 s.
    pub computing_max: Option<Duration>,
    /// Is called now and then while programs work.
    pub on_progress: Option<Box<dyn Fn() + Send + Sync>>,
}

/// One start of a node.
pub struct MachineSpec {
    /// Its place in the network.
    pub host: NodeIndex,
    /// The name of its node, which is also its host name.
    pub name: Arc<str>,
    /// The group that its threads join.
    pub group: GroupId,
    /// Its files.
    pub layout: Layout,
    /// Its time since 1970, less the time since the start of the run. This is asked at each turn.
    pub wall_offset_ns: Box<dyn Fn() -> u64 + Send + Sync>,
    /// Draws how long a sync takes before and after the moment at which its data is durable.
    pub sync_times: Box<dyn Fn() -> [Duration; 2] + Send + Sync>,
}

/// A program to start in a new process group: in the data folder of a machine, or in the working folder of its image.
pub struct Command {
    /// The first names the program. Without a slash, it is searched in the `PATH` of `env`.
    pub arguments: Vec<OsString>,
    /// Its variables. It inherits none.
    pub env: Vec<(OsString, OsString)>,
    /// Gets its standard output.
    pub stdout: Sink,
    /// Gets its standard error.
    pub stderr: Sink,
}

/// Gets each write to an output, and is dropped when the command and all its descendants have ended.
///
/// It runs within the tracer, so it has the real clocks and must not call [`Programs`](super::Programs).
pub type Sink = Box<dyn FnMut(&[u8]) + Send>;

/// An output of a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stream {
    /// Descriptor 1.
    Stdout,
    /// Descriptor 2.
    Stderr,
}

/// Numbers the machines of a run. A number is never used again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct MachineId(pub(super) u64);

/// Numbers the commands of a run. A number is never used again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ChildId(pub(super) u64);

/// Why this computer cannot run programs in a simulation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unsupported {
    /// What is missing or forbidden.
    pub cause: String,
    /// What to do about it, as a command.
    pub remedy: &'static str,
}

impl fmt::Display for Unsupported {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}; {}", self.cause, self.remedy)
    }
}

impl std::error::Error for Unsupported {}

/// The cores that a machine appears to have. With one, many runtimes would start no second worker.
pub const CORES: usize = 2;
/// The user and the group of all programs without an image. Several servers refuse to run as root.
pub const USER: u32 = 1000;
