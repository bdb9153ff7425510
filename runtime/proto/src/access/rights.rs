//! The part of an ACL that applies to one peer, in a form that is fast to check.

use std::collections::BTreeSet;

use rustc_hash::FxHashSet;

use super::acl::Acl;
use super::pattern::Pattern;
use super::principal::Principal;
use super::rate::Rate;
use super::verb::Verb;
use crate::id::Name;

/// Processes per connection for which a check of `send` is remembered.
const RECEIVERS_MAX: usize = 1_024;

/// What one peer may do. The default is nothing.
#[derive(Debug, Default)]
pub(crate) struct Rights {
    /// By verb: whether it is granted for every target, including processes without a name.
    everywhere: [bool; Verb::ALL.len()],
    /// By verb: the names that it is granted for.
    targets: [Vec<Pattern>; Verb::ALL.len()],
    per_second: [Option<u32>; Rate::COUNT],
    /// How many live processes the peer may have spawned.
    pub(crate) processes_max: Option<u32>,
    /// Processes that the peer may send to, as of `names_epoch`.
    receivers: FxHashSet<u64>,
    names_epoch: u64,
}

impl Rights {
    /// Without an ACL, a peer has all rights that its kind of certificate can have.
    pub(crate) fn new(acl: Option<&Acl>, peer: &Principal) -> Self {
        let Some(acl) = acl else {
            return Self { everywhere: Verb::ALL.map(|verb| verb.fits(peer)), ..Self::default() };
        };
        let targets: [Vec<Pattern>; _] = Verb::ALL.map(|verb| {
            let grants = acl.grants_of(peer, verb.into()).filter(|_| verb.fits(peer));
            grants.flat_map(|grant| grant.targets.iter().cloned()).collect()
        });
        Self {
            everywhere: targets.each_ref().map(|patterns| patterns.iter().any(Pattern::is_any)),
            targets,
            per_second: std::array::from_fn(|rate| acl.limit_of(peer, |limit| limit.per_second[rate])),
            processes_max: acl.limit_of(peer, |limit| limit.processes),
            ..Self::default()
        }
    }

    #[inline]
    pub(crate) const fn allows_everywhere(&self, verb: Verb) -> bool {
        self.everywhere[verb as usize]
    }

    #[inline]
    pub(crate) fn allows(&mut self, verb: Verb, name: &str) -> bool {
        if self.allows_everywhere(verb) {
            return true;
        }
        let patterns = &mut self.targets[verb as usize];
        let Some(at) = patterns.iter().position(|pattern| pattern.matches(name)) else { return false };
        if at > 0 {
            // Patterns that match often move to the front.
            patterns.swap(at, at / 2);
        }
        true
    }

    pub(crate) fn allows_one_of(&self, verb: Verb, names: &BTreeSet<Name>) -> bool {
        self.targets[verb as usize].iter().any(|pattern| pattern.matches_one_of(names))
    }

    #[inline]
    pub(crate) const fn per_second(&self, rate: Rate) -> Option<u32> {
        self.per_second[rate as usize]
    }

    /// Whether the peer is known to have the right to send to a process.
    #[inline]
    pub(crate) fn is_receiver(&self, serial: u64, names_epoch: u64) -> bool {
        self.names_epoch == names_epoch && self.receivers.contains(&serial)
    }

    pub(crate) fn add_receiver(&mut self, serial: u64, names_epoch: u64) {
        if std::mem::replace(&mut self.names_epoch, names_epoch) != names_epoch
            || self.receivers.len() == RECEIVERS_MAX
        {
            self.receivers.clear();
        }
        self.receivers.insert(serial);
    }
}
