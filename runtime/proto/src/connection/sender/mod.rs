//! The sending half of a connection. No sender waits for the backlog of another.
//!
//! Control messages are written to QUIC at once, and so are signals while the path keeps up with them. Otherwise the
//! frames are sorted into one queue per [`Flow`], and stay there until QUIC can send them. So neither a lane nor QUIC
//! ever holds a backlog.
//!
//! Each connection, and each direction of it, is independent of the others. A flood that fills its lane's flow control
//! window (1 MiB by default) delays the other senders on that lane by up to one round trip.
//!
//! A large body leaves a stub in its sender's lane and is sent on a separate stream. The peer holds that sender's later
//! signals until the body is complete. On a path that holds more than a lane's window, a backlog of smaller frames travels
//! in the same way, in *batches*, if the peer takes them.
//!
//! | File | Job |
//! |---|---|
//! | `half` | [`Sender`]: takes what processes have queued, and handles QUIC's events |
//! | `backlog` | whose signals are sent next |
//! | `flow_state`, `queue` | what one flow waits for; its signals |
//! | `outlets` | where they go: `lanes`, `bodies`, unordered streams and datagrams |
//!
//! [`Flow`]: super::flow::Flow

mod backlog;
mod bodies;
mod flow_state;
mod half;
mod lanes;
mod outlets;
mod queue;

pub(crate) use self::half::Sender;
