//! Scheduling: which process runs when, and on which thread.
//!
//! Processes are not tasks of the executor. A runtime starts one **scheduler** for each worker of the executor, and each
//! scheduler polls processes from a run queue, as on the BEAM. So spawning, waking and ending a process cost an allocation
//! and a few writes to cache lines of the own core. Processes that exchange messages stay on one core as long as the other
//! cores have work.
//!
//! | File | Its job |
//! |---|---|
//! | `task` | the scheduler's task: takes processes and polls them, one time slice after the other |
//! | `queue` | a run queue, with its run-next slot |
//! | `local` | the run queue that the current thread has |
//! | `inject` | the queue for processes that other threads wake |
//! | `pool` | all queues of a runtime; stealing and waking schedulers |
//! | `sleepers` | which schedulers sleep, and which one is woken |
//! | `cell_cache` | the cells that a thread has used lately |
//! | `inline` | running woken processes from within another task |
//! | `watchdog` | a thread that moves processes away from a blocked worker |
//!
//! # The way of a process
//! ```text
//!  woken: its task leaves the cell ──► on a thread that runs processes: into the thread's run queue
//!                                  └─► on another thread: into the injection queue, and a scheduler is woken
//!  time slice: taken from the own queue, the injection queue, or stolen ──► polled ──► parked in the cell,
//!                                                                               queued again, or ended
//! ```
//! - **No process is forgotten.** Its task is a value that moves from the cell to a queue to a scheduler and back. Before a
//!   scheduler sleeps, it announces that and checks all queues once more. A thread that injects a process does so before it
//!   looks for sleeping schedulers.
//! - **A thread keeps its run queue.** A scheduler takes the queue that its thread used last. So the executor can move a
//!   scheduler to another thread without moving the processes to another core.
//! - **Work is shared late.** Waking another core costs more than a dozen short polls. While polls are short, a scheduler
//!   wakes another one only if its time slice was not enough for its queue; if polls are long, right away.
//! - **A blocked worker delays only its own process.** After a few milliseconds the watchdog moves the others elsewhere.
//! - **A time slice ends** after a number of polls, after some time, or when tokio's budget is used up, so that the
//!   executor's other tasks and its I/O have their turn.

pub(crate) mod cell_cache;
mod inject;
mod inline;
pub(crate) mod local;
mod pool;
mod queue;
mod sleepers;
mod task;
mod watchdog;

pub(crate) use inline::InlineScheduler;
pub(crate) use local::WakeReason;
pub(crate) use pool::{ExecutorTask, ProcessChooser, Schedulers};
#[cfg(test)]
#[cfg(feature = "model")]
pub(crate) use sleepers::Sleepers;
