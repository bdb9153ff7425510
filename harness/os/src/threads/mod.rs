//! Lets the threads of simulated nodes take turns, in virtual time and in an order that follows from the seed.
//!
//! This is safe code that knows neither scenarios nor the C library. `linked` turns each blocking call into a `Wait`, and the
//! simulation [runs](Threads::run) the threads whenever one is ready.
//!
//! | File | Its one job |
//! |---|---|
//! | `wait` | what a thread can wait for |
//! | `scheduler` | decides which thread is next; it does no I/O |
//! | `preemption` | draws where a thread loses its turn, and how long it starves |
//! | `turns` | passes the turn between real threads, and to the tracer of programs |
//! | `listing` | says where the threads wait |
//! | `awaited` | names the peer or the holder for which a thread waits |
//! | `limits` | a call that is not modelled |
//! | `frames` | picks the frames of a backtrace that a listing shows |
//!
//! # The design
//!
//! On a node with `threads = true`, the service and all threads that it starts are real OS threads, of which one runs at a
//! time. Real threads keep thread-local values, unwinding and debuggers working on every processor.
//!
//! ```text
//!  the simulation's thread                      a thread of a node
//!    │ a task of the executor: run the threads    ▲ its turn: `futex`, `epoll_wait`, `recv` … returns
//!    ▼                                            │
//!  Scheduler: which thread is next? ────────────► │ runs until it waits, or is preempted
//!    ▲                                            ▼
//!    └──────── no thread is ready ─────────────── Scheduler: which thread is next?
//! ```
//!
//! - The `Scheduler` is a state machine without I/O. It knows which threads are ready, and for which *keys* and deadlines
//!   the others wait. A key is the address of a futex or a lock, a socket, or another thread.
//! - `Threads` passes the turn. Each thread sleeps on a condition variable of its own, and wakes its successor directly.
//! - The redefined functions turn each blocking call into a wait for a key. They retry the call when the thread's turn
//!   comes.
//!
//! The service has a thread and a tokio runtime of its own there, so the simulation's thread never runs its code. That
//! thread still runs the node's processes and clients, which may share a lock with a thread. If it has to wait, it runs the
//! threads until it is woken. Virtual time cannot pass meanwhile, so it ends their sleeps early and moves their node's
//! clocks ahead.
//!
//! The design rests on these rules:
//!
//! - **Virtual time passes only while no thread is ready.** A thread that never waits is delayed for a tick after a fixed
//!   amount of work, so that a loop which polls cannot stop the clock.
//! - **A pause or a crash stops a thread only in a wait.** A preempted thread may hold a lock of the harness, the allocator
//!   or the standard output. So all ready threads first run on until they wait, which takes no virtual time. The harness
//!   holds none of its locks across a wait, and a rename or a removal is no wait, because SQLite holds a global lock there.
//! - **A crashed thread sleeps for ever.** Unwinding it would run its destructors, and C code cannot be unwound. Its
//!   descriptors keep their numbers, because other code may still own them.
//! - **Nothing runs beside the thread that has the turn.** A new thread waits before its first allocation. An ending thread
//!   keeps the turn through the destructors of its thread-local values, and its successor waits until the kernel has
//!   removed it. Otherwise the addresses of later stacks and allocations would depend on a race.
//! - **A wake-up from any thread reaches a simulated wait**, and a simulated wake-up also reaches the kernel. So a lock
//!   that is shared with a thread outside of the simulation works, although the run may not repeat.
//! - **Real time decides nothing.** It only serves to notice a thread that waits for a spin lock, whose loop is the same in
//!   each round.
//! - **The signal handler for spin locks never allocates.** Allocators spin too, so the signal may arrive inside one. The
//!   handler only marks its thread and sleeps, and the simulation's thread passes the turn on for it. A report lists such a
//!   thread without its functions.
//! - **A call that is not modelled is a limit of the harness, and not a hang of the service.** If a run stands still, the
//!   harness reads the thread's system call from `/proc`. It asks for the thread's stack with a signal, whose handler
//!   allocates only while the thread is in that call.
//! - **A choice never depends on an address.** parking_lot hands a lock over fairly at times that depend on the lock's
//!   address, so the harness turns that off. Preemption chooses among the places in the code, and does not count them.
//!
//! Nodes without `threads = true` run their blocking tasks by a separate mechanism. That mechanism also works on macOS.

#![forbid(unsafe_code)]

mod awaited;
mod frames;
mod limits;
mod listing;
mod preemption;
mod scheduler;
#[cfg(test)]
mod tests;
mod turns;
mod wait;

pub use awaited::{Awaited, AwaitedCalls, AwaitedSockets};
pub(crate) use awaited::{AwaitedCall, Peer};
#[cfg(all(shared_glibc, not(regatta_portable)))]
pub(crate) use limits::Stack;
pub use limits::{Holder, Limit};
pub use listing::Listing;
pub use preemption::Preemption;
pub(crate) use preemption::Slice;
pub use scheduler::GroupId;
pub(crate) use scheduler::{Interruption, Scope, ThreadId, Turn};
#[cfg(traces_programs)]
pub(crate) use turns::TakesTurns;
pub(crate) use turns::is_scheduling;
pub use turns::{STATIC_REMEDY, Threads};
pub(crate) use wait::{Key, Reason, Wait, Wakeup};
