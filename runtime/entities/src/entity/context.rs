//! What a handler can do. The bounds of its methods are what the compiler checks.

use std::any::Any;
use std::fmt;
use std::marker::PhantomData;
use std::time::{Duration, SystemTime};

use regatta::Runtime;
use regatta::server::{Codec, Message};
use regatta::topic::Topic;
use serde_bytes::ByteBuf;

use super::new_ids::{self, NewIds};
use super::{Accepts, Address, Awaits, CannotReject, Durable, Effect, Event, Output, Runs, Schedules};
use crate::outbox::{self, Body};
use crate::record::{TimerData, Timers};
use crate::time::unix_us_in;

/// The values that a program has given to all entities of a kind.
pub(crate) type Extensions = Vec<Box<dyn Any + Send + Sync>>;

/// What a handler of `E` can do. Its messages, effects, events and timers are committed together with its state.
///
/// A method panics if its value cannot be encoded. The handler fails if it adds [too much](crate::EntitiesBuilder::outbox_bytes_max).
pub struct Context<'a, E> {
    pub(crate) key: &'a str,
    pub(crate) runtime: &'a Runtime,
    pub(crate) extensions: &'a Extensions,
    pub(crate) sender: Option<outbox::Address<'a>>,
    /// On a host with shortcuts: the entity's ids, and the number of shards.
    pub(crate) new_ids: Option<(&'a NewIds, u32)>,

    pub(crate) timers: Timers,
    pub(crate) timer_data: TimerData,
    pub(crate) events: Vec<Event>,
    pub(crate) outputs: Vec<Output>,
    /// The encoding of the default that `delete` has left. Another default may differ, for example in the order of a hash map.
    pub(crate) deleted_state: Option<Vec<u8>>,
    /// Whether only the handler's reply is kept.
    pub(crate) is_rejected: bool,
    entity: PhantomData<fn() -> E>,
}

impl<'a, E: Durable> Context<'a, E> {
    /// That of an entity without timers.
    pub(crate) const fn new(key: &'a str, runtime: &'a Runtime, extensions: &'a Extensions) -> Self {
        Self {
            key,
            runtime,
            extensions,
            sender: None,
            new_ids: None,
            timers: Timers::new(),
            timer_data: TimerData::new(),
            events: Vec::new(),
            outputs: Vec::new(),
            deleted_state: None,
            is_rejected: false,
            entity: PhantomData,
        }
    }

