//! The unit of fairness on a connection.

use crate::limits::SMALL_QUEUE_BYTES;

/// What a small flow may have queued. Besides its bodies, that is the header of a frame with the longest name, and a few more.
pub(super) const SMALL_FLOW_BYTES_MAX: usize = SMALL_QUEUE_BYTES + 512;

/// The signals of one sender that wait in one queue. A flow waits for its own backlog, and for no other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Flow {
    /// The signals of the process with this serial that keep their order. Serial 0 is the code outside of processes.
    Ordered(u64),
    /// Its unordered messages.
    Unordered(u64),
    /// Its datagrams.
    Datagrams(u64),
    /// The node's acknowledgements of messages.
    Acks,
}
