//! Runs the handlers of one entity without a node or a store.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use regatta::server::{Codec, Message};
use regatta::{Clock, Runtime};

use super::{
    Accepts, Address, Answer, AskError, Awaits, Callable, Context, Durable, Failure, OnEffect, OnReply, Runs,
    Schedules, Stop, StoredTimer,
};
use crate::entity::{Effect, EffectError, Extensions, Output};
use crate::outbox::{self, Body};
use crate::protocol::is_key;
use crate::record::{TimerData, Timers};

/// One entity in a unit test. The test calls its handlers, and sees its state, messages, effects, events and timers.
///
/// As on a host, an error undoes the handler, and the state and all values pass through their encoding. Time stands still until the
/// test [advances](Self::advance) it. The limits on sizes are not checked.
///
/// ```
/// # use regatta_entities::typed::*;
/// # use serde::{Deserialize, Serialize};
/// # #[derive(Default, Serialize, Deserialize)] struct Wallet;
/// # impl Durable for Wallet { const KIND: &str = "wallet"; type Event = Never; }
/// # handlers! { Wallet { asks { Pay = "pay" } } }
/// # #[derive(Debug, PartialEq, Serialize, Deserialize)] struct Pay { cents: u64 }
/// # #[derive(Serialize, Deserialize)] struct TooPoor;
/// # impl Handle<Pay> for Wallet {
/// #     type Reply = (); type Error = TooPoor;
/// #     async fn handle(&mut self, _: Pay, _: &mut Context<'_, Self>) -> Result<(), Stop<TooPoor>> { Ok(()) }
/// # }
/// # #[derive(Default, Serialize, Deserialize)] struct Ticket { is_paid: bool }
/// # impl Durable for Ticket { const KIND: &str = "ticket"; type Event = Never; }
/// # #[derive(Serialize, Deserialize)] struct Sell { buyer: String }
/// # handlers! { Ticket { calls { Sell = "sell" } replies { Wallet: Pay } } }
/// # impl Handle<Sell> for Ticket {
/// #     type Reply = (); type Error = Never;
/// #     async fn handle(&mut self, sell: Sell, ctx: &mut Context<'_, Self>) -> Result<(), Stop<Never>> {
/// #         Ok(ctx.ask(Wallet::at(&sell.buyer), Pay { cents: 1_500 }))
/// #     }
/// # }
/// # impl OnReply<Wallet, Pay> for Ticket {
/// #     async fn on_reply(&mut self, answer: Answer<Wallet, Pay>, _: &mut Context<'_, Self>) -> Result<(), Failure> {
/// #         Ok(self.is_paid = answer.result.is_ok())
/// #     }
/// # }
/// # #[tokio::main(flavor = "current_thread")] async fn main() {
/// let mut ticket = TestEntity::<Ticket>::new("a1");
/// ticket.call(Sell { buyer: "ann".to_owned() }).await.unwrap();
/// assert_eq!(ticket.asks::<Wallet, Pay>(), [("ann".to_owned(), Pay { cents: 1_500 })]);
///
/// ticket.answer::<Wallet, Pay>(Err(AskError::Rejected(TooPoor))).await.unwrap();
/// assert!(!ticket.state().is_paid);
/// # }
/// ```
pub struct TestEntity<E> {
    state: E,
    world: World,
    timers: Timers,
    timer_data: TimerData,
    /// All that has been committed, and that the test has not taken, answered or finished.
    outputs: Vec<Output>,
}

/// What a handler borrows.
struct World {
    key: String,
    clock: Arc<TestClock>,
    runtime: Runtime,
    /// The first is the [`Neighbours`].
    extensions: Extensions,
}

