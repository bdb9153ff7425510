//! The entities, projections, effects and settings of a program, declared once.

use std::any::TypeId;
use std::fmt;
use std::sync::Arc;

use regatta::ClusterNode;

use super::{Client, Durable};
use crate::builder::{AnyKind, EntitiesBuilder};
use crate::entity::{AnyEffect, Effect, EffectAttempt, Projection};
use crate::error::HostError;
use crate::host::{Prepared, wait_for_shards};
use crate::store::{SharedStore, Store};

/// The entities of a program, with their projections, effects and settings.
///
/// Declare it in one function. `main` adds the functions that reach the outside, and a test adds its own:
///
/// ```
/// # use std::time::Duration;
/// # use regatta_entities::{Effect, EffectAttempt, HostError, store::SharedStore, typed::*};
/// # use serde::{Deserialize, Serialize};
/// # #[derive(Default, Serialize, Deserialize)] struct Cart;
/// # impl Durable for Cart { const KIND: &str = "cart"; type Event = Never; }
/// # handlers! { Cart {} }
/// # type Order = Cart;
/// # #[derive(Serialize, Deserialize)] struct Receipt;
/// # impl Effect for Receipt { const NAME: &str = "receipt"; type Output = (); }
/// # async fn mail(_: Receipt, _: EffectAttempt) -> std::io::Result<()> { Ok(()) }
/// # async fn note(_: Receipt, _: EffectAttempt) -> std::io::Result<()> { Ok(()) }
/// fn shop() -> Service {
///     Service::new()
///         .entity::<Cart>()
///         .entity::<Order>()
///         .settings(|all| all.handler_timeout(Duration::from_secs(30)))
/// }
///
/// async fn in_main(node: &regatta::ClusterNode, store: SharedStore) -> Result<Client, HostError> {
///     shop().effect(mail).host(node, store).await
/// }
///
/// async fn in_a_test(node: &regatta::ClusterNode, store: SharedStore) -> Result<Client, HostError> {
///     shop().effect(note).settings(|all| all.shards(4)).host(node, store).await
/// }
/// # fn main() {}
/// ```
#[derive(Default)]
#[must_use = "nothing is hosted before `host` is called"]
pub struct Service {
    kinds: Vec<AnyKind>,
    for_all: Vec<Box<dyn Fn(AnyKind) -> AnyKind + Send>>,
    for_one: Vec<(&'static str, ChangeOfOne)>,
}

type ChangeOfOne = Box<dyn FnOnce(AnyKind) -> AnyKind + Send>;

/// Stands for each kind of a [`Service`] in its [settings](Service::settings).
#[derive(Debug)]
#[non_exhaustive]
pub struct AllKinds;

impl Service {
    /// A service without entities.
    pub fn new() -> Self {
        Self::default()
    }

    /// Hosts the entities of this type.
    pub fn entity<E: Durable>(mut self) -> Self {
        // Two types of one kind both stay, so that `host` names the mistake.
        if !self.kinds.iter().any(|known| known.is_of::<E>()) {
            self.kinds.push(AnyKind::of::<E>());
        }
        self
    }

    /// Keeps the tables of a [`Projection`] up to date, and hosts its entities.
    pub fn projection<P: Projection>(mut self) -> Self {
        self.for_one.push((P::Entity::KIND, Box::new(AnyKind::with_projection::<P>)));
        self.entity::<P::Entity>()
    }

    /// Gives the function that does the effects of type `F`, for each entity that lists them. It replaces one that this method
    /// was given before.
    pub fn effect<F: Effect, R, X: fmt::Display>(
        mut self,
        run: impl Fn(F, EffectAttempt) -> R + Send + Sync + 'static,
    ) -> Self
    where
        R: Future<Output = Result<F::Output, X>> + Send + 'static,
    {
        let run = Arc::new(run);
        self.for_all.push(Box::new(move |kind| {
            let run = run.clone();
            kind.with_listed_effect(
                TypeId::of::<F>(),
                AnyEffect::new(move |effect, attempt| run(effect, attempt)),
            )
        }));
        self
    }

