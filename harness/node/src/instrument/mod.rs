//! The harness's side of `always!`, `sometimes!` and `fault_point!`.
//!
//! Each thread of a node has an observer, which writes into the `Instruments` of its run. In the world `process`, each
//! node has its own, and reports what they have `Observed` with the rest of its state.

mod arguments;
mod declared;
mod hook;
mod hosting;
mod observed;
mod observer;
mod panics;
mod printed;
mod sockets;

pub use arguments::{Misread, Wanted};
pub use declared::{Situation, declared_situations, library_situations};
pub use hosting::Hosting;
pub(crate) use observed::Observed;
pub(crate) use observer::{Instruments, ThreadObserver};
pub(crate) use panics::{adopt_process, end_on_node, take_place};
pub use panics::{are_panics_quiet, last_panic, quieten_panics};
pub(crate) use sockets::for_the_harness;
