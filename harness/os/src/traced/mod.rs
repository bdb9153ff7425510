//! Runs unmodified programs in a simulation, as real processes whose system calls the simulation's thread answers.
//!
//! `docs/ARCHITECTURE.md` has the rules of the design. This needs Linux on x86-64. Elsewhere, [`support`] says so.
//!
//! | File | Its one job |
//! |---|---|
//! | `api`, `layout` | what a simulation says about its machines and commands |
//! | `handle`, `unsupported` | [`Programs`], where it works and where it does not |
//! | `host` | the means of the real kernel: ptrace, seccomp, namespaces and the memory of a program |
//! | `tracer` | the turns of threads, and the lives of processes and machines |
//! | `calls` | the calls on processes, signals, futexes and time |
//! | `descriptors`, `sockets` | the calls on descriptors, readiness and the network |
//! | `files` | the calls on files, and the mounts of a machine |
//! | `parts` | tells `descriptors` and `files` what happens to processes and machines |

mod api;
#[cfg(traces_programs)]
mod calls;
#[cfg(traces_programs)]
mod descriptors;
#[cfg(traces_programs)]
mod files;
#[cfg_attr(not(traces_programs), path = "unsupported.rs")]
mod handle;
#[cfg(traces_programs)]
mod host;
mod layout;
#[cfg(traces_programs)]
mod parts;
#[cfg(traces_programs)]
mod sockets;
#[cfg(test)]
#[cfg(traces_programs)]
mod tests;
#[cfg(traces_programs)]
mod tracer;

pub use self::api::{
    CORES, ChildId, Command, MachineId, MachineSpec, Settings, Sink, Stream, USER, Unsupported,
};
pub use self::handle::{Programs, support};
pub use self::layout::{Layout, MACHINES};
#[cfg(traces_programs)]
pub(crate) use self::{
    host::{Argument, Buffer, Memory, Plain, Puppet, SignalSet, bytes_of, raw_call},
    parts::Parts,
    tracer::{Blocked, Call, Kernel, Next, Only, Outcome, ProcessId, Rule, rules},
};
pub use crate::mounts::{DATA, MEMORY_BYTES, PROJECT};
