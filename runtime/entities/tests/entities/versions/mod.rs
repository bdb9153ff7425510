//! Changes of a state, a message and an event, as `docs/VERSIONS.md` has them. Each release of a kind is another Rust type.

mod accounts;
mod fields;
mod parked;
mod rollout;
mod states;

use regatta::{ClusterNode, Identity};
use regatta_entities::store::{SharedStore, Simulated};
use regatta_entities::typed::{Client, Durable, Service};

use super::roster::replica;
use super::world::{LONG, identity};
use crate::kind::Kind;

/// A cluster of one node, which each deploy replaces.
struct Deployment {
    identity: Identity,
    store: SharedStore,
    node: Option<ClusterNode>,
    deploys: u32,
}

impl Deployment {
    fn new() -> Self {
        Self { identity: identity(), store: SharedStore::new(Simulated::default()), node: None, deploys: 0 }
    }

    async fn deploy(&mut self, service: Service) -> Client {
        if let Some(old) = self.node.take() {
            old.leave(LONG).await;
        }

        self.deploys += 1;
        let node = self.node.insert(replica(&format!("n{}", self.deploys), &self.identity, &self.store));
        let hosted = service.settings(|all| all.shards(1)).host(node, self.store.clone()).await;
        hosted.expect("the node hosts").with_timeout(LONG)
    }

    /// Deploys a service that has only this entity.
    async fn deploy_kind<E: Durable>(&mut self) -> Kind<E> {
        Kind::of(self.deploy(Service::new().entity::<E>()).await)
    }

    fn node(&self) -> &ClusterNode {
        self.node.as_ref().expect("something is deployed")
    }
}
