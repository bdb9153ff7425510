//! Runs unmodified programs in a simulation, as real processes whose system calls the simulation's thread answers.
//!
//! This needs Linux on x86-64. Elsewhere, [`support`] says so.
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
//!
//! # The design
//!
//! A `command` program runs unmodified, as real processes under ptrace. A seccomp filter stops a thread at each system call
//! that could block, or that reads a clock, random numbers or the network. The simulation's thread is the *tracer*, and
//! answers the call from the models that also serve linked services.
//!
//! A preloaded library would miss static programs such as Go's. Seccomp's user notification gives no registers, no signals
//! and no stop at `exec`, so it could only work beside ptrace. There it saves a fifth of the time of a program that does
//! nothing but exchange messages, and nothing for the servers of the examples. A hypervisor would need KVM.
//!
//! Each start of a node is a *machine*: new namespaces for users, processes, mounts, the network, IPC and the host name.
//! Its `eth0` leads nowhere, so no packet can leave. The kernel keeps memory, files, descriptor numbers, pipes, Unix
//! sockets, `fork` and the delivery of signals. The tracer keeps time, futexes, timers, readiness and IP sockets.
//!
//! The harness forks only once, into a *launcher*, from which each machine's `init` and its commands descend. Until a
//! command executes its program, these processes have no code of their own, and the tracer dictates their calls. So the
//! set-up of a machine is ordinary Rust with ordinary errors, and a program inherits no descriptor, signal disposition or
//! filter from the harness. Linux kills all of them when the tracer ends, however it ends.
//!
//! The design rests on these rules:
//!
//! - **One thread runs, and it never blocks in the kernel.** A traced thread is a member of the same `Scheduler` as a
//!   linked thread. A call that would block stays at its stop and becomes a wait. After a wake-up it is decided anew. A
//!   traced thread shares no lock with the harness, so a crash or a pause leaves it at the call where it is.
//! - **Nothing happens beside the thread that has the turn.** A new thread is stopped before its first instruction, a dying
//!   process is reaped before anything else runs, and a signal is sent only while its target is stopped.
//! - **The filter lists what may pass.** A call that is neither listed nor modelled ends the run as a limit of the harness.
//!   So do an endless spin and a `SIGKILL` from outside. Calls that real kernels often lack fail with `ENOSYS`. For
//!   io_uring and seccomp, the run then has a note. If the program fails within 100 ms, and has not turned to `epoll`, that
//!   is a limit too. No program runs after a limit, which is never a finding and never a pass.
//! - **An answer is one that Linux could give.** A wrong answer replays as well as a right one, so a probe compares the
//!   answers of both front ends with Linux's. A bad pointer gives `EFAULT`, and no length from a program sizes a buffer
//!   unchecked.
//! - **Nothing that differs between runs reaches a program or a choice.** Addresses, process ids, inode numbers, the order
//!   of a folder and the paths of the data folder and the project are the same in each run. `rdtsc` and `cpuid` trap, and
//!   the vDSO reads a clock that the tracer sets. Tables are never ordered by the host's ids. Not every processor can trap
//!   `cpuid`, and none can trap `rdrand`, so a program that comes to use `rdrand` does not repeat.
//! - **Computing takes no virtual time.** Only a reading of the clock moves it, by 20 ns. A thread that polls is delayed,
//!   as a linked thread is. Real time only serves to notice a thread that spins without a call. The tracer steps that
//!   thread, and parks it in a state that does not depend on that time. `tracer/spins` says for which loops that is
//!   possible. Any other spin is a limit of the harness.
//! - **Every call that stops enters the trace.** The run's digest covers the trace, so `--twice` names the first call at
//!   which two runs part.
//!
//! Above the tracer, `regatta-node` has one life cycle for programs. It starts, signals and reads a child through one
//! interface, which `namespace` and `sim` implement. A `setup` whose result is reused runs in a simulation and an OS
//! process of its own, so that a run cannot tell whether the cache was empty.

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
