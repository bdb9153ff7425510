//! The table of all claims, local and remote.

use std::collections::BTreeMap;

use super::change::Change;
use super::claims::{ClaimEntry, Claimants, Memberships, OwnerState};
use super::own::{COMPETING, Claim, Key, OwnClaims};
use crate::id::{Name, NodeId, NodeName};
use crate::registry::{FencingToken, Owner};
use crate::wire::control;

/// Low bits of the clock, which count claims within one millisecond.
pub(super) const CLOCK_COUNTER_BITS: u32 = 16;

/// All claims in the cluster, as this node knows them.
#[derive(Debug)]
pub(crate) struct Names {
    pub(super) own: OwnClaims,
    pub(super) claims: BTreeMap<Name, Claimants>,
    /// Memberships of other nodes' processes.
    pub(super) memberships: Memberships,
    /// Indexed by owner number; 0 is this node. Numbers of removed nodes are reused.
    pub(super) owners: Vec<Option<OwnerState>>,
    pub(super) numbers: BTreeMap<NodeName, u32>,
    pub(super) clock: u64,
    pub(super) per_peer_max: usize,
}

/// The owner number of this node.
pub(super) const OWN: u32 = 0;

impl Names {
    pub(crate) fn new(me: NodeId, per_peer_max: usize) -> Self {
        Self {
            own: OwnClaims::default(),
            claims: BTreeMap::new(),
            memberships: Memberships::default(),
            numbers: BTreeMap::from([(me.name.clone(), OWN)]),
            owners: vec![Some(OwnerState::new(me))],
            clock: 0,
            per_peer_max,
        }
    }

    /// The owner of the name.
    pub(crate) fn owner(&self, name: &str) -> Option<Owner> {
        self.claims.get(name).and_then(|claimants| self.winner(claimants))
    }

    /// The local process that claims the name.
    pub(crate) fn local_holder(&self, name: &str) -> Option<u64> {
        self.own.holder(name)
    }

    /// The process whose claim wins so far, even if it still competes.
    pub(crate) fn leader(&self, name: &str) -> Option<Owner> {
        let best = self.best(self.claims.get(name)?);
        (!best.claim.has_ended).then(|| self.as_owner(&best))
    }

    /// Claims a name for a local process, unless the name is claimed.
    pub(crate) fn claim(&mut self, name: Name, serial: u64, wall_ms: u64) -> Result<(), Owner> {
        self.claim_with(name, serial, 0, wall_ms)
    }

    /// The same for a start. The name has no owner until the start has [won](Self::win).
    pub(crate) fn compete(&mut self, name: Name, serial: u64, wall_ms: u64) -> Result<(), Owner> {
        self.claim_with(name, serial, COMPETING, wall_ms)
    }

    /// Makes a local process that competes for a name its owner. The claim keeps its age.
    pub(crate) fn win(&mut self, name: &Name, serial: u64) -> Vec<Change> {
        let best = self.claims.get(name).map(|claimants| self.best(claimants));
        let competes =
            |it: &ClaimEntry| it.owner == OWN && it.claim.serial == serial && it.claim.is_competing();
        let Some(mut entry) = best.filter(competes) else { return Vec::new() };

        entry.claim.kept_against = 0;
        self.own.claim(name.clone(), entry.claim);
        self.insert(name.clone(), entry);
        vec![Change::Owner { name: name.clone(), owner: self.owner(name.as_str()) }]
    }

    fn claim_with(&mut self, name: Name, serial: u64, kept_against: u64, wall_ms: u64) -> Result<(), Owner> {
        if let Some(leader) = self.leader(name.as_str()) {
            return Err(leader);
        }
        self.clock = (wall_ms << CLOCK_COUNTER_BITS).max(self.clock + 1);
        let claim = Claim {
            serial,
            claimed_at: self.clock,
            resolves: false,
            kept_against,
            token: 0,
            is_granted: false,
            has_ended: false,
        };
        self.own.claim(name.clone(), claim);
        self.insert(name, ClaimEntry { owner: OWN, sync_round: 0, claim });
        Ok(())
    }

    /// Claims a name for a local process after a majority has confirmed it. This overrides other claims.
    pub(crate) fn claim_confirmed(
        &mut self,
        name: Name,
        serial: u64,
        token: FencingToken,
        wall_ms: u64,
    ) -> Vec<Change> {
        self.clock = (wall_ms << CLOCK_COUNTER_BITS).max(self.clock + 1);
        let before = self.owner(name.as_str());
        let claim = Claim {
            serial,
            claimed_at: self.clock,
            resolves: false,
            kept_against: 0,
            token: token.raw(),
            is_granted: true,
            has_ended: false,
        };
        self.own.claim(name.clone(), claim);
        self.insert(name.clone(), ClaimEntry { owner: OWN, sync_round: 0, claim });
        let mut changes = Vec::new();
        self.note_change(&mut changes, name, before);
        changes
    }

    /// Number of names and memberships that this node claims.
    pub(crate) fn own_count(&self) -> usize {
        self.own.len()
    }

    /// Withdraws a name if the local process `serial` holds it.
    pub(crate) fn withdraw(&mut self, name: &str, serial: u64) -> Option<Change> {
        let name = self.own.withdraw(name, serial)?;
        self.remove(&name, OWN);
        let owner = self.owner(name.as_str());
        Some(Change::Owner { name, owner })
    }

