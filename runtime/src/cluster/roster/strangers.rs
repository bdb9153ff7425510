//! Which members keep this node out of the roster, because they and it do not trust each other.
//!
//! Such members are either another deployment that uses the same database, or the remains of this one from before its
//! secret was changed. The node can tell those apart only by watching their rows.
//!
//! # The rule
//!
//! A member's row has fingerprints of the CAs that vouch for its certificate, and of the CAs that it trusts. Two nodes are
//! *strangers* if one trusts none of the other's issuers. Rows without fingerprints make no strangers.
//!
//! A node that does not serve *keeps out* if at least half of the other members are strangers to it, not counting losers.
//! It does not register, and deletes its row if it has one. A node serves only after a read has shown its own row. So if
//! two strangers register at once, at least one sees the other and keeps out.
//!
//! The rows of strangers may also be left over from before the secret was changed. A node that keeps out removes them once
//! all of them have stood still for a lease plus 6 s. If it has seen one of them renewed, it waits a lease plus a minute.
//!
//! Fingerprints do not show every reason for distrust, such as a revoked certificate. Such a node gets a row, but it has
//! never served, so it displaces no member of its own class or a higher class.

use std::collections::BTreeMap;
use std::time::Duration;

use super::rows::{MemberId, Snapshot};
use super::silence::REDIAL;
use crate::cluster::trust::Fingerprints;

#[derive(Default)]
pub(super) struct Strangers {
    /// Each with the stamp of its row.
    stamps: BTreeMap<MemberId, u64>,
    /// Whether one of them has renewed its row since the node has seen them.
    have_run: bool,
}

impl Strangers {
    /// Takes them from rows that were just read, except those that the node `ignores`. A minority keeps no node out, or one
    /// member with a wrong certificate would stop all others from joining.
    pub(super) fn find(
        &mut self,
        snapshot: &Snapshot,
        own: &Fingerprints,
        ignores: impl Fn(MemberId) -> bool,
    ) {
        let members =
            snapshot.members.iter().filter(|(id, member)| !ignores(**id) && !member.trusted.is_empty());
        let (mut strangers, friends): (Vec<_>, Vec<_>) =
            members.partition(|(_, member)| own.exclude(&member.fingerprints()));
        if friends.len() > strangers.len() {
            strangers.clear();
        }
        let stamps: BTreeMap<MemberId, u64> =
            strangers.into_iter().map(|(id, _)| (*id, snapshot.stamps[id])).collect();

        let has_renewed = |(id, stamp)| self.stamps.get(id).is_some_and(|before| before != stamp);
        self.have_run = !stamps.is_empty() && (self.have_run || stamps.iter().any(has_renewed));
        self.stamps = stamps;
    }

    pub(super) fn count(&self) -> usize {
        self.stamps.len()
    }

    /// How much longer than their leases all rows must stand still before the node may remove them.
    pub(super) const fn grace(&self) -> Duration {
        if self.have_run { GRACE_AFTER_RUNNING } else { REDIAL }
    }

    /// Why the node keeps out. It must not advise the members' secret, because they may be another environment.
    pub(super) fn explain(&self, snapshot: &Snapshot) -> String {
        let first =
            self.stamps.keys().find_map(|id| snapshot.members.get(id)).map_or("", |member| &member.name);
        format!(
            "the node keeps out of its roster, because `{}` is listed there with another secret, CA or cluster name. If that is another \
             environment, give this node its own database. If you are changing the secret or CA, rotate it in steps, or \
             stop all old nodes",
            first.escape_debug()
        )
    }
}

/// A deployment that has run a moment ago is probably being restarted, or is cut off from the database. Its remains after
/// a change of the secret delay the new nodes by this time, which is less than Kubernetes gives a rollout.
const GRACE_AFTER_RUNNING: Duration = Duration::from_secs(60);
