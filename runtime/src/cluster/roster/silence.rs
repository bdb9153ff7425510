//! Which members have not renewed their rows for too long.
//!
//! Two times must have passed since a stamp was first read. The node's clock must show the member's lease, which makes the removal
//! safe. And the node must have reached the database for that long, so that an outage for all removes no member.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use regatta_proto::engine::Engine;
use regatta_proto::limits::NEVER;

use super::rows::{MemberId, Snapshot};

pub(super) struct Silence {
    /// That of this node.
    lease: Duration,
    seen: BTreeMap<MemberId, Seen>,
    /// For how long the node has reached the database in all, and when it last did.
    reached_for: Duration,
    reached_at: Option<Instant>,
}

/// When the current stamp of a member was first read.
struct Seen {
    stamp: u64,
    at: Instant,
    reached_for: Duration,
    /// How long the stamp may stand still.
    limit: Duration,
}

impl Silence {
    pub(super) const fn new(lease: Duration) -> Self {
        Self { lease, seen: BTreeMap::new(), reached_for: Duration::ZERO, reached_at: None }
    }

    /// A read has returned at `now`.
    pub(super) fn read(&mut self, now: Instant, snapshot: &Snapshot) {
        self.seen.retain(|id, seen| snapshot.stamps.get(id) == Some(&seen.stamp));

        for (id, member) in &snapshot.members {
            // A damaged row tells no lease.
            let lease =
                if member.lease_ms == 0 { self.lease } else { Duration::from_millis(member.lease_ms) };
            self.seen.entry(*id).or_insert(Seen {
                stamp: snapshot.stamps[id],
                at: now,
                reached_for: self.reached_for,
                limit: Engine::lease_with_margin(lease.min(NEVER)),
            });
        }
    }

    /// The node has renewed its own row, so others could have renewed theirs.
    pub(super) fn reached(&mut self, now: Instant) {
        if let Some(before) = self.reached_at.replace(now) {
            self.reached_for += (now - before).min(self.lease / 2);
        }
    }

    /// Whether a member has renewed its row within the last half of its lease, as one that runs does.
    pub(super) fn is_fresh(&self, now: Instant, id: MemberId) -> bool {
        self.seen.get(&id).is_some_and(|seen| now - seen.at < seen.limit / 2)
    }

    /// The members that may be removed, each with the stamp that has stood still. `grace` is the time that one gets beyond its lease.
    pub(super) fn overdue(&self, now: Instant, grace: impl Fn(MemberId) -> Duration) -> Vec<(MemberId, u64)> {
        let is_overdue = |(id, seen): &(&MemberId, &Seen)| {
            let limit = seen.limit + grace(**id);
            now - seen.at >= limit && self.reached_for - seen.reached_for >= limit
        };
        self.seen.iter().filter(is_overdue).map(|(id, seen)| (*id, seen.stamp)).collect()
    }
}

/// The further time of a member that evidently runs. It may need 5 s to give up a dead connection to the database, as all
/// members do after a fail-over, and then has to make a new one.
pub(super) const REDIAL: Duration = Duration::from_secs(6);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::roster::rows::Member;

    const LEASE: Duration = Duration::from_millis(3_200);
    const ROUND: Duration = Duration::from_millis(800);

    /// An observer of one member, whose lease is `lease`.
    struct Observer {
        silence: Silence,
        snapshot: Snapshot,
        now: Instant,
        is_connected: bool,
    }

    impl Observer {
        fn of(lease: Duration) -> Self {
            let mut snapshot = Snapshot::default();
            snapshot.members.insert(1, Member { lease_ms: lease.as_millis() as u64, ..Member::default() });
            snapshot.stamps.insert(1, 10);

            let mut observer =
                Self { silence: Silence::new(LEASE), snapshot, now: Instant::now(), is_connected: false };
            observer.round(Duration::ZERO);
            observer
        }

        /// Makes a round after a pause. Returns whether the member may be removed.
        fn round(&mut self, pause: Duration) -> bool {
            self.now += pause;
            self.silence.read(self.now, &self.snapshot);
            self.silence.reached(self.now);
            !self
                .silence
                .overdue(self.now, |_| if self.is_connected { REDIAL } else { Duration::ZERO })
                .is_empty()
        }

        fn rounds_until_overdue(&mut self) -> usize {
            (1..100).find(|_| self.round(ROUND)).expect("the member is removed in the end")
        }
    }

    #[test]
    fn a_member_is_overdue_after_more_than_its_own_lease() {
        assert_eq!(Observer::of(LEASE).rounds_until_overdue(), 5);
        assert_eq!(Observer::of(4 * LEASE).rounds_until_overdue(), 17);
    }

    #[test]
    fn a_new_stamp_starts_the_count_again() {
        let mut observer = Observer::of(LEASE);
        for stamp in 11..30 {
            observer.snapshot.stamps.insert(1, stamp);
            assert!(!observer.round(LEASE));
        }
    }

    #[test]
    fn a_stall_of_the_observer_counts_as_half_a_lease() {
        let mut observer = Observer::of(LEASE);
        assert!(!observer.round(100 * LEASE));
        assert_eq!(observer.rounds_until_overdue(), 3);
    }

    #[test]
    fn a_connected_member_has_time_to_dial_the_database_again() {
        let mut observer = Observer { is_connected: true, ..Observer::of(LEASE) };
        assert_eq!(observer.rounds_until_overdue(), 12);
    }

    #[test]
    fn the_time_before_a_stamp_was_first_read_does_not_count() {
        let mut observer = Observer::of(LEASE);
        observer.snapshot.stamps.insert(1, 11);
        observer.round(2 * ROUND);
        assert_eq!(observer.rounds_until_overdue(), 5);
    }
}
