//! Puts each shard of a kind where its *leader* has the shard with the same number, so that equal keys share a node.
//!
//! The leader is the first by name among the kind's siblings with as many shards. A kind follows only while all its hosts name the
//! same leader, and that has the same hosts. Otherwise the hosts would give shards back and forth.

use std::sync::Arc;

use regatta::{Context, Pid};

use crate::host::Host;
use crate::placement::{followers_group, shard_name};

#[derive(Default)]
pub(super) struct Leader {
    /// With the group in which the balancer names it.
    known: Option<(Arc<Host>, String)>,
}

impl Leader {
    /// Finds the leader, and tells the other hosts.
    pub(super) fn announce(&mut self, balancer: &Context, host: &Host) {
        let alike = host.siblings.hosts().into_iter().filter(|other| other.layout == host.layout);
        let leader = alike.min_by_key(|other| other.kind).filter(|leader| leader.kind != host.kind);
        if leader.as_ref().map(Arc::as_ptr) == self.known.as_ref().map(|(known, _)| Arc::as_ptr(known)) {
            return;
        }

        if let Some((_, group)) = self.known.take() {
            balancer.leave_group(&group);
        }
        self.known = leader.and_then(|leader| {
            let group = followers_group(host.kind, leader.kind);
            balancer.join_group(&group).ok().map(|_| (leader, group))
        });
    }

    /// For each shard of the leader, the index of the balancer on whose node it is. `None` if the kind does not follow now.
    pub(super) fn owners(&self, balancers: &[Pid]) -> Option<Vec<Option<usize>>> {
        let (leader, group) = self.known.as_ref()?;
        let runtime = &leader.runtime;
        let index_of =
            |process: Pid| balancers.iter().position(|it| it.incarnation() == process.incarnation());

        let followers = runtime.group_members(group);
        let mut leaders = runtime.group_members(leader.layout.group(leader.kind));
        leaders.retain(|balancer| runtime.node_of(*balancer).is_some());
        let has_same_hosts =
            leaders.len() == balancers.len() && leaders.iter().all(|it| index_of(*it).is_some());
        if !has_same_hosts || !balancers.iter().all(|balancer| followers.contains(balancer)) {
            return None;
        }

        let owner = |shard| index_of(leader.node.whereis_global_pid(&shard_name(leader.kind, shard))?);
        Some((0..leader.layout.shards).map(owner).collect())
    }
}
