//! Hosts and calls one kind of entities whose handlers reject nothing, for the tests of the host.

#![allow(dead_code, reason = "each test target that includes this module uses a part of it")]

use std::any::Any;
use std::fmt::Display;
use std::marker::PhantomData;
use std::ops::Deref;
use std::time::Duration;

use regatta::{ClusterNode, Runtime};
use regatta_entities::store::{SharedStore, Store};
use regatta_entities::typed::__private::Repeatable;
use regatta_entities::typed::{Accepts, Callable, Client, Durable, Never, RequestError, Service};
use regatta_entities::{
    Effect, EffectAttempt, Entities, EntitiesBuilder, EntityError, HostError, Projection, WaitError,
};

/// A service of one kind, and its store.
pub(crate) struct Hosting<E> {
    service: Service,
    store: Option<SharedStore>,
    entity: PhantomData<fn() -> E>,
}

impl<E: Durable> Hosting<E> {
    pub(crate) fn on(store: impl Store) -> Self {
        Self::in_memory().store(store)
    }

    pub(crate) fn in_memory() -> Self {
        Self { service: Service::new().entity::<E>(), store: None, entity: PhantomData }
    }

    pub(crate) fn store(self, store: impl Store) -> Self {
        Self { store: Some(SharedStore::new(store)), ..self }
    }

    /// A later change overrides an earlier one.
    pub(crate) fn set(
        self,
        set: impl FnOnce(EntitiesBuilder<E>) -> EntitiesBuilder<E> + Send + 'static,
    ) -> Self {
        self.with(|service| service.settings_of(set))
    }

    pub(crate) fn with(self, change: impl FnOnce(Service) -> Service) -> Self {
        Self { service: change(self.service), ..self }
    }

    pub(crate) fn shards(self, shards: u32) -> Self {
        self.set(move |it| it.shards(shards))
    }

    pub(crate) fn extension(self, value: impl Any + Send + Sync) -> Self {
        self.set(|it| it.extension(value))
    }

    pub(crate) fn effect<F: Effect, R, X: Display>(
        self,
        run: impl Fn(F, EffectAttempt) -> R + Send + Sync + 'static,
    ) -> Self
    where
        R: Future<Output = Result<F::Output, X>> + Send + 'static,
    {
        self.with(|service| service.effect(run))
    }

    pub(crate) fn projection<P: Projection<Entity = E>>(self) -> Self {
        self.with(Service::projection::<P>)
    }

    pub(crate) async fn host(self, node: &ClusterNode) -> Result<Kind<E>, HostError> {
        let client = match self.store {
            Some(store) => self.service.host(node, store).await?,
            None => self.service.host_in_memory(node).await?,
        };
        Ok(Kind::of(client))
    }
}

/// A client of one kind. It dereferences to the kind's feed, scans and tables.
pub(crate) struct Kind<E> {
    client: Client,
    entities: Entities<E>,
}

impl<E: Durable> Kind<E> {
    pub(crate) fn new(runtime: &Runtime) -> Self {
        Self::of(Client::new(runtime))
    }

    pub(crate) fn of(client: Client) -> Self {
        Self { entities: client.kind(), client }
    }

    pub(crate) fn with_timeout(&self, timeout: Duration) -> Self {
        Self::of(self.client.with_timeout(timeout))
    }

    pub(crate) async fn call<R>(&self, key: &str, request: R) -> Outcome<E, R>
    where
        E: Callable<R, Error = Never>,
    {
        self.client.call(E::at(key), request).await.map_err(failure)
    }

    pub(crate) async fn call_once<R>(&self, key: &str, id: &str, request: R) -> Outcome<E, R>
    where
        E: Callable<R, Error = Never>,
    {
        self.client.call_once(E::at(key), id, request).await.map_err(failure)
    }

    pub(crate) async fn wait_until(&self, key: &str, is_met: impl FnMut(&E) -> bool) -> Result<E, WaitError> {
        self.client.wait_until(E::at(key), is_met).await
    }

    pub(crate) fn request<R>(&self, key: &str, request: R) -> Request<E, R>
    where
        E: Callable<R>,
    {
        Request(self.client.request(E::at(key), request).expect("the key and the request are valid"))
    }
}

impl<E> Clone for Kind<E> {
    fn clone(&self) -> Self {
        Self { client: self.client.clone(), entities: self.entities.clone() }
    }
}

impl<E> std::fmt::Debug for Kind<E> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.entities.fmt(f)
    }
}

impl<E> Deref for Kind<E> {
    type Target = Entities<E>;

    fn deref(&self) -> &Entities<E> {
        &self.entities
    }
}

/// A call that keeps its id however often it is sent.
pub(crate) struct Request<E, R>(Repeatable<E, R>);

impl<E: Callable<R, Error = Never>, R> Request<E, R> {
    pub(crate) async fn send(&mut self) -> Outcome<E, R> {
        self.0.send().await.map_err(failure)
    }
}

type Outcome<E, R> = Result<<E as Accepts<R>>::Reply, EntityError>;

fn failure(error: RequestError<Never>) -> EntityError {
    let (RequestError::NotDone(error) | RequestError::Unknown(error)) = error;
    error
}
