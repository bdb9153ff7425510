//! What a program implements, and what its handlers can do.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::time::{Duration, SystemTime};

use regatta::server::{Codec, CodecError, Message};
use regatta::topic::Topic;
use regatta::{Bytes, Name, Runtime};
use serde::de::DeserializeOwned;

use crate::time::unix_us_in;

/// A stateful thing with a key. The value is its state: it starts as the default, and is stored whenever a handler has
/// changed it. Mark fields that are no state with `#[serde(skip)]`. The default is not stored, so it must mean the
/// same in every build.
///
/// A handler can run more than once for a request, and can see changes that a failure then takes back. Only its changes to
/// `self` and what it does through its [`EntityContext`] happen once, and after the commit. If it panics, they are undone.
///
/// See the [crate](crate) for an example.
pub trait Entity: Message + Default {
    /// Tells these entities from others, in the cluster and in the store: 1 to 64 of `a-z`, `0-9`, `-` and `_`.
    const KIND: &'static str;

    /// The version of the state. Raise it with each change of the fields: a build refuses state of a later version, where
    /// it would otherwise drop the fields that it does not know.
    const VERSION: u32 = 1;

    /// A request.
    type Call: Message;
    /// The reply to it.
    type Reply: Message;

    /// Handles a request. The entity handles nothing else in the meantime, so a call that leads back to it [fails](crate::Cause::Cycle).
    fn call(
        &mut self,
        request: Self::Call,
        ctx: &mut EntityContext<'_>,
    ) -> impl Future<Output = Self::Reply> + Send;

    /// Handles a [timer](EntityContext::set_timer) that is due. The default does nothing.
    fn timer(&mut self, name: &str, ctx: &mut EntityContext<'_>) -> impl Future<Output = ()> + Send {
        let _ = (name, ctx);
        async {}
    }

    /// Reads state of an earlier [version](Self::VERSION). The default decodes it as the current type, which is enough for
    /// new fields that are an `Option` or have `#[serde(default)]`.
    ///
    /// ```
    /// # use regatta_entities::{Entity, EntityContext, StoredState};
    /// # use serde::{Deserialize, Serialize};
    /// #[derive(Default, Serialize, Deserialize)]
    /// struct Account {
    ///     cents: u64,
    /// }
    ///
    /// #[derive(Deserialize)]
    /// struct InEuros {
    ///     euros: u64,
    /// }
    ///
    /// impl Entity for Account {
    ///     const KIND: &'static str = "account";
    ///     const VERSION: u32 = 2;
    /// #   type Call = ();
    /// #   type Reply = ();
    /// #   async fn call(&mut self, (): (), _: &mut EntityContext<'_>) {}
    ///
    ///     fn migrate(stored: StoredState<'_>) -> Result<Self, regatta::server::CodecError> {
    ///         Ok(Self { cents: 100 * stored.decode::<InEuros>()?.euros })
    ///     }
    /// }
    /// ```
    ///
    /// # Errors
    /// The state cannot be read. It stays in the store, and calls to the entity fail.
    fn migrate(stored: StoredState<'_>) -> Result<Self, CodecError> {
        stored.decode()
    }
}

/// The state of an entity as an earlier build has stored it: see [`Entity::migrate`].
#[derive(Debug, Clone, Copy)]
pub struct StoredState<'a> {
    pub(crate) version: u32,
    pub(crate) bytes: &'a [u8],
}

impl StoredState<'_> {
    /// The [`Entity::VERSION`] of that build.
    #[must_use]
    pub const fn version(&self) -> u32 {
        self.version
    }

    /// Decodes it.
    ///
    /// # Errors
    /// It is not a `T`.
    pub fn decode<T: DeserializeOwned>(&self) -> Result<T, CodecError> {
        Codec::Cbor.decode(self.bytes)
    }
}

/// The timers of an entity: when each is due, in microseconds since 1970.
pub(crate) type Timers = BTreeMap<String, u64>;

/// An encoded event, and the group of its topic.
pub(crate) type Event = (Name, Bytes);

