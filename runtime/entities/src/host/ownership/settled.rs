//! Waits until calls need not wait for shards.

use std::sync::Arc;
use std::time::Duration;

use regatta::cluster::NotReady;

use crate::host::Host;
use crate::placement::shard_name;
use crate::time::sleep;

/// Returns when each shard has an owner and those of this node are open, when the node leaves, or after [`WAIT_MAX`].
pub(crate) async fn wait_for_shards(hosts: &[Arc<Host>]) {
    let Some(first) = hosts.first() else { return };
    let deadline = first.now() + WAIT_MAX;
    let is_leaving = || first.node.readiness().reasons().contains(&NotReady::Leaving);

    while !hosts.iter().all(|host| is_settled(host)) && !is_leaving() && first.now() < deadline {
        sleep(&first.runtime, LOOK_EVERY).await;
    }
}

fn is_settled(host: &Host) -> bool {
    (0..host.layout.shards).all(|shard| match host.node.whereis_global_pid(&shard_name(host.kind, shard)) {
        Some(owner) if owner.incarnation() == host.runtime.incarnation() => {
            host.terms.of(shard).is_some_and(|term| term.is_open())
        }
        owner => owner.is_some(),
    })
}

/// One shard in trouble must not keep a node from serving the others. `check` reports it by then.
const WAIT_MAX: Duration = Duration::from_secs(10);
/// Short against the start of a node.
const LOOK_EVERY: Duration = Duration::from_millis(50);