    /// Changes the settings of all kinds. A later change overrides an earlier one.
    pub fn settings(
        mut self,
        set: impl Fn(EntitiesBuilder<AllKinds>) -> EntitiesBuilder<AllKinds> + Send + 'static,
    ) -> Self {
        self.for_all.push(Box::new(move |kind| kind.changed(&set)));
        self
    }

    /// Changes the settings of one kind, and hosts it. They override those of all kinds.
    pub fn settings_of<E: Durable>(
        mut self,
        set: impl FnOnce(EntitiesBuilder<E>) -> EntitiesBuilder<E> + Send + 'static,
    ) -> Self {
        self.for_one.push((E::KIND, Box::new(|kind| kind.changed(set))));
        self.entity::<E>()
    }

    /// Hosts all kinds on this node. Give all nodes the same store. Give it to them as their
    /// [`roster`](regatta::cluster::ClusterNodeBuilder::roster) too, or set [`expect_nodes`](regatta::cluster::ClusterNodeBuilder::expect_nodes) on all.
    ///
    /// This opens the store, and waits until the node is [ready](ClusterNode::ready) and can commit. The node then hosts, and keeps
    /// running, until it leaves or is shut down. If it leaves, it hands its shards over first.
    ///
    /// It takes no shard before the projections of all kinds are built. It returns when each shard has an owner and this node has
    /// opened its own, or at most 10 s after it has begun to take shards. So begin to serve requests after it.
    ///
    /// # Errors
    /// [`HostError`]. A mistake in the declaration, such as an effect without a function, is found before the store is touched. After
    /// [`HostError::AlreadyHosted`], or if the future is dropped, some kinds may be hosted, so shut the node down.
    pub async fn host(self, node: &ClusterNode, store: impl Store) -> Result<Client, HostError> {
        self.host_with(node, Some(SharedStore::new(store))).await
    }

    /// Hosts all kinds on this node without a store, such as for sessions. It is like [`host`](Self::host), except for this:
    ///
    /// - An entity loses its state when it is unloaded or moves.
    /// - A call whose outcome is unknown is not retried.
    /// - A handler fails if it sends a message, sets a timer, requests an effect or emits an event. So do a call with an id,
    ///   [`Client::wait_until`], feeds and scans.
    /// - When `entities_max` is reached, a call to a new entity waits, and no idle entity is unloaded to make room.
    ///
    /// For kinds with and without a store, host two services on the node.
    ///
    /// # Errors
    /// [`HostError`].
    pub async fn host_in_memory(self, node: &ClusterNode) -> Result<Client, HostError> {
        self.host_with(node, None).await
    }

    async fn host_with(self, node: &ClusterNode, store: Option<SharedStore>) -> Result<Client, HostError> {
        let kinds = self.into_kinds(store.as_ref())?;

        // A handler can send only to a kind that the store has, so all are there before any handler runs.
        let mut prepared = Vec::new();
        // Collected first, so that each kind notes goodbyes while those before it wait.
        let preparations = Vec::from_iter(kinds.into_iter().map(|kind| kind.prepare(node)));
        for preparation in preparations {
            prepared.push(preparation.await?);
        }

        wait_for_shards(&Prepared::start_all(prepared).await?).await;
        Ok(Client::new(node.runtime()))
    }

    fn into_kinds(mut self, store: Option<&SharedStore>) -> Result<Vec<AnyKind>, HostError> {
        let mut kinds: Vec<AnyKind> = Vec::new();
        for kind in self.kinds {
            let name = kind.name;
            if kinds.iter().any(|other| other.name == name) {
                return Err(HostError::Declaration(format!(
                    "two entities have the kind `{name}`; give each its own"
                )));
            }

            let kind = self.for_all.iter().fold(kind.with_store(store), |kind, set| set(kind));
            let own = self.for_one.extract_if(.., |(of, _)| *of == name);
            let kind = own.fold(kind, |kind, (_, set)| set(kind));
            kind.check()?;
            kinds.push(kind);
        }
        AnyKind::check_tables(&kinds)?;
        Ok(kinds)
    }
}

impl fmt::Debug for Service {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Service").field(&Vec::from_iter(self.kinds.iter().map(|kind| kind.name))).finish()
    }
}
