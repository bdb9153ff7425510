//! Calls entities of any kind.

use std::any::TypeId;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::RwLock;
use regatta::Runtime;
use regatta::server::{CodecError, Message};

use super::test_entity::Neighbours;
use super::{Accepts, Address, Callable, Context, Durable, RequestError, View, Viewable};
use crate::caller::{Entities, Router, Sending, TIMEOUT};
use crate::entity::AnyReply;
use crate::error::{Cause, EntityError, WaitError};
use crate::time::FOREVER;

/// Calls entities of any kind, wherever they are. Clones are cheap; keep one rather than making it for each call.
///
/// [`Service::host`](super::Service::host) returns one. See the [module](super) for an example.
#[derive(Clone)]
pub struct Client {
    kinds: Arc<Kinds>,
    timeout: Duration,
}

struct Kinds {
    runtime: Runtime,
    /// One for each type that was called, because it remembers the shards of its kind. Calls that race may add one each.
    known: RwLock<Vec<(TypeId, Arc<Router>)>>,
}

impl Client {
    /// For any node or client of the cluster, whether it hosts entities or not.
    #[must_use]
    pub fn new(runtime: &Runtime) -> Self {
        Self {
            kinds: Arc::new(Kinds { runtime: runtime.clone(), known: RwLock::default() }),
            timeout: TIMEOUT,
        }
    }

    /// A copy whose calls take at most this long. The default is 10 s, which outlasts the loss of a node.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self { timeout: timeout.min(FOREVER), ..self.clone() }
    }

    /// Calls an entity. The call waits while the entity moves or its store is away, and takes effect at most once.
    ///
    /// The key has 1 to 512 bytes. Calls that are under way at the same time have no order. If the future is dropped or the time is
    /// over, the call may still take effect, unless it still waits in the entity's queue when its owner learns of that.
    ///
    /// At most 64 MiB of calls can wait in a client and its clones. Further calls fail with [`Cause::Overloaded`].
    ///
    /// # Errors
    /// [`RequestError`]: the entity has rejected the request, or has not answered.
    pub async fn call<E: Callable<R>, R>(
        &self,
        to: Address<'_, E>,
        request: R,
    ) -> Result<<E as Accepts<R>>::Reply, RequestError<E::Error>> {
        self.answer(to, None, request).await?.map_err(RequestError::Rejected)
    }

    /// Does what [`call`](Self::call) does, at most once for an id that the caller chooses. A later call to this entity with the same
    /// id, from any node, gets the first reply or rejection. The id has 1 to 512 bytes, and is remembered for 24 to 48 hours.
    ///
    /// A call that has had no effect because it failed does not use the id up. A repeat, and any such call to an entity with many ids,
    /// waits for the entity's previous commit and then reads from the store.
    ///
    /// # Errors
    /// [`RequestError`]. Its cause is [`Cause::IdReused`] if the request differs from the first. The owner compares
    /// them as its build reads them. The order of a map does not count, but that of a `HashSet` does.
    pub async fn call_once<E: Callable<R>, R>(
        &self,
        to: Address<'_, E>,
        id: impl Into<IdempotencyKey>,
        request: R,
    ) -> Result<<E as Accepts<R>>::Reply, RequestError<E::Error>> {
        self.answer(to, id.into().0, request).await?.map_err(RequestError::Rejected)
    }

    /// Prepares a call that can be sent again, as the caller does by itself after an unknown outcome. Tests of the host use it to
    /// choose the moment of that retry.
    #[doc(hidden)]
    pub fn request<E: Callable<R>, R>(
        &self,
        to: Address<'_, E>,
        request: R,
    ) -> Result<Repeatable<E, R>, EntityError> {
        let entities = self.kind::<E>();
        let sending = entities.prepare(to.key, None, &E::wrap(request))?;
        Ok(Repeatable { entities, key: to.key.to_owned(), sending, request: PhantomData })
    }

    /// Waits until the committed state of an entity meets a condition, and returns that state. Use it to answer with the result
    /// of work that goes on after a call.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use regatta_entities::{WaitError, typed::*};
    /// # use serde::{Deserialize, Serialize};
    /// # #[derive(Default, Serialize, Deserialize)] struct Ticket { is_paid: Option<bool> }
    /// # impl Durable for Ticket { const KIND: &str = "ticket"; type Event = Never; }
    /// # handlers! { Ticket {} }
    /// async fn is_paid(client: &Client, id: &str) -> Result<bool, WaitError> {
    ///     let client = client.with_timeout(Duration::from_secs(5));
    ///     let ticket = client.wait_until(Ticket::at(id), |ticket| ticket.is_paid.is_some()).await?;
    ///     Ok(ticket.is_paid == Some(true))
    /// }
    /// # fn main() {}
    /// ```
    ///
    /// The wait reads the state from the store: at once, after each event of the entity, and otherwise after a pause that grows
    /// from 50 to 400 ms. So it can miss a state that does not last. It does not start the entity.
    ///
    /// It goes on until the [timeout](Self::with_timeout) while shards move, hosts leave or crash, and the store is away. If this
    /// node leaves, the wait normally goes on through another host, and holds the node up for at most 5 s. Cancel safe.
    ///
    /// # Errors
    /// [`WaitError`]. No error tells whether the work is done.
    pub async fn wait_until<E: Durable>(
        &self,
        of: Address<'_, E>,
        is_met: impl FnMut(&E) -> bool,
    ) -> Result<E, WaitError> {
        self.kind::<E>().wait_until(of.key, is_met).await
    }

    /// All entities of a kind: their [feed](Entities::feed), their [states](Entities::scan), the [tables](Entities::tables) of their
    /// projections, and [erasures](Entities::erase).
    #[must_use]
    pub fn kind<E: Durable>(&self) -> Entities<E> {
        let Kinds { runtime, known } = &*self.kinds;
        // A service has few kinds, so a list is quicker than a map.
        let found =
            known.read().iter().find(|(of, _)| *of == TypeId::of::<E>()).map(|(_, router)| router.clone());
        let router = found.unwrap_or_else(|| {
            let router = Entities::<E>::new(runtime).into_router();
            known.write().push((TypeId::of::<E>(), router.clone()));
            router
        });
        Entities::with_router(router, self.timeout)
    }

    async fn answer<E: Accepts<R>, R>(
        &self,
        to: Address<'_, E>,
        id: Option<String>,
        request: R,
    ) -> Result<Answered<E, R>, EntityError> {
        let entities = self.kind::<E>();
        let mut sending = entities.prepare(to.key, id, &E::wrap(request))?;
        result_of(entities.send(to.key, &mut sending).await?)
    }
}