/// The states that [`Context::view`] reads in a test, by kind and key.
#[derive(Default)]
pub(super) struct Neighbours(BTreeMap<(&'static str, String), Vec<u8>>);

struct TestClock(AtomicU64);

impl<E: Durable> TestEntity<E> {
    /// The entity with this key, in its default state.
    #[must_use]
    pub fn new(key: &str) -> Self {
        Self::with_state(key, E::default())
    }

    /// The entity with this key and this state.
    #[must_use]
    pub fn with_state(key: &str, state: E) -> Self {
        let clock = Arc::new(TestClock(START_US.into()));
        let runtime = Runtime::builder().clock(clock.clone()).build();
        let extensions: Extensions = vec![Box::new(Neighbours::default())];
        Self {
            state,
            world: World { key: key.to_owned(), clock, runtime, extensions },
            timers: Timers::new(),
            timer_data: TimerData::new(),
            outputs: Vec::new(),
        }
    }

    /// Gives handlers a value for [`Context::extension`].
    #[must_use]
    pub fn extension(mut self, value: impl Any + Send + Sync) -> Self {
        self.world.extensions.push(Box::new(value));
        self
    }

    /// Sets the state that [`Context::view`] finds in another entity. All others have their default.
    #[must_use]
    pub fn beside<T: Durable>(mut self, other: Address<'_, T>, state: &T) -> Self {
        let Neighbours(states) = self.world.extensions[0].downcast_mut().expect("they are the first");
        states.insert((T::KIND, other.key.to_owned()), encoded(state));
        self
    }

    /// The committed state.
    pub const fn state(&self) -> &E {
        &self.state
    }

    /// Makes a request as a client would.
    ///
    /// # Errors
    /// That of the handler, which is undone.
    pub async fn call<R: Message>(&mut self, request: R) -> Result<<E as Accepts<R>>::Reply, Stop<E::Error>>
    where
        E: Callable<R>,
    {
        self.request(None, request).await
    }

    /// Delivers a message or an `ask` of another entity.
    ///
    /// # Errors
    /// That of the handler, which is undone.
    pub async fn receive<T: Durable, R: Message>(
        &mut self,
        from: Address<'_, T>,
        request: R,
    ) -> Result<<E as Accepts<R>>::Reply, Stop<E::Error>>
    where
        E: Accepts<R>,
    {
        self.request(Some(outbox::Address { kind: T::KIND, key: from.key }), request).await
    }

    /// Takes the messages of this type that the entity has [sent](Context::send), each with the key of its receiver.
    pub fn take_sent<T: Accepts<M>, M>(&mut self) -> Vec<(String, M)> {
        let taken = self.outputs.extract_if(.., |output| message::<T, M>(output, false).is_some());
        taken.filter_map(|output| message::<T, M>(&output, false)).collect()
    }

    /// The [asks](Context::ask) of this type that have no [answer](Self::answer) yet, each with the key of its receiver.
    pub fn asks<T: Accepts<R>, R>(&self) -> Vec<(String, R)> {
        self.outputs.iter().filter_map(|output| message::<T, R>(output, true)).collect()
    }

    /// Answers the oldest ask of this type.
    ///
    /// # Errors
    /// That of the handler, which is undone. The ask stays open.
    ///
    /// # Panics
    /// If there is no such ask.
    pub async fn answer<T: Accepts<R>, R>(
        &mut self,
        result: Result<<T as Accepts<R>>::Reply, AskError<T::Error>>,
    ) -> Result<(), Failure>
    where
        E: Awaits<T, R> + OnReply<T, R>,
    {
        let Some((place, (key, request))) = self.oldest(|output| message::<T, R>(output, true)) else {
            panic!("the {} has no open ask `{}` to the kind `{}`", E::KIND, T::NAME, T::KIND);
        };

        let answer = Answer { key: key.clone(), request, result };
        self.run(Some(outbox::Address { kind: T::KIND, key: &key }), async |state, ctx| {
            state.on_reply(answer, ctx).await
        })
        .await?;
        self.outputs.remove(place);
        Ok(())
    }

    /// The [effects](Context::effect) of this type that the test has not [finished](Self::finish) yet.
    pub fn effects<F: Effect>(&self) -> Vec<F> {
        self.outputs.iter().filter_map(effect).collect()
    }

    /// Gives the oldest effect of this type its output, or gives it up with this reason.
    ///
    /// # Errors
    /// That of the handler, which is undone. The effect stays open.
    ///
    /// # Panics
    /// If there is no such effect.
    pub async fn finish<F: Effect>(&mut self, result: Result<F::Output, &str>) -> Result<(), Failure>
    where
        E: Runs<F> + OnEffect<F>,
    {
        let Some((place, effect)) = self.oldest(effect::<F>) else {
            panic!("the {} has not requested the effect `{}`", E::KIND, F::NAME);
        };

        let result = result.map_err(|reason| EffectError { reason: reason.to_owned(), is_cancelled: false });
        self.run(None, async |state, ctx| state.on_effect(effect, result, ctx).await).await?;
        self.outputs.remove(place);
        Ok(())
    }

    /// Takes the events that the entity has [emitted](Context::emit), in order.
    pub fn take_events(&mut self) -> Vec<E::Event> {
        let event = |output: &Output| {
            if let Output::Event(body) = output { Some(decoded(body)) } else { None }
        };
        let taken = self.outputs.extract_if(.., |output| matches!(output, Output::Event(_)));
        taken.filter_map(|output| event(&output)).collect()
    }

    /// The time until the timer of this type fires, and its value, if it is set.
    pub fn timer<T: Message>(&self) -> Option<(Duration, T)>
    where
        E: Schedules<T>,
    {
        let name = <E as Schedules<T>>::NAME;
        let left_us = self.timers.get(name)?.saturating_sub(self.world.clock.unix_us());
        Some((Duration::from_micros(left_us), decoded(self.timer_data.get(name)?)))
    }

    /// Lets this time pass, and fires the timers that become due, in order.
    ///
    /// # Errors
    /// That of a handler, which is undone. Time stops there, and its timer stays due.
    pub async fn advance(&mut self, time: Duration) -> Result<(), Failure> {
        let until_us =
            self.world.clock.unix_us().saturating_add(time.as_micros().try_into().unwrap_or(u64::MAX));
        loop {
            let next = self.timers.iter().map(|(name, due_us)| (*due_us, name.clone())).min();
            let Some((due_us, name)) = next.filter(|(due_us, _)| *due_us <= until_us) else { break };
            self.world.clock.0.fetch_max(due_us, Ordering::SeqCst);

            let fire = async |state: &mut E, ctx: &mut Context<'_, E>| {
                let data = ctx.take_due(&name);
                state
                    .take_timer(StoredTimer { name: &name, data: data.as_deref().map(Vec::as_slice) }, ctx)
                    .await
            };
            self.run(None, fire).await?;
        }
        self.world.clock.0.store(until_us, Ordering::SeqCst);
        Ok(())
    }

    async fn request<R: Message>(
        &mut self,
        sender: Option<outbox::Address<'_>>,
        request: R,
    ) -> Result<<E as Accepts<R>>::Reply, Stop<E::Error>>
    where
        E: Accepts<R>,
    {
        let request = E::wrap(decoded(&encoded(&request)));
        let handled = self.run(sender, async |state, ctx| state.take_request(request, ctx).await).await;
        let reply = decoded(&encoded(&handled.map_err(Stop::Failed)?));
        E::unwrap_reply(reply).expect("a request gets its own reply").map_err(Stop::Rejected)
    }

    /// Runs a handler on a copy of the state, and keeps what it has done unless it is undone.
    async fn run<T>(
        &mut self,
        sender: Option<outbox::Address<'_>>,
        handler: impl AsyncFnOnce(&mut E, &mut Context<'_, E>) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let World { key, runtime, extensions, .. } = &self.world;
        let mut ctx = Context::new(key, runtime, extensions);
        ctx.timers.clone_from(&self.timers);
        ctx.timer_data.clone_from(&self.timer_data);
        ctx.sender = sender;
        let mut state = decoded(&encoded(&self.state));
        let output = handler(&mut state, &mut ctx).await?;

        if !ctx.is_rejected {
            check_keys(&ctx.outputs)?;
            self.outputs.extend(ctx.outputs);
            self.timers = ctx.timers;
            self.timer_data = ctx.timer_data;
            self.state = decoded(&encoded(&state));
        }
        Ok(output)
    }

    fn oldest<T>(&self, read: impl Fn(&Output) -> Option<T>) -> Option<(usize, T)> {
        self.outputs.iter().enumerate().find_map(|(place, output)| Some((place, read(output)?)))
    }
}

impl<E: Durable> fmt::Debug for TestEntity<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TestEntity").field(&E::at(&self.world.key)).finish()
    }
}

