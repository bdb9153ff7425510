//! The grants and limits of a node.

use super::denial::DenialReason;
use super::pattern::{Pattern, any_matches};
use super::principal::Principal;
use super::rate::Rate;
use super::verb::{Right, Verb};

/// An access control list: what peers may do on a node. Everything that it does not grant is denied.
///
/// It is parsed from TOML. `*` stands for any text, and a list can replace each text:
///
/// ```toml
/// [[grant]]
/// peer   = "node/web-*"
/// verb   = ["send", "monitor"]
/// target = "cart/*"
///
/// [[limit]]
/// peer             = "node/web-*"
/// calls_per_second = 10_000
/// ```
///
/// The default denies everything.
///
/// Claims above a peer's `claims_per_second` wait, and the node admits a burst of them every 1.5 s. A global start waits
/// for them as for a silent node. A limit of 0 denies them. The limit counts neither the renewal of a claim nor the
/// claims that a peer already holds when it connects. For `queries_per_second`, each page of a list is one request.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Acl {
    pub(super) grants: Vec<Grant>,
    pub(super) limits: Vec<Limit>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Grant {
    pub(super) line: usize,
    pub(super) peers: Vec<Pattern>,
    pub(super) rights: Vec<Right>,
    pub(super) targets: Vec<Pattern>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Limit {
    pub(super) peers: Vec<Pattern>,
    pub(super) per_second: [Option<u32>; Rate::COUNT],
    pub(super) processes: Option<u32>,
}

impl Acl {
    /// Whether `peer` has the right `verb` for the name `target`. Returns the line of the first grant that matches.
    ///
    /// # Errors
    /// The reason for the denial. Limits are not considered.
    pub fn check(&self, peer: &Principal, verb: Verb, target: &str) -> Result<usize, DenialReason> {
        self.check_right(peer, verb.into(), target)
    }

    /// As [`check`](Self::check), for any right.
    ///
    /// # Errors
    /// The reason for the denial. Limits are not considered.
    pub fn check_right(&self, peer: &Principal, right: Right, target: &str) -> Result<usize, DenialReason> {
        if !right.fits(peer) {
            return Err(DenialReason::Role);
        }
        let grant = self.grants_of(peer, right).find(|grant| any_matches(&grant.targets, target));
        grant.map(|grant| grant.line).ok_or(DenialReason::NoGrant)
    }

    pub(super) fn grants_of(&self, peer: &Principal, right: Right) -> impl Iterator<Item = &Grant> {
        let peer = peer.to_string();
        self.grants
            .iter()
            .filter(move |grant| grant.rights.contains(&right) && any_matches(&grant.peers, &peer))
    }

    /// The lowest `value` of the limits that apply to a peer.
    pub(super) fn limit_of(&self, peer: &Principal, value: impl Fn(&Limit) -> Option<u32>) -> Option<u32> {
        let peer = peer.to_string();
        self.limits.iter().filter(|limit| any_matches(&limit.peers, &peer)).filter_map(value).min()
    }
}