impl<E: Durable> Context<'_, E> {
    /// Reads another entity at once. This entity handles nothing else in the meantime.
    ///
    /// # Errors
    /// [`EntityError`]: the other entity has not answered within 10 s, or waits for this one.
    pub fn view<T: Viewable<R>, R: Message>(
        &self,
        of: Address<'_, T>,
        request: R,
    ) -> impl Future<Output = Result<<T as View<R>>::Reply, EntityError>> + Send {
        let neighbours = self.extension::<Neighbours>();
        let runtime = self.runtime;
        async move {
            match neighbours {
                Some(neighbours) => Ok(neighbours.state::<T>(of.key).view(request)),
                None => Client::new(runtime).answer(of, None, request).await.map(T::into_view),
            }
        }
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("timeout", &self.timeout).finish_non_exhaustive()
    }
}

/// See [`Client::request`].
#[doc(hidden)]
#[derive(Debug)]
pub struct Repeatable<E, R> {
    entities: Entities<E>,
    key: String,
    sending: Sending,
    request: PhantomData<fn(R)>,
}

impl<E: Callable<R>, R> Repeatable<E, R> {
    /// If the call has taken effect before, this returns the answer that it had then. Cancel safe.
    pub async fn send(&mut self) -> Result<<E as Accepts<R>>::Reply, RequestError<E::Error>> {
        result_of(self.entities.send(&self.key, &mut self.sending).await?)?.map_err(RequestError::Rejected)
    }
}

type Answered<E, R> = Result<<E as Accepts<R>>::Reply, <E as Accepts<R>>::Error>;

fn result_of<E: Accepts<R>, R>(reply: AnyReply<E>) -> Result<Answered<E, R>, EntityError> {
    reply.into_result().ok_or_else(|| EntityError {
        cause: Cause::BadReply(CodecError::new(format_args!("it is no reply to `{}`", E::NAME))),
        may_have_happened: true,
    })
}

/// The id that a caller has given its request, if any. Without one, [`Client::call_once`] is an ordinary call.
///
/// With the feature `axum`, it is an extractor for the header `Idempotency-Key`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct IdempotencyKey(pub Option<String>);

impl From<String> for IdempotencyKey {
    fn from(id: String) -> Self {
        Self(Some(id))
    }
}

impl From<&str> for IdempotencyKey {
    fn from(id: &str) -> Self {
        id.to_owned().into()
    }
}
