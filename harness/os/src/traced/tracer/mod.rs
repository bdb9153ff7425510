//! The turns of traced threads, and the lives of their processes and machines.
//!
//! Whenever the code of the tracer runs, every thread of every program is stopped. The only exception is a process that has just
//! got `SIGKILL`, and it stops again before it closes a descriptor.
//!
//! | File | Its one job |
//! |---|---|
//! | `kernel` | the tables of machines, processes and threads |
//! | `table` | the map that holds processes or threads |
//! | `machines` | starts and ends a machine |
//! | `commands` | starts a command, and reports its output and its end |
//! | `lives` | adds and removes processes and threads |
//! | `holders` | finds the holder of a lock, for a report |
//! | `turns` | runs a thread from call to call |
//! | `rules` | which handler gets which call |
//! | `call` | what a handler can do, and what it answers |
//! | `delivery` | which thread takes a signal, and when |
//! | `traps` | answers `rdtsc` and `cpuid` |
//! | `patience` | gives up a thread that does not stop |
//! | `spins` | notices a thread that waits without a call |
//! | `trace` | the list of calls, and its digest |
//! | `report` | what other threads may read about a run |

mod call;
mod commands;
mod delivery;
mod holders;
mod kernel;
mod lives;
mod machines;
mod patience;
mod report;
mod rules;
mod spins;
mod table;
mod trace;
mod traps;
mod turns;

pub(crate) use self::call::{Blocked, Call, Next, Outcome, SLACK_NS};
pub(crate) use self::kernel::{Kernel, Place, ProcessId, Refusal};
pub(crate) use self::report::Report;
pub(crate) use self::rules::{Rule, Shown, rules};
use super::Parts;
pub(crate) use super::host::Only;

/// All state of the programs of a run.
pub(super) struct Tracer {
    pub(super) kernel: Kernel,
    pub(super) parts: Parts,
}
