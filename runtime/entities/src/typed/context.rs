//! What a typed handler can do. The bounds of its methods are what the compiler checks.

use std::any::Any;
use std::fmt;
use std::marker::PhantomData;
use std::time::{Duration, SystemTime};

use regatta::Runtime;
use regatta::server::Message;
use regatta::topic::Topic;

use super::test_entity::Neighbours;
use super::{
    Accepts, Address, AnyRequest, Awaits, CannotReject, Client, Durable, Runs, Schedules, View, Viewable,
};
use crate::entity::new_ids;
use crate::entity::{Effect, EntityContext};
use crate::error::EntityError;

/// What a handler of `E` can do. Its messages, effects, events and timers are committed together with its state.
///
/// A method panics if its value cannot be encoded. The handler fails if it adds [too much](crate::EntitiesBuilder::outbox_bytes_max).
pub struct Context<'a, E> {
    pub(super) inner: EntityContext<'a>,
    entity: PhantomData<fn() -> E>,
}

impl<'a, E: Durable> Context<'a, E> {
    pub(super) const fn new(inner: EntityContext<'a>) -> Self {
        Self { inner, entity: PhantomData }
    }

    /// The key of the entity.
    #[must_use]
    pub const fn key(&self) -> &'a str {
        self.inner.key()
    }

    /// The key of the entity whose message or `ask` is being handled, if that is a `T`.
    #[must_use]
    pub fn sender<T: Durable>(&self) -> Option<&'a str> {
        self.inner.sender().filter(|(kind, _)| *kind == T::KIND).map(|(_, key)| key)
    }

    /// The wall clock of the node, by which timers fire. Tests and the clock faults of a scenario control it.
    #[must_use]
    pub fn now(&self) -> SystemTime {
        self.inner.now()
    }

    /// 32 hexadecimal digits that no other call returns, such as for the key of a new entity. They are no secret. A handler that
    /// runs again, as after a restore, gets other digits.
    ///
    /// An entity's first 16 ids of each minute belong to its own shard, unless its own key is such an id. A kind with the same number
    /// of shards then has the new entity on the same node, where a message reaches it within the sender's commit.
    #[must_use]
    pub fn new_id(&self) -> String {
        let runtime = self.inner.runtime;
        match self.inner.new_ids {
            Some((ids, shards)) => ids.draw(runtime, self.inner.key, shards),
            None => new_ids::anywhere(runtime),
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
        self.inner.send::<T>(to.key, AnyRequest::new(message));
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
        self.inner.ask::<T>(to.key, AnyRequest::new(request));
    }

    /// Reads another entity at once. This entity handles nothing else in the meantime.
    ///
    /// # Errors
    /// [`EntityError`]: the other entity has not answered within 10 s, or waits for this one.
    pub fn view<T: Viewable<R>, R: Message>(
        &self,
        of: Address<'_, T>,
        request: R,
    ) -> impl Future<Output = Result<<T as View<R>>::Reply, EntityError>> + Send {
        let neighbours = self.inner.extension::<Neighbours>();
        let runtime = self.inner.runtime;
        async move {
            match neighbours {
                Some(neighbours) => Ok(neighbours.state::<T>(of.key).view(request)),
                None => Client::new(runtime).view(of, request).await,
            }
        }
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
        self.inner.effect(effect);
    }

    /// Does what [`effect`](Self::effect) does, with an [idempotency key](crate::EffectAttempt::idempotency_key) of your own, such as
    /// the number of an order. The handler fails unless the key has 1 to 512 bytes.
    pub fn effect_with_key<F: Effect>(&mut self, effect: F, idempotency_key: impl Into<String>)
    where
        E: Runs<F>,
    {
        self.inner.effect_with_key(effect, idempotency_key);
    }

    /// Adds an event to the [feed](crate::Feed) of this kind.
    pub fn emit(&mut self, event: E::Event) {
        self.inner.emit::<E>(event);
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
        self.inner.set_timer_with(<E as Schedules<T>>::NAME, delay, timer);
    }

    /// Cancels the timer of this type. Returns whether it was set.
    pub fn cancel_timer<T>(&mut self) -> bool
    where
        E: Schedules<T>,
    {
        self.inner.cancel_timer(<E as Schedules<T>>::NAME)
    }

    /// Resets `state` to its default, cancels all timers, and returns the state that the entity had. Write `ctx.delete(self)`.
    ///
    /// What the handler sets afterwards stays. Its reply, messages, effects and events are still sent. The store keeps the key and
    /// the recent replies for ten minutes more, so that no retry takes effect twice.
    pub fn delete(&mut self, state: &mut E) -> E {
        self.inner.delete(state)
    }

    /// Publishes an event to a topic after the commit, at most once. [`emit`](Self::emit) loses none.
    pub fn publish<T: Message>(&mut self, topic: &Topic<T>, event: &T) {
        self.inner.publish(topic, event);
    }

    /// The value of this type that the [settings](crate::EntitiesBuilder::extension) have, such as a configuration.
    #[must_use]
    pub fn extension<T: Any>(&self) -> Option<&'a T> {
        self.inner.extension()
    }

    /// The runtime of the node, to call servers. What a handler does through it is not undone, and may happen more than once.
    #[must_use]
    pub const fn runtime(&self) -> &'a Runtime {
        self.inner.runtime
    }
}

impl<E: Durable> fmt::Debug for Context<'_, E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Context").field(&E::at(self.key())).finish()
    }
}
