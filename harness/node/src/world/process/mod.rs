//! The backend `process`: each node is an OS process that runs this same program, controlled over stdin and
//! stdout. A [`Launcher`] starts the program: `local` as a child process, and that of the world `docker` in a container.
//!
//! # Why no process is left
//! - A node's process exits when its stdin closes, which it does when the harness ends.
//! - On Linux, it asks the kernel to be killed when the thread that started it ends, so it also dies while it
//!   is stopped. That thread is the one on which the run's tokio runtime runs. Elsewhere, a stopped node dies of the SIGHUP
//!   that its orphaned process group gets.
//! - It leads a process group, so that Ctrl-C in a terminal reaches only the harness, and a kill includes the
//!   processes that it has started.

mod backend;
mod child;
mod child_container;
mod contained;
mod launcher;
mod local;
mod monotonic;
mod node;
mod protocol;

pub use backend::{ProcessBackend, Programs};
pub use contained::{Clocks, Files, IN_CONTAINER, TEMPORARY, ToContainer};
pub use launcher::{Enclosure, Launched, Launcher};
pub use local::LocalLauncher;
pub use node::run_node_if_asked;
pub use protocol::{ASK_VERSION, NODE_VARIABLE, VERSION, Version};
