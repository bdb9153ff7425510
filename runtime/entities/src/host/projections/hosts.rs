//! Which hosts have a projection. Each is in the group of its version.

use regatta::{Incarnation, NodeName, Pid};

use crate::entity::AnyProjection;
use crate::host::Host;
use crate::host::outbox::rows::RowScan;
use crate::outbox::key_after;
use crate::placement::{projection_group, projection_prefix, shard_name, shard_of};
use crate::record::{Owner, ShardRecord};
use crate::store::{StoreError, Table};

impl Host {
    /// The projectors of one version, on all nodes.
    pub(crate) fn projectors(&self, kind: &str, name: &str, version: u32, has_sets: bool) -> Vec<Pid> {
        self.runtime.group_members(projection_group(kind, name, version, has_sets))
    }

    /// Whether it is this host that runs its version of a projection. That is the owner of the shard of its name, if that has it.
    pub(crate) fn runs(&self, projection: &AnyProjection) -> bool {
        let shard = shard_of(projection.name, self.layout.shards);
        let projectors =
            self.projectors(self.kind, projection.name, projection.version, projection.has_sets());
        let owner = self.node.whereis_global_pid(&shard_name(self.kind, shard));
        if owner.is_none_or(|owner| is_among(owner, &projectors)) {
            return self.terms.of(shard).is_some();
        }

        let first = self.balancers().into_iter().filter(|balancer| is_among(*balancer, &projectors)).min();
        first.is_some_and(|first| first.incarnation() == self.runtime.incarnation())
    }

    /// A host for which a rebuild must wait, because it may change a state after that was copied, and emit nothing.
    ///
    /// A build is taken to emit what the earlier versions of its projections need. But it cannot share their tables.
    pub(crate) fn host_in_the_way(&self, projection: &AnyProjection) -> Option<NodeName> {
        let projectors = if projection.has_sets() {
            self.projectors_from(projection.name, projection.version)
        } else {
            self.projectors(self.kind, projection.name, projection.version, false)
        };
        let hosts = self.balancers().into_iter().chain(self.owners());
        hosts.filter(|host| !is_among(*host, &projectors)).find_map(|host| self.runtime.node_of(host))
    }

    /// An owner of a shard that has no such projection from this version on. One that leaves is in no group, so it does not count.
    pub(crate) fn owner_without(&self, name: &str, version: u32) -> Option<(Incarnation, NodeName)> {
        let projectors = self.projectors_from(name, version);
        let mut others = self.balancers();
        others.retain(|balancer| !is_among(*balancer, &projectors));
        if others.is_empty() {
            return None;
        }

        let owner = self.owners().find(|owner| is_among(*owner, &others))?;
        Some((owner.incarnation(), self.runtime.node_of(owner)?))
    }

    /// The last owner that each shard has noted. A shard that has noted none is left out.
    pub(crate) async fn noted_owners(&self) -> Result<Vec<Owner>, StoreError> {
        let mut owners = Vec::new();
        let mut scan =
            RowScan::new(self.kind, Table::Entities, 0..self.layout.shards, Vec::new()..key_after(&[]));
        while let Some(rows) = scan.next(self).await? {
            owners
                .extend(rows.iter().filter_map(|(_, row)| ShardRecord::decode(&row.value).ok()?.notes.owner));
        }
        Ok(owners)
    }

    /// What a checkpoint keeps as its [`unknown_owners`](crate::outbox::CheckpointNotes::unknown_owners).
    ///
    /// For a projection that is rebuilt in place, it is `None` until every shard has noted an owner.
    pub(crate) async fn unknown_owners(&self, projection: &AnyProjection) -> Result<Option<u64>, StoreError> {
        let owners = self.noted_owners().await?;
        let counts = projection.has_sets() || owners.len() == self.layout.shards as usize;
        Ok(counts.then(|| owners.iter().map(|owner| owner.after_unknown).sum()))
    }

    fn projectors_from(&self, name: &str, version: u32) -> Vec<Pid> {
        let prefix = projection_prefix(self.kind, name);
        let version_of = |group: &str| group[prefix.len()..].split('/').next()?.parse::<u32>().ok();
        let mut groups = self.runtime.groups_starting_with(&prefix);
        groups.retain(|group| version_of(group.as_str()) >= Some(version));
        groups.iter().flat_map(|group| self.runtime.group_members(group)).collect()
    }

    fn balancers(&self) -> Vec<Pid> {
        self.runtime.group_members(self.layout.group(self.kind))
    }

    fn owners(&self) -> impl Iterator<Item = Pid> {
        (0..self.layout.shards)
            .filter_map(|shard| self.node.whereis_global_pid(&shard_name(self.kind, shard)))
    }
}

/// Whether one of these processes is on the node of that one.
fn is_among(process: Pid, others: &[Pid]) -> bool {
    others.iter().any(|other| other.incarnation() == process.incarnation())
}
