//! The key `instant_first_start`: a node with threads creates its files in no time, as a node without threads does.

/// A service that syncs without a pause must let virtual time pass in the end.
const SYNCS_MAX: u32 = 100;

/// The syncs with which the first start of a node begins.
#[derive(Debug, Default)]
pub(crate) struct FirstSyncs {
    begun_ns: Option<u64>,
    count: u32,
}

impl FirstSyncs {
    /// Threads take microseconds to hand work to each other. The cuts that wait for a file to grow begin after this time.
    pub(crate) const WITHIN_NS: u64 = 1_000_000;

    /// Counts a sync that begins now, and returns whether it is one of those.
    pub(crate) fn include(&mut self, now_ns: u64) -> bool {
        self.count = self.count.saturating_add(1);
        self.count <= SYNCS_MAX && now_ns < *self.begun_ns.get_or_insert(now_ns) + Self::WITHIN_NS
    }
}