/// The values that a program has given to all entities of a kind.
pub(crate) type Extensions = Vec<Box<dyn Any + Send + Sync>>;

/// What a handler of an [`Entity`] can do. Timers and events take effect together with the state.
pub struct EntityContext<'a> {
    pub(crate) key: &'a str,
    pub(crate) runtime: &'a Runtime,
    pub(crate) extensions: &'a Extensions,
    /// `None` without a store.
    pub(crate) timers: Option<Timers>,
    pub(crate) events: Vec<Event>,
    pub(crate) is_deleted: bool,
}

impl<'a> EntityContext<'a> {
    /// The key of the entity.
    #[must_use]
    pub const fn key(&self) -> &'a str {
        self.key
    }

    /// The runtime of the node, to call servers and other entities.
    #[must_use]
    pub const fn runtime(&self) -> &'a Runtime {
        self.runtime
    }

    /// The wall clock of the node, by which timers fire. Tests and the clock faults of a scenario control it in every world.
    #[must_use]
    pub fn now(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_micros(self.runtime.clock().unix_us())
    }

    /// Deletes the state and all timers when this handler returns. Its reply and its events are still sent, and the next
    /// call meets the default.
    ///
    /// The store keeps the key and the recent replies for ten minutes more, so that no retry takes effect twice.
    pub const fn delete(&mut self) {
        self.is_deleted = true;
    }

    /// The value of this type that the [builder](crate::EntitiesBuilder::extension) was given.
    #[must_use]
    pub fn extension<T: Any>(&self) -> Option<&'a T> {
        self.extensions.iter().rev().find_map(|value| value.downcast_ref())
    }

    /// Has [`Entity::timer`] called with this name after `delay`, on whichever node the entity is then, and even if it has
    /// stopped. This replaces a timer of the same name.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use regatta_entities::{Entity, EntityContext};
    /// #[derive(Default, serde::Serialize, serde::Deserialize)]
    /// struct Cart(Vec<String>);
    ///
    /// impl Entity for Cart {
    /// #   const KIND: &'static str = "cart";
    /// #   type Call = String;
    /// #   type Reply = ();
    ///     async fn call(&mut self, item: String, ctx: &mut EntityContext<'_>) {
    ///         self.0.push(item);
    ///         ctx.set_timer("abandoned", Duration::from_secs(24 * 3_600));
    ///     }
    ///
    ///     async fn timer(&mut self, _name: &str, _: &mut EntityContext<'_>) {
    ///         self.0.clear();
    ///     }
    /// }
    /// ```
    ///
    /// # Panics
    /// If the entity has no store, if it would have more than 64 timers, or if the name has more than 255 bytes.
    pub fn set_timer(&mut self, name: &str, delay: Duration) {
        let timers = self.timers.as_mut().expect("only entities with a store have timers");
        timers.insert(name.to_owned(), unix_us_in(self.runtime, delay));
        assert!(timers.len() <= TIMERS_MAX, "an entity has at most {TIMERS_MAX} timers");
        assert!(
            name.len() <= TIMER_NAME_BYTES_MAX,
            "the name of a timer has at most {TIMER_NAME_BYTES_MAX} bytes"
        );
    }

    /// Cancels a timer. Returns whether it was set.
    pub fn cancel_timer(&mut self, name: &str) -> bool {
        self.timers.as_mut().is_some_and(|timers| timers.remove(name).is_some())
    }

    /// Publishes an event after the commit. The events of an entity keep their order while it stays on its node. They are
    /// sent at most once: a failure right after the commit loses them.
    ///
    /// # Panics
    /// If the event cannot be encoded.
    pub fn publish<T: Message>(&mut self, topic: &Topic<T>, event: &T) {
        let encoded =
            topic.encode(event).unwrap_or_else(|error| panic!("an event cannot be encoded: {error}"));
        self.events.push((topic.name().clone(), encoded));
    }
}

impl fmt::Debug for EntityContext<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EntityContext").field("key", &self.key).finish_non_exhaustive()
    }
}

const TIMERS_MAX: usize = 64;
const TIMER_NAME_BYTES_MAX: usize = 255;
