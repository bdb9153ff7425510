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
//! Control messages never wait behind signals. Flows with at most 4 KiB queued go next, and can use at least half of
//! the path. A reply is in the flow of its server, and an exit or `Down` is in the flow of the process that ended.
//!
//! Senders still delay each other in these cases:
//!
//! - A lost packet delays every sender on its lane until the packet is retransmitted.
//! - A body above 4 MiB is sent alone. It waits for all other bodies above 64 KiB, and they wait for it.
//! - A sender's first small message does not show that a flood follows. If a thousand senders begin at once, other
//!   small messages wait until those first messages are sent, which takes seconds on a slow path. So can a sender that
//!   queues several messages just as dozens of senders begin, unless it has sent beside a full queue before.
//! - While floods fill the reserve, small senders share only its last eighth.
//! - If more than 4,096 senders have something queued, the additional senders share queues.
//! - If the path's bandwidth drops sharply, the data in flight is lost, and all signals wait while it is retransmitted.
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
