//! What a handler can do.

use std::any::Any;
use std::fmt;
use std::time::{Duration, SystemTime};

use regatta::server::{Codec, Message};
use regatta::topic::Topic;
use regatta::{Bytes, Name, Runtime};
use serde_bytes::ByteBuf;

use super::Entity;
use super::new_ids::NewIds;
use super::outputs::{Output, encode};
use crate::outbox::Address;
use crate::record::{TimerData, Timers};
use crate::time::unix_us_in;

/// An encoded event, and the group of its topic.
pub(crate) type Event = (Name, Bytes);

/// The values that a program has given to all entities of a kind.
pub(crate) type Extensions = Vec<Box<dyn Any + Send + Sync>>;

/// What a handler of an [`Entity`] can do. Timers, events, messages and effects take effect together with the state.
pub struct EntityContext<'a> {
    pub(crate) key: &'a str,
    pub(crate) runtime: &'a Runtime,
    pub(crate) extensions: &'a Extensions,
    /// `None` without a store.
    pub(crate) timers: Option<Timers>,
    pub(crate) events: Vec<Event>,
    pub(crate) timer_data: TimerData,
    /// That of the timer which is being handled.
    pub(crate) due_data: Option<ByteBuf>,
    pub(crate) sender: Option<Address<'a>>,
    pub(crate) outputs: Vec<Output>,
    /// The encoding of the default that `delete` has left. Another default may differ, for example in the order of a hash map.
    pub(crate) deleted_state: Option<Vec<u8>>,
    /// Whether the request is a message whose sender gets no reply.
    pub(crate) is_one_way: bool,
    pub(crate) ending: Ending,
    /// On a host with shortcuts: the entity's ids, and the number of shards.
    pub(crate) new_ids: Option<(&'a NewIds, u32)>,
}

/// What the host does with a handler that has returned.
pub(crate) enum Ending {
    Commit,
    /// It keeps only the reply.
    Undo,
    /// It does what it does after a panic, for this reason.
    Fail(String),
}

impl<'a> EntityContext<'a> {
    /// That of an entity without timers.
    pub(crate) const fn new(key: &'a str, runtime: &'a Runtime, extensions: &'a Extensions) -> Self {
        Self {
            key,
            runtime,
            extensions,
            timers: None,
            events: Vec::new(),
            timer_data: TimerData::new(),
            due_data: None,
            sender: None,
            outputs: Vec::new(),
            deleted_state: None,
            is_one_way: false,
            ending: Ending::Commit,
            new_ids: None,
        }
    }

    /// Moves it out, for a context that wraps it and puts it back. That one then needs only one lifetime.
    pub(crate) fn lend(&mut self) -> Self {
        std::mem::replace(self, Self::new(self.key, self.runtime, self.extensions))
    }

    /// Fails if the handler has asked for that.
    pub(crate) fn check_ending(&self) -> Result<(), String> {
        match &self.ending {
            Ending::Fail(reason) => Err(format!("has failed: {reason}")),
            Ending::Commit | Ending::Undo => Ok(()),
        }
    }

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

    /// Resets `state` to its default, cancels all timers, and returns the state that the entity had. Write `ctx.delete(self)`.
    ///
    /// What the handler sets afterwards stays. Its reply and its events are still sent. The store keeps the key and the recent
    /// replies for ten minutes more, so that no retry takes effect twice.
    pub fn delete<E: Entity>(&mut self, state: &mut E) -> E {
        let before = std::mem::take(state);
        self.deleted_state = Codec::Cbor.encode(state).ok();
        self.timers.iter_mut().for_each(Timers::clear);
        self.timer_data.clear();
        before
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
        self.timer_data.remove(name);
        assert!(timers.len() <= TIMERS_MAX, "an entity has at most {TIMERS_MAX} timers");
        assert!(
            name.len() <= TIMER_NAME_BYTES_MAX,
            "the name of a timer has at most {TIMER_NAME_BYTES_MAX} bytes"
        );
    }

    /// Does what [`set_timer`](Self::set_timer) does, with [data for its handler](Self::timer_data). This needs the
    /// [outbox](crate::EntitiesBuilder::outbox). The data of all timers together may be as large as a state.
    ///
    /// # Panics
    /// As `set_timer`, and if the data cannot be encoded.
    pub fn set_timer_with<T: Message>(&mut self, name: &str, delay: Duration, data: T) {
        self.set_timer(name, delay);
        self.timer_data.insert(name.to_owned(), encode("the data of a timer", &data).into());
    }

    /// In [`Entity::timer`], the data that the timer was [set with](Self::set_timer_with), if any.
    ///
    /// # Panics
    /// If the data is not a `T`. The timer then keeps it, and fires again.
    #[must_use]
    pub fn timer_data<T: Message>(&self) -> Option<T> {
        let data = Codec::Cbor.decode(self.due_data.as_ref()?);
        Some(data.unwrap_or_else(|error| panic!("the data of a timer cannot be decoded: {error}")))
    }

    /// Cancels a timer. Returns whether it was set.
    pub fn cancel_timer(&mut self, name: &str) -> bool {
        self.timer_data.remove(name);
        self.timers.as_mut().is_some_and(|timers| timers.remove(name).is_some())
    }

    /// Publishes an event after the commit. The events of an entity keep their order while it stays on its node. They are
    /// sent at most once: a failure right after the commit loses them. [`emit`](Self::emit) loses none.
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
