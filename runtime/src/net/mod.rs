//! The network loop and the socket below it. Nothing here knows of processes.
//!
//! Most programs need only [`TcpMode`] from here. To run a node on a socket of your own, implement [`Socket`] and pass it to
//! [`ClusterNodeBuilder::start`](crate::cluster::ClusterNodeBuilder::start).
//!
//! # For contributors
//!
//! | File | Its one job |
//! |---|---|
//! | `socket`, `udp` | the [`Socket`] trait, and UDP on tokio |
//! | `tcp` | the same datagrams in TCP streams, beside UDP |
//! | `buffer` | the size of a socket's receive buffer, and what has not fitted into it |
//! | `segments` | the buffers of datagrams that arrive in bulk |
//! | `no_tokio` | a tokio runtime without I/O or time, as an error |
//! | `driven` | what the loop drives: an engine, seen from the loop |
//! | `turn` | one turn: receive, deliver, send |
//! | `driver` | the loop's task, which decides when the next turn is |
//! | `platform` | what only Linux has, such as the timer of the kernel that wakes it |
//! | `budget` | how many signals a turn delivers |
//! | `spin` | whether an idle loop looks again or sleeps |
//! | `payoff` | the same by default on several workers: whether spinning makes the traffic faster |
//! | `spinner`, `handoff` | a thread that spins in place of the task, and how the work moves between them |
//! | `task_thread` | starts that thread so that its code counts as a tokio task |
//! | `fallback` | a thread that does the turns while processes hold every worker |

mod budget;
mod buffer;
pub(crate) mod driven;
mod driver;
mod fallback;
mod handoff;
mod no_tokio;
mod payoff;
pub(crate) mod platform;
mod segments;
pub(crate) mod socket;
mod spin;
mod spinner;
mod task_thread;
mod tcp;
mod turn;
pub(crate) mod udp;

pub use buffer::ReceiveBuffer;
pub(crate) use driver::Driver;
pub(crate) use no_tokio::NoTokio;
pub use quinn_proto::EcnCodepoint;
pub use regatta_proto::route::{ParseTcpModeError, PathKind, Route, StreamCommand, StreamEvent, TcpMode};
pub use socket::{Received, Socket, Streams, Transmit};
pub use tcp::DualSocket;
#[cfg(feature = "hostile")]
#[doc(hidden)]
pub use tcp::{Deframer, Malformed};
pub use udp::UdpSocket;
