//! Processes: their mailboxes, links, monitors, exits and names within one runtime.
//!
//! [`Runtime::spawn`] starts a process from an async body. The body uses its [`Context`] to send, receive, link and monitor.
//!
//! ```
//! use regatta::{ExitReason, Runtime};
//!
//! # #[tokio::main] async fn main() {
//! let runtime = Runtime::new();
//! let watcher = runtime.spawn(|mut ctx| async move {
//!     let (worker, monitor) = ctx.spawn_monitor(|_| async { ExitReason::custom("disk full") });
//!     assert_eq!(ctx.recv().await.down(), Some((monitor, worker.pid(), ExitReason::custom("disk full"))));
//! });
//! assert_eq!(watcher.join().await, ExitReason::Normal);
//! # }
//! ```
//!
//! Messages are bytes, and [`MailboxLimits`] bounds those that wait. For typed requests, write a [server](crate::server).

// A process is a **body** and a **cell**. The body is a future, which the runtime's schedulers poll. The cell is shared
// and holds what other threads touch: the mailbox, the relations to other processes, the flags, and, while the process
// waits, its body.
//
// | Files | Their job |
// |---|---|
// | `runtime`, `builder` | the `Runtime`, and its options |
// | `spawn`, `process`, `join` | spawning a process, its handle, and waiting for its end |
// | `context` | what a body can do |
// | `cell`, `relations` | what other threads touch of a process |
// | `poll`, `scheduler` | polling bodies, and deciding which one when |
// | `executor`, `task_tracker` | where the schedulers run, and counting the runtime's own tasks |
// | `mailbox`, `receiver`, `receive_marker`, `received` | the senders' and the receiver's half of a mailbox, and its entries |
// | `send`, `error` | sending messages, and why it fails |
// | `table`, `registry`, `alias` | from a serial, a name or an alias to a cell |
// | `groups`, `group_table` | process groups |
// | `links`, `monitors`, `exit` | linking, monitoring, and what the end of a process notifies |
// | `info`, `calling`, `control` | inspecting processes; suspending them, counters, shutdown |
// | `message_kind`, `arrivals`, `trace` | what is noted of messages for operators: in a mailbox, and on their way |
// | `inspect` | what attach sees of all this |
// | `abnormal_exit` | reporting processes that end abnormally |
// | `timers` | deadlines, delayed messages, intervals |
// | `blocking` | work on threads that may block |
// | `typed_message`, `remote_request`, `pending_calls`, `abandoned` | what typed servers need of the core |
// | `call_stats`, `refusals` | counting calls; counting and logging the typed messages that are refused |
// | `remote`, `deliver`, `hold` | signals to and from other nodes, and remote spawns |
// | `wind_down` | taking no new work, and knowing when the rest is done |
// | `roots` | the tops of the supervision trees, and the order in which they stop |
// | `foreign` | catching the panics of closures, destructors and wakers of the program |
// | `current` | which process a thread polls |
// | `models` | what the model checker runs |
//
// # Architecture invariants
// - **No global state** apart from thread-locals (`current`, `hold`, `scheduler`): a program can have any number of
//   runtimes.
// - **Nothing here knows about clusters.** Other nodes are reached only through `Remote`.
// - **No foreign code runs under a cell's lock.** Wakers are called and dropped, messages dropped, and `Remote` called,
//   after the cell is unlocked. A node that delivers a signal still holds its engine's lock then.
// - **A panic of foreign code ends at most the process that it belongs to**: see `foreign`.
// - **At most two cells are locked at once**, the lower serial first. The registry, the aliases and the groups are locked
//   before any cell.
// - **A cell ends once**, in `exit::finish`. From then on it has no relations, and cannot get any.

// The page of `Runtime` lists methods in the order of their modules: the basics first, and the plumbing after the rest.
pub(crate) mod runtime;
mod send;
mod spawn;

mod abandoned;
mod abnormal_exit;
mod alias;
mod arrivals;
mod blocking;
pub(crate) mod builder;
pub(crate) mod call_stats;
pub(crate) mod calling;
pub(crate) mod cell;
pub(crate) mod context;
pub(crate) mod control;
pub(crate) mod current;
pub(crate) mod error;
pub(crate) mod executor;
pub(crate) mod exit;
pub(crate) mod foreign;
mod group_table;
pub(crate) mod groups;
pub(crate) mod hold;
pub(crate) mod info;
pub(crate) mod inspect;
mod join;
pub(crate) mod links;
pub(crate) mod mailbox;
pub(crate) mod message_kind;
#[cfg(test)]
#[cfg(feature = "model")]
mod models;
pub(crate) mod monitors;
pub(crate) mod pending_calls;
pub(crate) mod poll;
pub(crate) mod process;
pub(crate) mod propagation;
mod receive_marker;
pub(crate) mod received;
mod receiver;
pub(crate) mod refusals;
pub(crate) mod registry;
mod relations;
pub(crate) mod remote_request;
pub(crate) mod roots;
pub(crate) mod scheduler;
pub(crate) mod send_budget;
pub(crate) mod table;
pub(crate) mod task_tracker;
#[cfg(test)]
#[cfg(not(feature = "model"))]
pub(crate) mod tests;
pub(crate) mod timers;
pub(crate) mod trace;
pub(crate) mod typed_message;
pub(crate) mod wind_down;

mod deliver;
pub(crate) mod remote;

pub use abnormal_exit::AbnormalExit;
pub use blocking::{BlockingError, BlockingTask};
pub use call_stats::CallStats;
pub use calling::CallInfo;
pub(crate) use context::Context;
pub use control::{RuntimeStats, ShutdownReport};
pub use current::current;
pub(crate) use error::SendError;
pub use error::{AckError, RegisterError};
pub use executor::Spawner;
pub use groups::{GroupSendReport, JoinGroupError};
pub use info::{ProcessInfo, ProcessStatus};
pub use mailbox::{MailboxLimits, OverflowPolicy};
pub use process::IntoExitReason;
pub(crate) use process::ProcessHandle;
pub use receive_marker::ReceiveMarker;
pub(crate) use received::Received;
pub(crate) use remote::{AckFuture, DeliveryMode, HolderFuture, Remote, RequestHead};
pub(crate) use runtime::Runtime;
pub use spawn::SpawnOptions;
pub use timers::TimerRef;
