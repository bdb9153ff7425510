//! The means of the real kernel by which programs are traced. Nothing here knows the models of a simulation.
//!
//! | File | Its one job |
//! |---|---|
//! | `raw` | the tracer's own system calls |
//! | `ptrace` | stops, inspects and resumes a thread |
//! | `memory` | reads and writes the memory of a program, and checks its pointers |
//! | `status` | what `/proc` says about a thread |
//! | `frames` | the functions that a thread is in |
//! | `signal_set` | signals, as Linux stores them |
//! | `puppet` | a process whose calls the tracer dictates |
//! | `launcher` | the process from which all machines descend |
//! | `filter` | which calls stop a thread |
//! | `page` | the memory that all programs share with the tracer, with their clock |
//! | `image` | prepares a program before its first instruction |
//! | `watch` | interrupts a long wait for a thread |
//! | `pinning` | keeps a run on one core |
//! | `own_trap` | lets the tracer trap `cpuid` and `rdtsc` too, which makes stops cheaper |

mod filter;
mod frames;
mod image;
mod launcher;
mod memory;
mod own_trap;
mod page;
mod pinning;
mod ptrace;
mod puppet;
mod raw;
mod signal_set;
mod status;
mod watch;

pub(crate) use self::filter::{Filter, Only};
pub(crate) use self::frames::frames_of;
pub(crate) use self::image::{ARCH_SET_CPUID, prepare_image};
pub(crate) use self::launcher::{Launcher, try_tracing};
pub(crate) use self::memory::{Buffer, Memory, Plain, bytes_of};
pub(crate) use self::own_trap::{CPUID, OwnTrap, RDTSC, RDTSCP};
pub(crate) use self::page::{CLOCKS, PAGE_BYTES, SYSCALL_ADDRESS, SharedPage};
pub(crate) use self::pinning::Pinned;
pub(crate) use self::ptrace::{BREAKPOINTS, NO_CALL, Registers, SYSCALL, Stop, Tracee, with_arguments};
pub(crate) use self::puppet::{Argument, Puppet};
pub(crate) use self::raw::{encode_result, own_processor_time, raw_call};
pub(crate) use self::signal_set::{SignalInfo, SignalSet};
pub(crate) use self::status::Status;
pub(crate) use self::watch::Watch;
