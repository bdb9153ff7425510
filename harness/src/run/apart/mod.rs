//! Simulates a run in a new start of this program, so that it depends on no run before it.
//!
//! Tokio seeds `select!` from a counter of the whole process, and crates keep seeds in statics or take them from addresses.
//! The two processes share their standard streams, and speak over a socket: one line asks, and the result follows.
//!
//! | File | Its one job |
//! |---|---|
//! | `parent` | starts the process, and waits for it |
//! | `child` | is that process |
//! | `ending` | rescues what the run has recorded if the service ends that process |
//! | `messages` | what they say |

mod child;
mod ending;
mod messages;
mod parent;

pub(super) use child::{folder_for_disks, prepare_thread, simulate_if_asked};
pub(super) use ending::{ends_during_panic, if_program_ends};
pub(super) use parent::{is_possible, simulate};

/// The exit code of a child whose service has ended it after an error that stood for a crash. No common program uses it.
const ENDED_AFTER_CRASH: i32 = 113;
/// Has the descriptor of the socket in the child.
const SOCKET_VARIABLE: &str = "REGATTA_SIMULATION";
