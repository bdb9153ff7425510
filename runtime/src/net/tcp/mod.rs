//! The datagrams of QUIC in TCP streams, one stream for each connection.
//!
//! All streams share one selector of the system, and only that is registered with tokio. So a turn costs the same for any number of
//! idle streams, and the threads that stand in for the loop can poll them without tokio's workers.
//!
//! | File | Its one job |
//! |---|---|
//! | `dual` | [`DualSocket`]: UDP and TCP on one port |
//! | `table` | the streams by route; which are ready |
//! | `strangers` | the limits on streams whose peers have proven nothing |
//! | `stream` | one stream: its options, and what it has not taken yet |
//! | `framing` | the bytes on a stream |

mod dual;
mod framing;
mod strangers;
mod stream;
mod table;

pub use dual::DualSocket;
#[cfg(feature = "hostile")]
pub use framing::{Deframer, Malformed};
