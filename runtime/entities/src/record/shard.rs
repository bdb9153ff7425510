//! The record of a shard itself, under the empty key.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};

use super::trailer::{self, LATER_NOTES, NO_CAUSES, SUCCESSION};
use crate::placement::bytes_hash;

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct ShardRecord {
    /// The latest stamp of a request in any deleted record. An entity without a record has forgotten those up to it.
    pub(crate) floor_us: u64,
    pub(crate) notes: ShardNotes,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct ShardNotes {
    /// `None` in a new store, and after release 0.1.3 or an earlier one has written the record.
    pub(crate) owner: Option<Owner>,
    /// The effect types that an operator has paused for the whole kind. Only shard 0 has them.
    pub(crate) paused: BTreeSet<String>,
    /// The bytes of the stored request ids of each day. After a crash, it lacks those of the last seconds.
    pub(crate) request_bytes: BTreeMap<u32, u64>,
    /// The latest erasures, the oldest first.
    erasures: VecDeque<Erasure>,
}

/// The last host that has noted its claim.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Owner {
    pub(crate) epoch: u64,
    /// Whether it has given the shard up in order.
    pub(crate) has_released: bool,
    /// The last epoch that has followed a claim by release 0.1.3 or an earlier one, which note nothing.
    pub(crate) after_unknown: u64,
    /// Part of the stored format. Only releases up to 0.1.6 read it, or write `false`.
    pub(crate) has_outbox: bool,
    /// Those that it had.
    pub(crate) projections: ProjectionVersions,
    /// How many claims of the shard had been announced, with its own. `None` if it has not announced its claim.
    #[serde(skip)]
    pub(crate) announced: Option<u64>,
    #[serde(skip)]
    pub(crate) succession: Succession,
}

/// The nodes that have owned a shard, by their incarnations. It is empty after a release that lacks it has written the record.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Succession {
    owner: Option<u64>,
    /// The latest owners that have outlived their terms or have left in order, the oldest first.
    survivors: Vec<u64>,
}

/// The version of each projection, by its name.
pub(crate) type ProjectionVersions = BTreeMap<String, u32>;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Erasure {
    /// The key itself may be what had to be erased.
    key_hash: u64,
    at_us: u64,
}

impl ShardRecord {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let owner = self.notes.owner.as_ref();
        let succession = owner.map(|owner| &owner.succession).filter(|it| **it != Succession::default());
        let bytes = trailer::append(super::encode(&self.floor_us), NO_CAUSES, &self.notes);
        let bytes =
            trailer::append_later(bytes, LATER_NOTES, owner.and_then(|owner| owner.announced.as_ref()));
        trailer::append_later(bytes, SUCCESSION, succession)
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, String> {
        let (floor_us, rest) = super::take(bytes)?;
        let (_, mut notes, mut later) = trailer::read_with_later::<(), ShardNotes>(rest);
        if let Some(owner) = &mut notes.owner {
            owner.announced = later.take(LATER_NOTES);
            owner.succession = later.take(SUCCESSION).unwrap_or_default();
        }
        Ok(Self { floor_us, notes })
    }
}

impl Succession {
    /// The succession once `node` has claimed the shard. `has_survived` is asked about the previous owner.
    pub(crate) fn followed_by(&self, node: u64, has_survived: impl FnOnce(u64) -> bool) -> Self {
        let mut survivors = self.survivors.clone();
        survivors.extend(self.owner.filter(|owner| !self.has_survivor(*owner) && has_survived(*owner)));
        // The new term may still end it.
        survivors.retain(|survivor| *survivor != node);
        survivors.drain(..survivors.len().saturating_sub(SURVIVORS_MAX));
        Self { owner: Some(node), survivors }
    }

    /// Notes that the owner leaves in order, for a next owner that will not have heard its goodbye.
    pub(crate) fn note_departure(&mut self) {
        self.survivors.extend(self.owner);
    }

    pub(crate) fn has_survivor(&self, node: u64) -> bool {
        self.survivors.contains(&node)
    }
}