    /// The key of the entity.
    #[must_use]
    pub const fn key(&self) -> &'a str {
        self.key
    }

    /// The key of the entity whose message or `ask` is being handled, if that is a `T`.
    #[must_use]
    pub fn sender<T: Durable>(&self) -> Option<&'a str> {
        self.sender.filter(|sender| sender.kind == T::KIND).map(|sender| sender.key)
    }

    /// The wall clock of the node, by which timers fire. Tests and the clock faults of a scenario control it.
    #[must_use]
    pub fn now(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_micros(self.runtime.clock().unix_us())
    }

    /// 32 hexadecimal digits that no other call returns, such as for the key of a new entity. They are no secret. A handler that
    /// runs again, as after a restore, gets other digits.
    ///
    /// An entity's first 16 ids of each minute belong to its own shard, unless its own key is such an id. A kind with the same number
    /// of shards then has the new entity on the same node, where a message reaches it within the sender's commit.
    #[must_use]
    pub fn new_id(&self) -> String {
        match self.new_ids {
            Some((ids, shards)) => ids.draw(self.runtime, self.key, shards),
            None => new_ids::anywhere(self.runtime),
        }
    }

    /// Sends a message, which takes effect exactly once. The messages from one entity to another keep their order.
    ///
    /// The handler fails unless the key is valid, and the store has the receiver's kind. A request that can be rejected needs
    /// [`ask`](Self::ask), because its error must reach a handler.
    pub fn send<T: Accepts<M>, M>(&mut self, to: Address<'_, T>, message: M)
    where
        T::Error: CannotReject,
    {
        self.post(to, Body::Request { request: encode("a message", &T::wrap(message)), wants_reply: false });
    }

    /// Does what [`send`](Self::send) does, and has the answer come to [`OnReply`](super::OnReply). This entity handles other
    /// requests in between.
    ///
    /// ```
    /// # use regatta_entities::typed::*;
    /// # use serde::{Deserialize, Serialize};
    /// # #[derive(Default, Serialize, Deserialize)] struct Wallet;
    /// # impl Durable for Wallet { const KIND: &str = "wallet"; type Event = Never; }
    /// # handlers! { Wallet { asks { Pay = "pay" } } }
    /// # #[derive(Serialize, Deserialize)] struct Pay { cents: u64 }
    /// # impl Handle<Pay> for Wallet {
    /// #     type Reply = (); type Error = ();
    /// #     async fn handle(&mut self, _: Pay, _: &mut Context<'_, Self>) -> Result<(), Stop<()>> { Ok(()) }
    /// # }
    /// # #[derive(Default, Serialize, Deserialize)] struct Ticket { is_paid: bool }
    /// # impl Durable for Ticket { const KIND: &str = "ticket"; type Event = Never; }
    /// # #[derive(Serialize, Deserialize)] struct Sell { buyer: String }
    /// handlers! {
    ///     Ticket {
    ///         messages { Sell = "sell" }
    ///         replies { Wallet: Pay }
    ///     }
    /// }
    ///
    /// impl OnMessage<Sell> for Ticket {
    ///     async fn on_message(&mut self, sell: Sell, ctx: &mut Context<'_, Self>) -> Result<(), Failure> {
    ///         ctx.ask(Wallet::at(&sell.buyer), Pay { cents: 1_500 });
    ///         Ok(())
    ///     }
    /// }
    ///
    /// impl OnReply<Wallet, Pay> for Ticket {
    ///     async fn on_reply(&mut self, answer: Answer<Wallet, Pay>, _: &mut Context<'_, Self>) -> Result<(), Failure> {
    ///         self.is_paid = answer.result.is_ok();
    ///         Ok(())
    ///     }
    /// }
    /// # fn main() {}
    /// ```
    pub fn ask<T: Accepts<R>, R>(&mut self, to: Address<'_, T>, request: R)
    where
        E: Awaits<T, R>,
    {
        self.post(to, Body::Request { request: encode("a message", &T::wrap(request)), wants_reply: true });
    }

    /// Requests an [`Effect`], which runs after the commit, at least once. Its result comes to [`OnEffect`](super::OnEffect).
    ///
    /// ```
    /// # use regatta_entities::{Effect, EffectAttempt, EffectError, typed::*};
    /// # use serde::{Deserialize, Serialize};
    /// # #[derive(Default, Serialize, Deserialize)] struct Order { has_receipt: bool }
    /// # impl Durable for Order { const KIND: &str = "order"; type Event = Never; }
    /// # async fn mail(_to: &str, _message_id: &str) -> std::io::Result<()> { Ok(()) }
    /// #[derive(Serialize, Deserialize)]
    /// struct Receipt {
    ///     to: String,
    /// }
    ///
    /// impl Effect for Receipt {
    ///     const NAME: &str = "receipt";
    ///     type Output = ();
    /// }
    ///
    /// handlers! {
    ///     Order {
    ///         effects { Receipt }
    ///     }
    /// }
    ///
    /// fn confirm(ctx: &mut Context<'_, Order>) {
    ///     ctx.effect(Receipt { to: "ann@example.com".to_owned() });
    /// }
    ///
    /// impl OnEffect<Receipt> for Order {
    ///     async fn on_effect(
    ///         &mut self,
    ///         _: Receipt,
    ///         result: Result<(), EffectError>,
    ///         _: &mut Context<'_, Self>,
    ///     ) -> Result<(), Failure> {
    ///         self.has_receipt = result.is_ok();
    ///         Ok(())
    ///     }
    /// }
    ///
    /// async fn send_receipt(receipt: Receipt, attempt: EffectAttempt) -> std::io::Result<()> {
    ///     mail(&receipt.to, attempt.idempotency_key()).await
    /// }
    ///
    /// # fn main() {
    /// let service = Service::new().entity::<Order>().effect(send_receipt);
    /// # }
    /// ```
    pub fn effect<F: Effect>(&mut self, effect: F)
    where
        E: Runs<F>,
    {
        let request = encode("an effect", &effect);
        self.outputs.push(Output::Effect { name: F::NAME, request, idempotency_key: None });
    }

    /// Does what [`effect`](Self::effect) does, with an [idempotency key](crate::EffectAttempt::idempotency_key) of your own, such as
    /// the number of an order. The handler fails unless the key has 1 to 512 bytes. Two effects with the same key both run.
    pub fn effect_with_key<F: Effect>(&mut self, effect: F, idempotency_key: impl Into<String>)
    where
        E: Runs<F>,
    {
        let request = encode("an effect", &effect);
        self.outputs.push(Output::Effect {
            name: F::NAME,
            request,
            idempotency_key: Some(idempotency_key.into()),
        });
    }

    /// Adds an event to the [feed](crate::Feed) of this kind.
    ///
    /// The handler fails if the event has more than 256 KiB.
    pub fn emit(&mut self, event: E::Event) {
        self.outputs.push(Output::Event(encode("an event", &event)));
    }

    /// Has [`OnTimer`](super::OnTimer) called with this value after `delay`, on whichever node the entity is then.
    ///
    /// An entity has one timer of each type, so this replaces an earlier one. For many deadlines, give each its own entity, or keep
    /// them in the state and set the timer to the earliest.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use regatta_entities::typed::*;
    /// # use serde::{Deserialize, Serialize};
    /// # #[derive(Default, Serialize, Deserialize)] struct Cart;
    /// # impl Durable for Cart { const KIND: &str = "cart"; type Event = Never; }
    /// #[derive(Serialize, Deserialize)]
    /// struct Abandoned;
    ///
    /// handlers! {
    ///     Cart {
    ///         timers { Abandoned = "abandoned" }
    ///     }
    /// }
    ///
    /// fn keep_for_a_day(ctx: &mut Context<'_, Cart>) {
    ///     ctx.set_timer(Duration::from_hours(24), Abandoned);
    /// }
    ///
    /// impl OnTimer<Abandoned> for Cart {
    ///     async fn on_timer(&mut self, _: Abandoned, ctx: &mut Context<'_, Self>) -> Result<(), Failure> {
    ///         ctx.delete(self);
    ///         Ok(())
    ///     }
    /// }
    /// # fn main() {}
    /// ```
    pub fn set_timer<T: Message>(&mut self, delay: Duration, timer: T)
    where
        E: Schedules<T>,
    {
        let name = <E as Schedules<T>>::NAME;
        self.timers.insert(name.to_owned(), unix_us_in(self.runtime, delay));
        self.timer_data.insert(name.to_owned(), encode("the data of a timer", &timer).into());
    }

    /// Cancels the timer of this type. Returns whether it was set.
    pub fn cancel_timer<T>(&mut self) -> bool
    where
        E: Schedules<T>,
    {
        let name = <E as Schedules<T>>::NAME;
        self.timer_data.remove(name);
        self.timers.remove(name).is_some()
    }

    /// Resets `state` to its default, cancels all timers, and returns the state that the entity had. Write `ctx.delete(self)`.
    ///
    /// What the handler sets afterwards stays. Its reply, messages, effects and events are still sent. The store keeps the key and
    /// the recent replies for ten minutes more, so that no retry takes effect twice.
    /// A later request that writes the record starts those ten minutes again.
    pub fn delete(&mut self, state: &mut E) -> E {
        let before = std::mem::take(state);
        self.deleted_state = Codec::Cbor.encode(state).ok();
        self.timers.clear();
        self.timer_data.clear();
        before
    }

    /// Publishes an event to a topic after the commit, at most once. [`emit`](Self::emit) loses none.
    ///
    /// The events of an entity keep their order while it stays on its node.
    pub fn publish<T: Message>(&mut self, topic: &Topic<T>, event: &T) {
        let encoded =
            topic.encode(event).unwrap_or_else(|error| panic!("an event cannot be encoded: {error}"));
        self.events.push((topic.name().clone(), encoded));
    }

    /// The value of this type that the [settings](crate::EntitiesBuilder::extension) have, such as a configuration.
    #[must_use]
    pub fn extension<T: Any>(&self) -> Option<&'a T> {
        self.extensions.iter().rev().find_map(|value| value.downcast_ref())
    }

    /// The runtime of the node, to call servers. What a handler does through it is not undone, and may happen more than once.
    #[must_use]
    pub const fn runtime(&self) -> &'a Runtime {
        self.runtime
    }

    /// Removes a timer that is due, and returns its data.
    pub(crate) fn take_due(&mut self, name: &str) -> Option<ByteBuf> {
        self.timers.remove(name);
        self.timer_data.remove(name)
    }

    fn post<T: Durable>(&mut self, to: Address<'_, T>, body: Body) {
        self.outputs.push(Output::Message { kind: T::KIND, key: to.key.to_owned(), body });
    }
}

impl<E: Durable> fmt::Debug for Context<'_, E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Context").field(&E::at(self.key())).finish()
    }
}

fn encode(what: &str, value: &impl Message) -> Vec<u8> {
    Codec::Cbor.encode(value).unwrap_or_else(|error| panic!("{what} cannot be encoded: {error}"))
}
