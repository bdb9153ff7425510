//! The backend `sim`: all nodes in one thread, on a virtual network and in virtual time. The same seed gives
//! the same run.
//!
//! # What makes a run repeat
//! - Everything runs in one thread. The seed chooses the order of the tasks that are ready, so it does not
//!   matter in which order they were woken. The processes of one node are one task, its scheduler, which runs
//!   them first in, first out, or with `process_order = "seeded"` in an [order] that follows from the seed.
//! - Datagrams and the timers of the nodes' loops are events in a queue, in nanoseconds. Processes use the
//!   timers of tokio, with a resolution of a millisecond; those fire before the events of
//!   the same millisecond.
//! - Each node has a tokio runtime and [sockets](regatta_os::sockets) of its own, a [machine]. The runtime of the harness has the paused
//!   clock, and moves it to the next timer of any machine. Where the C library allows no machines, all nodes share that runtime.
//!   With `task_order = "seeded"`, the seed varies the [order of a machine's tasks](task_order).
//! - Certificates, keys and random numbers follow from the seed, so every byte of every datagram repeats.
//! - The clocks and the randomness of the operating system are [simulated](system) too, and [blocking] tasks take turns.
//! - So do all [threads] of a node with `threads = true`, and those of all [programs].
//!
//! Tokio's own choices, as in `select!`, and statics depend on what the program has done before. So a suite starts itself
//! anew for each run. A run repeats within one build: another may send other bytes, or draw in another order.

mod addresses;
mod backend;
mod blocking;
mod crypto;
mod executor;
mod machine;
mod machines;
mod network;
mod order;
mod programs;
mod queue;
mod signatures;
mod simulation;
mod socket;
mod system;
mod task_order;
mod threads;
mod timer;
mod workers;

pub use backend::SimBackend;
pub use programs::{Prepared, SetUps, SimPrograms};
pub use simulation::Sim;
pub use timer::SimClock;