    /// Withdraws all names of a local process that ended.
    pub(crate) fn process_ended(&mut self, serial: u64) -> Vec<Change> {
        let names = self.own.of(serial);
        names.into_iter().filter_map(|name| self.withdraw(name.as_str(), serial)).collect()
    }

    /// Whether there are local changes that are not announced yet.
    pub(crate) fn has_updates(&self) -> bool {
        self.own.has_updates()
    }

    /// Takes those changes, as messages for all peers. `None`: too many, so everything has to be sent.
    pub(crate) fn take_updates(&mut self) -> Option<Vec<control::Names>> {
        self.own.take_updates()
    }

    /// Version and digest of this node's claims as last announced.
    pub(crate) fn announced(&self) -> (u64, u64) {
        self.own.announced()
    }

    /// What a peer with this copy of the local claims lacks. `None`: it needs everything, see
    /// [`page`](Self::page).
    pub(crate) fn updates_since(&self, held: &control::NamesVersion) -> Option<Vec<control::Names>> {
        if planted!(NothingResent) && held.version > 0 {
            return Some(Vec::new());
        }
        self.own.updates_since(held)
    }

    /// The next page of all local claims after the previous page's key, and the key to continue from if there
    /// are more.
    pub(crate) fn page(&self, after: Option<&Key>) -> (control::Names, Option<Key>) {
        self.own.page(after)
    }

    pub(super) fn insert(&mut self, name: Name, mut entry: ClaimEntry) {
        use std::collections::btree_map::Entry;
        let hash = entry.claim.hash(name.as_str());
        entry.claim.has_ended = self.owner_state(entry.owner).ended.contains(entry.claim.serial);
        let before = match self.claims.entry(name.clone()) {
            Entry::Vacant(slot) => {
                slot.insert(Claimants::One(entry));
                None
            }
            Entry::Occupied(mut slot) => {
                let is_same =
                    |old: &&ClaimEntry| old.owner == entry.owner && old.claim.token == entry.claim.token;
                entry.claim.is_granted |=
                    slot.get().all().iter().find(is_same).is_some_and(|old| old.claim.is_granted);
                slot.get_mut().insert(entry)
            }
        };
        let state = self.owner_state_mut(entry.owner);
        let (hash_before, was_stale) = before.map_or((0, false), |before| {
            (before.claim.hash(name.as_str()), before.sync_round != state.sync_round)
        });
        state.claims += usize::from(before.is_none());
        state.names += usize::from(before.is_none());
        state.stale -= usize::from(was_stale);
        state.digest = state.digest.wrapping_sub(hash_before).wrapping_add(hash);
        if entry.owner != OWN {
            if let Some(before) = before {
                state.index.remove(&(before.claim.serial, Some(name.clone())));
            }
            state.index.insert((entry.claim.serial, Some(name)));
        }
    }

    /// The names of some claims of a peer, in order.
    pub(super) fn names_of(&self, number: u32, which: impl Fn(&ClaimEntry) -> bool) -> Vec<Name> {
        let matches =
            |claimants: &Claimants| claimants.all().iter().any(|entry| entry.owner == number && which(entry));
        let index = self.owner_state(number).index.iter().flat_map(|(_, name)| name);
        let mut names: Vec<Name> =
            index.filter(|name| self.claims.get(*name).is_some_and(matches)).cloned().collect();
        names.sort();
        names
    }

    pub(super) fn remove(&mut self, name: &Name, number: u32) -> Option<ClaimEntry> {
        let (name, claimants) = self.claims.remove_entry(name.as_str())?;
        let (left, removed) = claimants.without(number);
        if let Some(entry) = &removed {
            let hash = entry.claim.hash(name.as_str());
            let state = self.owner_state_mut(number);
            state.claims -= 1;
            state.names -= 1;
            state.stale -= usize::from(entry.sync_round != state.sync_round);
            state.digest = state.digest.wrapping_sub(hash);
            state.index.remove(&(entry.claim.serial, Some(name.clone())));
        }
        if let Some(left) = left {
            self.claims.insert(name, left);
        }
        removed
    }

    /// The owner number of exactly this incarnation.
    pub(super) fn number(&self, node: &NodeId) -> Option<u32> {
        let number = *self.numbers.get(&node.name)?;
        (self.owner_state(number).id == *node).then_some(number)
    }

    /// The owner number of exactly this incarnation. The claims of an earlier one are removed.
    pub(super) fn number_or_add(&mut self, node: &NodeId, changes: &mut Vec<Change>) -> u32 {
        self.number(node).unwrap_or_else(|| {
            changes.extend(self.peer_gone(&node.name));
            self.add(node)
        })
    }

    pub(super) fn add(&mut self, node: &NodeId) -> u32 {
        let free = self.owners.iter().position(Option::is_none).unwrap_or(self.owners.len());
        if free == self.owners.len() {
            self.owners.push(None);
        }
        self.owners[free] = Some(OwnerState::new(node.clone()));
        let number = u32::try_from(free).expect("members are bounded");
        self.numbers.insert(node.name.clone(), number);
        number
    }

    pub(super) fn owner_state(&self, number: u32) -> &OwnerState {
        self.owners[number as usize].as_ref().expect("every claim has a known owner")
    }

    pub(super) fn owner_state_mut(&mut self, number: u32) -> &mut OwnerState {
        self.owners[number as usize].as_mut().expect("every claim has a known owner")
    }
}
