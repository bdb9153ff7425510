//! Starts a host: brings the store to format 2 and its projections up to date, and then spawns its processes.

use std::sync::Arc;

use regatta::actor::SpawnOptions;
use regatta::{ClusterNode, Context, ExitReason};
use tokio::sync::mpsc;

use super::balancer::Balancer;
use crate::error::HostError;
use crate::host::Host;
use crate::host::effects::rate::offer_pacer;
use crate::host::effects::runner;
use crate::host::handlers::activation::Activate;
use crate::host::messages::inboxes;
use crate::host::messages::sweep;
use crate::host::outbox::id_reads;
use crate::host::peers::reach::probe_all;
use crate::host::projections::first_build::bring_up_to_date;
use crate::host::projections::projector;
use crate::host::settings::Settings;
use crate::host::store_wait::wait_for_store;
use crate::host::terms::goodbyes::Goodbyes;
use crate::host::upkeep::keep_up;
use crate::placement::{Layout, balancer_name, projection_group};

/// A host whose tables are there, and that has no process yet.
pub(crate) struct Prepared {
    host: Arc<Host>,
    activate: Activate,
}

impl Prepared {
    /// The node must be ready, so that it knows the other hosts.
    pub(crate) async fn new(
        node: &ClusterNode,
        kind: &'static str,
        layout: Layout,
        settings: Settings,
        activate: Activate,
        goodbyes: Goodbyes,
    ) -> Result<Self, HostError> {
        if let Some(store) = settings.store.as_deref().and_then(|store| store.outbox()) {
            wait_for_store(node, kind, &settings, || store.enable(kind)).await?;
        }
        let host = Arc::new(Host::new(kind, layout, settings, node, goodbyes));

        // A node that cannot commit would take shards from hosts that can.
        wait_for_store(node, kind, &host.settings, || Box::pin(probe_all(&host))).await?;
        Ok(Self { host, activate })
    }

    /// No kind takes shards before the projections of all are built, so a release with a broken one gets no traffic. If the future
    /// is dropped, nothing is hosted.
    pub(crate) async fn start_all(all: Vec<Self>) -> Result<Vec<Arc<Host>>, HostError> {
        all.iter().for_each(|Self { host, .. }| host.node.add_reporter(host));
        bring_up_to_date(all.iter().map(|prepared| &*prepared.host).collect()).await?;
        all.into_iter().map(Self::spawn_balancer).collect()
    }

    fn spawn_balancer(self) -> Result<Arc<Host>, HostError> {
        let Self { host, activate } = self;
        let kind = host.kind;
        let runtime = &host.runtime;
        let options =
            SpawnOptions { label: Some(format!("keeper of {kind}")), held: true, ..SpawnOptions::default() };
        let balancer = runtime.spawn_with(options, |ctx| Balancer::run(ctx, host.clone(), activate));

        let registered = runtime.register(balancer_name(kind), balancer.pid());
        if registered.is_err() {
            runtime.exit(balancer.pid(), ExitReason::Shutdown);
        }
        runtime.release(balancer.pid());
        registered.map_err(|_| HostError::AlreadyHosted(kind))?;
        Ok(host)
    }
}

/// Spawns the processes of the outbox, linked to the balancer.
pub(crate) fn spawn_helpers(balancer: &Context, host: &Arc<Host>) {
    let runtime = &host.runtime;
    let helper = |role: &str| SpawnOptions {
        label: Some(format!("{role} of {}", host.kind)),
        link: Some(balancer.pid()),
        ..SpawnOptions::default()
    };
    if host.store().is_none() {
        return;
    }

    let (found, swept) = mpsc::channel(inboxes::SHARE);
    runtime.spawn_with(helper("janitor"), |_| keep_up(host.clone()));
    runtime.spawn_with(helper("courier"), |_| inboxes::run(host.clone(), swept));
    runtime.spawn_with(helper("reader of ids"), |_| id_reads::read_ids(host.clone()));
    runtime.spawn_with(helper("sweep"), |_| sweep::run(host.clone(), found));

    let settings = &host.settings.outbox;
    for effect in &settings.effects {
        let name = effect.name;
        runtime.spawn_with(helper(&format!("effect {name}")), |_| runner::run(host.clone(), name));
        if effect.rate.is_some() {
            offer_pacer(host, name);
        }
    }
    for projection in &settings.projections {
        let role = format!("projection {}", projection.name);
        let projector = runtime.spawn_with(helper(&role), |_| projector::run(host.clone(), *projection));

        // Without it, the projection reports that it waits for this node.
        let group = projection_group(host.kind, projection.name, projection.version, projection.has_sets());
        let _refused = runtime.join_group(group, projector.pid());
    }
}
