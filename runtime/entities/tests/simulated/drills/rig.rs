//! The nodes and the store of a drill, and what an operator sees of them.

use std::sync::Arc;
use std::time::Duration;

use regatta::attach::{EntityReport, EntityView, GetHealth, Health, InspectEntities, Request};
use regatta::{ClusterNode, always};
use regatta_entities::store::Simulated;
use regatta_entities::{Cause, Entities, EntitiesBuilder, Entity, EntityError};
use regatta_harness::behaviour::{Random, Setup};
use tokio::time::{Instant, sleep};

use super::pick;
use super::purse::KIND;
use crate::simulated::way::{Faults, Way};

/// The drill runs on node 0.
pub(super) struct Rig {
    pub(super) random: Random,
    pub(super) nodes: Vec<ClusterNode>,
    pub(super) store: Arc<Simulated>,
    pub(super) faults: Arc<Faults>,
    pub(super) shards: u32,
    pub(super) has_store: bool,
    setups: Vec<Setup>,
}

impl Rig {
    pub(super) fn new(mut setups: Vec<Setup>) -> Self {
        setups.sort_by(|one, other| one.node.cmp(&other.node));
        let mut random = Random::apart(setups[0].seed, "drill");
        Self {
            shards: pick(&mut random, &[1, 2, 5]),
            random,
            nodes: setups.iter().filter_map(Setup::cluster_node).collect(),
            store: setups[0].shared(),
            faults: setups[0].shared(),
            has_store: true,
            setups,
        }
    }

    pub(super) fn pick<T: Clone>(&mut self, all: &[T]) -> T {
        pick(&mut self.random, all)
    }

    pub(super) fn builder<E: Entity>(&self, node: usize) -> EntitiesBuilder<E> {
        let setup = &self.setups[node];
        let builder = Entities::builder().shards(self.shards).extension(setup.clone());
        if self.has_store { builder.store(Arc::new(Way::of(setup))) } else { builder }
    }

    pub(super) fn caller<E: Entity>(&self) -> Entities<E> {
        Entities::new(self.nodes[0].runtime())
    }

    pub(super) async fn host_on<E: Entity>(&self, node: usize, builder: EntitiesBuilder<E>) {
        same!(builder.host(&self.nodes[node]).await.err(), None, "a node that agrees with the others hosts");
    }

    /// Hosts on all nodes, and waits until the shards are spread.
    pub(super) async fn host<E: Entity>(
        &self,
        set: impl Fn(EntitiesBuilder<E>) -> EntitiesBuilder<E>,
    ) -> Entities<E> {
        let all = Vec::from_iter(0..self.nodes.len());
        for node in &all {
            self.host_on(*node, set(self.builder(*node))).await;
        }
        self.spread(&all, ms(3_000)).await;
        self.caller()
    }

    /// Waits until these hosts have all shards, each within a tenth of the mean or next to it.
    pub(super) async fn spread(&self, hosts: &[usize], within: Duration) {
        let deadline = Instant::now() + within;
        let shards = u64::from(self.shards);
        let count = hosts.len() as u64;
        let is_fair = |load: &u64| (load * count).abs_diff(shards) <= (shards / 10).max(count - 1);
        loop {
            sleep(ms(100)).await;
            let mut loads = Vec::new();
            for host in hosts {
                loads.push(self.gauge_of(*host, "shards").await);
            }

            let is_spread = loads.iter().sum::<u64>() == shards && loads.iter().all(is_fair);
            if is_spread || Instant::now() >= deadline {
                always!(is_spread, "shards spread evenly in time", "{loads:?} of {shards} after {within:?}");
                return;
            }
        }
    }

    pub(super) fn owners(&self) -> Vec<Option<String>> {
        (0..self.shards)
            .map(|shard| self.nodes[0].whereis_global(&format!("entities/{KIND}/{shard}")))
            .collect()
    }

    /// The sum over all nodes.
    pub(super) async fn gauge(&self, name: &str) -> u64 {
        let mut sum = 0;
        for node in 0..self.nodes.len() {
            sum += self.gauge_of(node, name).await;
        }
        sum
    }

    /// Demands that some node has a concern with this text.
    pub(super) async fn reports(&self, text: &str) {
        let concerns = self.concerns().await;
        always!(concerns.contains(text), "trouble is reported", "`{text}` is not in `{concerns}`");
    }

    /// Demands that there is no concern, and nothing under way.
    pub(super) async fn is_at_rest(&self) {
        same!(self.concerns().await, "", "trouble is reported only while it lasts");
        same!(self.gauge("queued_bytes").await, 0, "calls that have ended hold no bytes");
    }

    pub(super) async fn concerns(&self) -> String {
        let mut texts = Vec::new();
        for node in 0..self.nodes.len() {
            let concerns = self.health(node).await.concerns.into_iter();
            texts.extend(concerns.filter(|concern| concern.kind == "entities").map(|concern| concern.text));
        }
        texts.join("; ")
    }

    /// What the owner of a key says about it.
    pub(super) async fn show(&self, key: &str) -> EntityReport {
        let request = inspect(EntityView::Entity, key);
        let owner = self.ask(0, &request).await.owner;
        let node = self.nodes.iter().position(|node| Some(node.name()) == owner.as_deref());
        self.ask(node.expect("the shard has an owner"), &request).await
    }

    pub(super) async fn ask<R: Request>(&self, node: usize, request: &R) -> R::Reply {
        let node = &self.nodes[node];
        node.attach().ask(node.name(), request).await.expect("a node answers itself").reply
    }

    async fn gauge_of(&self, node: usize, name: &str) -> u64 {
        self.health(node).await.gauges.get(&format!("regatta_entities_{name}")).copied().unwrap_or_default()
    }

    async fn health(&self, node: usize) -> Health {
        self.ask(node, &GetHealth {}).await
    }
}

pub(super) fn inspect(view: EntityView, key: &str) -> InspectEntities {
    let mut request = InspectEntities::default();
    request.set_view(view);
    request.kind = KIND.to_owned();
    request.key = key.to_owned();
    request
}

/// The cause of a failure, and whether the call may have happened.
pub(super) fn failure(result: Result<u64, EntityError>) -> Option<(Cause, bool)> {
    result.err().map(|error| (error.cause().clone(), error.may_have_happened()))
}

/// Demands a failure with this text.
pub(super) fn fails_with(result: &Result<u64, EntityError>, text: &str) {
    let has_text = result.as_ref().is_err_and(|error| error.to_string().contains(text));
    always!(has_text, "a call fails with its reason", "`{text}` is not in {result:?}");
}

pub(super) const fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}
