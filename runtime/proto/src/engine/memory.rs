//! Limits on the memory that peers make this node hold, and on how long.

use std::collections::BTreeMap;
use std::time::Instant;

use quinn_proto::VarInt;

use super::connection::{PeerConnection, Phase};
use super::state::Engine;
use crate::connection::close::{CloseCode, CloseReason};
use crate::connection::receiver::Stream;
use crate::host::Host;

/// Memory for a link or monitor, in the engine and in the process.
const WATCH_BYTES: usize = 100;
/// Memory for a name or membership. Those of clients count, because one certificate makes many clients.
const CLAIM_BYTES: usize = 1_024;

impl Engine {
    /// Counts what a live connection holds now.
    ///
    /// # Errors
    /// The peer does not read the answers that it causes, or does not finish its large bodies.
    pub(super) fn count_held(&mut self, connection: &mut PeerConnection) -> Result<(), CloseReason> {
        if connection.receiver.held_bytes() > 0 && connection.streams_idle > self.limits.reassembly_timeout {
            self.reset_bodies(connection)?;
        }
        let (limits, sender) = (&self.limits, &connection.sender);
        let held = connection.receiver.held_bytes()
            + connection.width.held_bytes()
            + connection.watches.len() * WATCH_BYTES
            + connection.client_claims * CLAIM_BYTES
            + sender.control_waiting_bytes()
            + sender.budget.shared_bytes().saturating_sub(limits.queue_bytes_high);
        self.held_bytes = self.held_bytes + held - std::mem::replace(&mut connection.held_bytes, held);

        let (answers, max) = (sender.budget.answer_bytes(), limits.answer_bytes_max());
        if answers > max {
            let detail = format!("{answers} bytes of unread answers exceed the limit of {max}");
            return Err(CloseReason::new(CloseCode::Limit, detail));
        }
        Ok(())
    }

    /// Resets the streams of unfinished large bodies, because their time is up.
    ///
    /// # Errors
    /// The peer has begun a message that cannot be completed. Only the end of a connection may lose messages.
    #[cold]
    fn reset_bodies(&mut self, connection: &mut PeerConnection) -> Result<(), CloseReason> {
        let mut ids: Vec<_> = connection.streams.keys().copied().collect();
        ids.sort_unstable();
        for stream in ids {
            let Stream::Bulk { id, len, .. } = connection.streams[&stream] else { continue };
            connection.streams.remove(&stream);
            connection.receiver.abandon(id, len);
            // Fails only on a stream that has ended.
            let _ = connection.quic.recv_stream(stream).stop(VarInt::from_u32(CloseCode::Limit as u32));
            self.stats.streams_reset += 1;
        }
        if connection.receiver.held_bytes() > 0 {
            let max = self.limits.reassembly_timeout;
            let detail =
                format!("a body made no progress for {:?}; the limit is {max:?}", connection.streams_idle);
            return Err(CloseReason::new(CloseCode::Limit, detail));
        }
        Ok(())
    }

    /// Closes the largest connection of the certificate that holds the most, because all together hold too much.
    #[cold]
    pub(super) fn close_largest(&mut self, now: Instant, host: &mut impl Host) {
        let live = self.connections.iter().flatten().filter(|connection| connection.phase == Phase::Live);
        // Wide windows may stand empty, and must not get an idle peer closed in place of one that fills the memory.
        let used =
            |connection: &PeerConnection| connection.held_bytes.saturating_sub(connection.width.held_bytes());
        let mut sums = BTreeMap::new();
        for connection in live.clone() {
            *sums.entry(&connection.access.principal).or_insert(0) += used(connection);
        }
        let largest = live.max_by_key(|connection| (sums[&connection.access.principal], used(connection)));
        let Some(largest) = largest else { return };
        let (all, max, own) = (self.held_bytes, self.limits.held_bytes_max, largest.held_bytes);
        let detail =
            format!("{all} bytes held for all peers exceed the limit of {max}; this one holds {own}");
        let refusal = CloseReason::new(CloseCode::Limit, detail);
        self.end(now, largest.id.index, (&refusal).into(), Some(&refusal), host);
    }
}
