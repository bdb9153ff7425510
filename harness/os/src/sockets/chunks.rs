//! Where the reads and writes of one end of a TCP connection end, for `tcp_chunks = "seeded"`.
//!
//! tokio takes a short read for an empty socket and a short write for a full one, and then waits for the next event. So no call
//! is merely cut. Instead, the connection is for a moment in a state in which Linux would give that result, and the end of
//! that state is an event:
//!
//! - A write finds room for only some of its bytes, and the socket stays full.
//! - The last bytes of a segment are late, and so are all bytes behind them. That splits one message, and merges the next ones.

use regatta_types::random::Random;

pub(super) struct Chunks {
    random: Random,
    /// The chance that a write is short, and that a segment is late.
    chance: f64,
    /// When the socket takes bytes again.
    full_until_ns: Option<u64>,
    /// How many of the last bytes in the receive buffer cannot be read yet.
    late_bytes: usize,
    late_until_ns: Option<u64>,
}

impl Chunks {
    /// No write is short, and no byte is late.
    pub(super) const fn whole() -> Self {
        Self { random: Random::new(0), chance: 0.0, full_until_ns: None, late_bytes: 0, late_until_ns: None }
    }

    pub(super) fn seeded(seed: u64) -> Self {
        let mut random = Random::new(seed);
        let chance = CHANCES[random.below(CHANCES.len() as u64) as usize];
        Self { random, chance, ..Self::whole() }
    }

    pub(super) const fn is_full(&self) -> bool {
        self.full_until_ns.is_some()
    }

    pub(super) const fn late_bytes(&self) -> usize {
        self.late_bytes
    }

    /// How many bytes a write takes, if the buffer has room for `bytes` of them. A write never takes none of some.
    pub(super) fn handle_write(&mut self, now_ns: u64, bytes: usize) -> usize {
        if bytes < 2 || !self.random.happens(self.chance) {
            return bytes;
        }
        self.full_until_ns = Some(now_ns + 1 + self.random.below(FULL_NS_MAX));
        self.cut(bytes)
    }

    /// So many bytes were added to the receive buffer.
    pub(super) fn handle_arrival(&mut self, now_ns: u64, bytes: usize) {
        if self.late_until_ns.is_some() {
            self.late_bytes += bytes;
            if self.late_bytes >= LATE_BYTES_MAX {
                self.release();
            }
        } else if bytes > 0 && self.random.happens(self.chance) {
            // If the whole segment is late, the next read has whole messages, but several.
            let is_split = bytes > 1 && self.random.happens(0.5);
            self.late_bytes = if is_split { self.cut(bytes) } else { bytes };
            self.late_until_ns = Some(now_ns + 1 + self.random.below(LATE_NS_MAX));
        }
    }

    /// Lets the program read all bytes that have arrived.
    pub(super) const fn release(&mut self) {
        self.late_bytes = 0;
        self.late_until_ns = None;
    }

    /// When [`handle_timeout`](Self::handle_timeout) has something to do.
    pub(super) fn poll_timeout(&self) -> Option<u64> {
        earliest(self.full_until_ns, self.late_until_ns)
    }

    pub(super) fn handle_timeout(&mut self, now_ns: u64) {
        self.full_until_ns.take_if(|until_ns| *until_ns <= now_ns);
        if self.late_until_ns.is_some_and(|until_ns| until_ns <= now_ns) {
            self.release();
        }
    }

    /// A number from 1 to `bytes - 1`. Half of them are near an end, where protocols have their lengths and delimiters.
    fn cut(&mut self, bytes: usize) -> usize {
        let places = bytes as u64 - 1;
        let near_end = self.random.below(places.min(END_BYTES));
        let place = match self.random.below(4) {
            0 => 1 + near_end,
            1 => places - near_end,
            _ => 1 + self.random.below(places),
        };
        place as usize
    }
}

/// The earlier of two timers, each of which may be unset.
pub(super) fn earliest(one_ns: Option<u64>, other_ns: Option<u64>) -> Option<u64> {
    match (one_ns, other_ns) {
        (Some(one_ns), Some(other_ns)) => Some(one_ns.min(other_ns)),
        _ => one_ns.or(other_ns),
    }
}

/// Each end of a connection draws one. Some bugs need many cuts, and others need a connection that gets far without one.
const CHANCES: [f64; 3] = [0.02, 0.1, 0.5];
/// Less than the latency of the network, so that short writes slow no transfer down much.
const FULL_NS_MAX: u64 = 20_000;
/// Long enough to merge messages that are a tick of tokio's timers apart, and far below any timeout.
const LATE_NS_MAX: u64 = 2_000_000;
/// As much as Linux merges into one packet. Late bytes count against the window, so more would stop the sender.
const LATE_BYTES_MAX: usize = 64 << 10;
/// The size of the largest integer that commonly frames a message.
const END_BYTES: u64 = 8;
