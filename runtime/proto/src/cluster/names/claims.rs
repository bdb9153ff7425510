//! Claims as the table stores them, by name and by owner.

use std::collections::{BTreeMap, BTreeSet};

use super::ended::RecentEnds;
use super::own::Claim;
use crate::access::Principal;
use crate::id::{Name, NodeId};

/// One claim of one owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ClaimEntry {
    pub(super) owner: u32,
    /// The owner's sync round in which the claim was last received.
    pub(super) sync_round: u32,
    pub(super) claim: Claim,
}

/// All claims to one name. There is nearly always one, which needs no allocation.
#[derive(Debug)]
pub(super) enum Claimants {
    One(ClaimEntry),
    Many(Vec<ClaimEntry>),
}

impl Claimants {
    pub(super) fn all(&self) -> &[ClaimEntry] {
        match self {
            Self::One(entry) => std::slice::from_ref(entry),
            Self::Many(all) => all,
        }
    }

    pub(super) fn all_mut(&mut self) -> &mut [ClaimEntry] {
        match self {
            Self::One(entry) => std::slice::from_mut(entry),
            Self::Many(all) => all,
        }
    }

    /// Stores a claim, and returns the one that its owner had before.
    pub(super) fn insert(&mut self, entry: ClaimEntry) -> Option<ClaimEntry> {
        match self {
            Self::One(before) if before.owner == entry.owner => Some(std::mem::replace(before, entry)),
            Self::One(before) => {
                *self = Self::Many(vec![*before, entry]);
                None
            }
            Self::Many(all) => match all.iter_mut().find(|before| before.owner == entry.owner) {
                Some(before) => Some(std::mem::replace(before, entry)),
                None => {
                    all.push(entry);
                    None
                }
            },
        }
    }

    /// Removes an owner's claim. Returns the remaining claims, and the removed one.
    pub(super) fn without(self, owner: u32) -> (Option<Self>, Option<ClaimEntry>) {
        match self {
            Self::One(entry) if entry.owner == owner => (None, Some(entry)),
            Self::One(entry) => (Some(Self::One(entry)), None),
            Self::Many(mut all) => {
                let removed = all.iter().position(|entry| entry.owner == owner).map(|at| all.swap_remove(at));
                let left = if let [one] = all[..] { Self::One(one) } else { Self::Many(all) };
                (Some(left), removed)
            }
        }
    }
}

/// Which of its owner's claims a copy lacks on purpose.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Omitted {
    Nothing,
    /// Those that the owner has no right to. The digests of owner and copy differ, and are not compared.
    Denied,
    /// Also some that may be accepted later. Everything is requested again.
    ForNow,
}

/// The copy of one node's claims as a whole.
#[derive(Debug)]
pub(super) struct OwnerState {
    pub(super) id: NodeId,
    /// Version of the owner's claims; 0 until the copy is complete.
    pub(super) version: u64,
    pub(super) digest: u64,
    /// A recent version with its digest, as the owner has announced them.
    pub(super) announced: (u64, u64),
    pub(super) claims: usize,
    /// Claims to names; `claims` also counts each join of a group.
    pub(super) names: usize,
    /// A peer's names by the serials of their processes, so that they are found without a scan of the table. No entry has
    /// `None`, which only serves as the start of a range.
    pub(super) index: BTreeSet<(u64, Option<Name>)>,
    pub(super) ended: RecentEnds,
    /// Claims to names that were not received in this sync round.
    pub(super) stale: usize,
    /// Counts the full transfers.
    pub(super) sync_round: u32,
    /// A full transfer is in progress.
    pub(super) is_syncing: bool,
    /// Heartbeats in a row that announced a different version or digest.
    pub(super) behind: u8,
    pub(super) omitted: Omitted,
    /// Whose rights its claims depend on.
    pub(super) principal: Option<Principal>,
}

impl OwnerState {
    /// Whether the owner's digest shows that the copy is wrong.
    pub(super) fn differs(&self, digest: u64) -> bool {
        self.omitted == Omitted::Nothing && self.digest != digest
    }

    pub(super) fn new(id: NodeId) -> Self {
        Self {
            id,
            version: 0,
            digest: 0,
            announced: (0, 0),
            claims: 0,
            names: 0,
            index: BTreeSet::new(),
            ended: RecentEnds::default(),
            stale: 0,
            sync_round: 0,
            is_syncing: false,
            behind: 0,
            omitted: Omitted::Nothing,
            principal: None,
        }
    }
}

/// How often a process of another node is a member, and the owner's sync round in which that was last
/// received.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct MembershipEntry {
    pub(super) count: u32,
    pub(super) sync_round: u32,
}

/// Keyed by owner, then by group and process.
#[derive(Debug, Default)]
pub(super) struct Memberships(pub(super) BTreeMap<u32, BTreeMap<(Name, u64), MembershipEntry>>);
