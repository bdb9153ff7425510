//! Lets the threads of simulated nodes take turns, in virtual time and in an order that follows from the seed.
//!
//! This is safe code that knows neither scenarios nor the C library. `linked` turns each blocking call into a `Wait`, and the
//! simulation [runs](Threads::run) the threads whenever one is ready. `docs/ARCHITECTURE.md` has the rules of the design.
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