impl ShardNotes {
    pub(crate) fn note_erasure(&mut self, key: &str, at_us: u64) {
        self.erasures.push_back(Erasure { key_hash: bytes_hash(key.as_bytes()), at_us });
        if self.erasures.len() > ERASURES_MAX {
            self.erasures.pop_front();
        }
    }

    /// Whether the key was erased after it had asked for something at this time.
    pub(crate) fn was_erased_since(&self, key: &str, asked_us: u64) -> bool {
        let mut later = self.erasures.iter().filter(|erasure| erasure.at_us >= asked_us);
        later.any(|erasure| erasure.key_hash == bytes_hash(key.as_bytes()))
    }

    /// Returns whether there were any.
    pub(crate) fn forget_erasures_before(&mut self, at_us: u64) -> bool {
        let count = self.erasures.len();
        self.erasures.retain(|erasure| erasure.at_us >= at_us);
        self.erasures.len() < count
    }
}

/// They only catch replies that were under way during an erasure, and each deletion of an entity writes them again.
const ERASURES_MAX: usize = 64;
/// An attempt stays open only while owner after owner commits nothing of its work.
const SURVIVORS_MAX: usize = 4;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_record_of_an_earlier_release_is_read_and_the_notes_stay_as_they_are() {
        let mut record = ShardRecord { floor_us: 9, notes: ShardNotes::default() };
        assert_eq!(ShardRecord::decode(&[1, 9]).as_ref(), Ok(&record));
        assert_eq!(record.encode(), [1, 9]);

        let projections = [("p".to_owned(), 4)].into();
        record.notes.owner = Some(Owner {
            epoch: 3,
            has_released: true,
            after_unknown: 2,
            has_outbox: true,
            projections,
            ..Owner::default()
        });
        record.notes.paused.insert("e".to_owned());
        record.notes.request_bytes.insert(5, 6);
        let stored = [1, 9, 2, 1, 3, 1, 2, 1, 1, 1, b'p', 4, 1, 1, b'e', 1, 5, 6, 0];
        assert_eq!(record.encode(), stored);
        assert_eq!(ShardRecord::decode(&stored).as_ref(), Ok(&record));

        let earlier_notes = record.notes.clone();
        record.notes.owner.as_mut().expect("it has one").announced = Some(7);
        let stored = [&stored[..], &[3, 7]].concat();
        assert_eq!(record.encode(), stored);
        assert_eq!(ShardRecord::decode(&stored), Ok(record));
        // This is how a release without announcements reads it.
        assert_eq!(trailer::read::<(), ShardNotes>(&stored[2..]).1, earlier_notes);
    }

    #[test]
    fn the_succession_follows_the_announcements_and_earlier_releases_pass_over_it() {
        let notes = [1, 9, 2, 1, 3, 0, 0, 0, 0, 0, 0, 0];
        for (part_3, announced) in
            [(&[][..], None), (&[3, 0][..], Some(0)), (&[3, 1][..], Some(1)), (&[3, 0xac, 2][..], Some(300))]
        {
            let old = [&notes[..], part_3].concat();
            let mut record = ShardRecord::decode(&old).expect("a record");
            assert_eq!(record.notes.owner, Some(Owner { epoch: 3, announced, ..Owner::default() }));
            assert_eq!(record.encode(), old);

            let owner = record.notes.owner.as_mut().expect("it has one");
            owner.succession = Succession { owner: Some(8), survivors: vec![9] };
            let new = [&old[..], &[4, 1, 8, 1, 9]].concat();
            assert_eq!(record.encode(), new);
            assert_eq!(ShardRecord::decode(&new), Ok(record));

            // This is how a release without the succession reads what follows the notes.
            let part_3 = new[notes.len()..].strip_prefix(&[3]);
            assert_eq!(part_3.and_then(|part| postcard::from_bytes::<u64>(part).ok()), announced);
        }
    }

    #[test]
    fn a_survivor_that_claims_the_shard_again_can_still_be_ended_by_it() {
        let second = Succession::default().followed_by(1, |_| true).followed_by(2, |_| true);
        assert!(second.has_survivor(1));

        let fourth = second.followed_by(1, |_| true).followed_by(3, |_| false);
        assert_eq!(fourth.survivors, [2]);
    }
}