impl Neighbours {
    pub(super) fn state<T: Durable>(&self, key: &str) -> T {
        self.0.get(&(T::KIND, key.to_owned())).map(|state| decoded(state)).unwrap_or_default()
    }
}

impl Clock for TestClock {
    fn unix_us(&self) -> u64 {
        self.0.load(Ordering::SeqCst)
    }
}

/// Fails where a host would, for a key that is not valid.
fn check_keys(outputs: &[Output]) -> Result<(), Failure> {
    for output in outputs {
        if let Output::Message { key, .. } | Output::Effect { idempotency_key: Some(key), .. } = output
            && !is_key(key)
        {
            return Err(Failure::new(format_args!("it uses a key of {} bytes; use 1 to 512", key.len())));
        }
    }
    Ok(())
}

/// The receiver's key and the request, if the output is such an ask or such a plain message.
fn message<T: Accepts<R>, R>(output: &Output, is_ask: bool) -> Option<(String, R)> {
    let Output::Message { kind, key, body: Body::Request { request, wants_reply } } = output else {
        return None;
    };
    let request = (*kind == T::KIND && *wants_reply == is_ask).then(|| decoded(request))?;
    Some((key.clone(), T::unwrap(request)?))
}

fn effect<F: Effect>(output: &Output) -> Option<F> {
    let Output::Effect { name, request, .. } = output else { return None };
    (*name == F::NAME).then(|| decoded(request))
}

fn encoded<T: Message>(value: &T) -> Vec<u8> {
    let encoded = Codec::Cbor.encode(value);
    encoded.unwrap_or_else(|error| panic!("a `{}` cannot be encoded: {error}", std::any::type_name::<T>()))
}

fn decoded<T: Message>(bytes: &[u8]) -> T {
    let decoded = Codec::Cbor.decode(bytes);
    decoded.unwrap_or_else(|error| panic!("a `{}` cannot be read again: {error}", std::any::type_name::<T>()))
}

/// The start of 2030 in UTC. It is fixed, so that a test repeats.
const START_US: u64 = 1_893_456_000_000_000;
