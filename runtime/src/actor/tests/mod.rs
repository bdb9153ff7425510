//! Tests of the processes of one runtime, one file for each topic. They follow the chapter *Processes* of Erlang's
//! reference manual.
//!
//! All but `scheduler` run on a single thread, where processes run only while the test awaits something. So
//! everything between two awaits happens at the same time.

mod aliases;
mod blocking;
mod context;
mod exits;
mod groups;
mod hold;
mod info;
mod inspection;
mod links;
mod mailbox;
mod monitors;
mod names;
mod panics;
mod remote;
mod scheduler;
mod shutdown;
mod spans;
mod timers;
pub(crate) mod world;
