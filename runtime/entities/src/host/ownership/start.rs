//! Brings the store to format 2, and starts the helpers of an outbox.

use std::sync::Arc;

use regatta::actor::SpawnOptions;
use regatta::{ClusterNode, Context, Runtime};
use tokio::sync::mpsc;

use crate::host::effects::runner;
use crate::host::messages::inboxes;
use crate::host::messages::sweep;
use crate::host::peers::reach::wait_for_store;
use crate::host::projections::projector;
use crate::host::shared::Host;
use crate::host::shared::outbox::POLL_EVERY;
use crate::host::shared::settings::Settings;
use crate::host::upkeep::expiry;
use crate::error::HostError;
use crate::placement::{Layout, projection_group, query_servers_group};
use crate::time::sleep;

/// Does nothing without an outbox. The node must be ready, so that it knows the other hosts.
pub(crate) async fn enable_outbox(
    node: &ClusterNode,
    kind: &'static str,
    layout: Layout,
    settings: &Settings,
) -> Result<(), HostError> {
    let store = settings.store.as_deref().and_then(|store| store.outbox());
    let Some(store) = store.filter(|_| settings.outbox.is_enabled) else { return Ok(()) };

    // The groups of a host that starts or ends right now may be known only in part.
    if refuse_older_hosts(node.runtime(), layout).is_err() {
        sleep(node.runtime(), POLL_EVERY).await;
        refuse_older_hosts(node.runtime(), layout)?;
    }
    wait_for_store(node, kind, settings, || store.enable(kind)).await
}

fn refuse_older_hosts(runtime: &Runtime, own: Layout) -> Result<(), HostError> {
    for group in runtime.groups_starting_with("entities/") {
        let found = Layout::of_group(group.as_str()).filter(|(_, layout)| layout.store == own.store);
        let Some((kind, _)) = found else { continue };

        let mut balancers = runtime.group_members(&group);
        let query_servers = runtime.group_members(query_servers_group(kind));
        balancers.retain(|balancer| {
            query_servers.iter().all(|query_server| query_server.incarnation() != balancer.incarnation())
        });
        if let Some(node) = balancers.into_iter().find_map(|balancer| runtime.node_of(balancer)) {
            return Err(HostError::OlderHost { node: node.to_string(), kind: kind.to_owned() });
        }
    }
    Ok(())
}

/// They are linked to the balancer.
pub(crate) fn spawn_helpers(balancer: &Context, host: &Arc<Host>) {
    if host.outbox.is_none() {
        return;
    }
    let runtime = &host.runtime;
    let helper = |role: &str| SpawnOptions {
        label: Some(format!("{role} of {}", host.kind)),
        link: Some(balancer.pid()),
        ..SpawnOptions::default()
    };

    let (found, swept) = mpsc::channel(inboxes::SHARE);
    runtime.spawn_with(helper("courier"), |_| inboxes::run(host.clone(), swept));
    runtime.spawn_with(helper("sweep"), |_| sweep::run(host.clone(), found));
    runtime.spawn_with(helper("janitor"), |_| expiry::run(host.clone()));

    let settings = &host.settings.outbox;
    for (index, effect) in settings.effects.iter().enumerate() {
        runtime.spawn_with(helper(&format!("effect {}", effect.name)), |_| runner::run(host.clone(), index));
    }
    for projection in &settings.projections {
        let role = format!("projection {}", projection.name);
        let projector = runtime.spawn_with(helper(&role), |_| projector::run(host.clone(), *projection));

        // Without it, the projection reports that it waits for this node.
        let _refused = runtime
            .join_group(projection_group(host.kind, projection.name, projection.version), projector.pid());
    }
}
