//! An entity that notes what happens to it, and uses its outbox on request.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use futures_util::future::BoxFuture;
use regatta::always;
use regatta_entities::typed::{
    Answer, AskError, Context, Durable, Failure, Handle, Never, OnEffect, OnReply, OnTimer, Stop, handlers,
};
use regatta_entities::{Effect, EffectError, Feed, QueryError, Rate, Start};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout};

use super::ms;
use crate::kind::Kind;
use crate::{Counter, Operation};

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Pad {
    pub(crate) notes: Vec<String>,
}

/// The reply to each has the notes.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Do {
    Read,
    /// Also emits the note.
    Note(String),
    /// The same, but it fails until the extension `Arc<AtomicBool>` is set.
    NotePicky(String),
    Emit(String),
    Send(String, Vec<Do>),
    Ask(String, Box<Do>),
    SendToCounter,
    AskCounter,
    Mail(Mail),
    MailWithKey(String),
    /// Requests so many effects, each of which takes this long.
    Webhooks(u32, Duration),
    /// Requests so many effects that have a rate.
    Texts(u32),
    /// Sends a message to each of these numbered counters, so many at a time.
    FanOut(Range<u32>, u32),
    /// Has this done by a timer, after a second.
    Later(Box<Do>),
    /// Takes this long, and has another key send two messages back that each take as long.
    Bounce(Duration),
    /// Sets a timer of a second, which notes its data.
    Remind(Option<String>),
    Sleep(Duration),
    Delete,
    /// Has another key do this, by a call from the handler.
    Call(String, Box<Do>),
    All(Vec<Do>),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Mail {
    FailsUntil(u32),
    Takes(Duration),
    /// The first attempt asks for this pause.
    Pauses(Duration),
    GivesUp,
}

/// Takes this long.
#[derive(Serialize, Deserialize)]
pub(crate) struct Webhook(pub(crate) Duration);

impl Effect for Webhook {
    const NAME: &'static str = "webhook";
    type Output = ();
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Text;

impl Effect for Text {
    const NAME: &'static str = "text";
    const RATE: Option<Rate> = Some(Rate::per_second(50));
    type Output = ();
}

impl Effect for Mail {
    const NAME: &'static str = "mail";
    const TIMEOUT: Duration = ms(2_000);
    const DEADLINE: Duration = ms(10_000);
    const CONCURRENCY: usize = 3;
    type Output = u32;
}

#[derive(Serialize, Deserialize)]
struct Later(Do);

#[derive(Serialize, Deserialize)]
struct Remind(Option<String>);

impl Durable for Pad {
    const KIND: &str = "pad";
    type Event = String;
}

handlers! {
    Pad {
        calls { Do = "do" }
        replies { Pad: Do, Counter: Operation }
        effects { Mail, Webhook, Text }
        timers { Later = "later", Remind = "remind" }
    }
}

impl Handle<Do> for Pad {
    type Reply = String;
    type Error = Never;

    async fn handle(&mut self, order: Do, ctx: &mut Context<'_, Self>) -> Result<String, Stop<Never>> {
        match order {
            Do::Read => {}
            Do::Note(text) => self.note(text, ctx),
            Do::NotePicky(text) => {
                self.note(text, ctx);
                if !ctx.extension::<Arc<AtomicBool>>().is_some_and(|is_mended| is_mended.load(Relaxed)) {
                    ctx.send(Self::at(""), Do::Read);
                }
            }
            Do::Emit(text) => ctx.emit(text),
            Do::Send(key, orders) => orders.into_iter().for_each(|order| ctx.send(Self::at(&key), order)),
            Do::Ask(key, order) => ctx.ask(Self::at(&key), *order),
            Do::SendToCounter => ctx.send(Counter::at("k"), Operation::Read),
            Do::AskCounter => ctx.ask(Counter::at("k"), Operation::Read),
            Do::Mail(mail) => ctx.effect(mail),
            Do::MailWithKey(key) => ctx.effect_with_key(Mail::FailsUntil(2), key),
            Do::Webhooks(count, time) => (0..count).for_each(|_| ctx.effect(Webhook(time))),
            Do::Texts(count) => (0..count).for_each(|_| ctx.effect(Text)),
            Do::FanOut(keys, page) => {
                let rest = keys.end.min(keys.start + page)..keys.end;
                (keys.start..rest.start)
                    .for_each(|key| ctx.send(Counter::at(&key.to_string()), Operation::Read));
                if !rest.is_empty() {
                    ctx.send(Self::at(ctx.key()), Do::FanOut(rest, page));
                }
            }
            Do::Later(order) => ctx.set_timer(ms(1_000), Later(*order)),
            Do::Bounce(time) => {
                sleep(time).await;
                ctx.send(Self::at("wall"), send(ctx.key(), [Do::Sleep(time), Do::Sleep(time)]));
            }
            Do::Remind(text) => ctx.set_timer(ms(1_000), Remind(text)),
            Do::Sleep(time) => sleep(time).await,
            Do::Delete => drop(ctx.delete(self)),
            Do::Call(key, order) => drop(Kind::<Self>::new(ctx.runtime()).call(&key, *order).await),
            Do::All(orders) => {
                for order in orders {
                    self.obey(order, ctx).await;
                }
            }
        }
        Ok(self.notes.join(","))
    }
}

impl OnReply<Self, Do> for Pad {
    async fn on_reply(
        &mut self,
        answer: Answer<Self, Do>,
        ctx: &mut Context<'_, Self>,
    ) -> Result<(), Failure> {
        let order = answer.request;
        let text = match answer.result {
            Ok(notes) => format!("{:?} says {notes} to {order:?}", ctx.sender::<Self>()),
            Err(AskError::Cancelled) => format!("cancelled {order:?}"),
        };
        self.note(text, ctx);
        Ok(())
    }
}

impl OnReply<Counter, Operation> for Pad {
    async fn on_reply(
        &mut self,
        _: Answer<Counter, Operation>,
        _: &mut Context<'_, Self>,
    ) -> Result<(), Failure> {
        Ok(())
    }
}

impl OnEffect<Mail> for Pad {
    async fn on_effect(
        &mut self,
        _: Mail,
        result: Result<u32, EffectError>,
        ctx: &mut Context<'_, Self>,
    ) -> Result<(), Failure> {
        self.note(result.map_or_else(|error| error.reason().to_owned(), |attempt| attempt.to_string()), ctx);
        Ok(())
    }
}

impl OnEffect<Webhook> for Pad {
    async fn on_effect(
        &mut self,
        _: Webhook,
        result: Result<(), EffectError>,
        ctx: &mut Context<'_, Self>,
    ) -> Result<(), Failure> {
        if let Err(error) = result {
            self.note(format!("webhook cancelled: {}", error.is_cancelled()), ctx);
        }
        Ok(())
    }
}

impl OnEffect<Text> for Pad {
    async fn on_effect(
        &mut self,
        _: Text,
        result: Result<(), EffectError>,
        _: &mut Context<'_, Self>,
    ) -> Result<(), Failure> {
        result.map_err(|error| Failure::new(error.reason()))
    }
}

impl OnTimer<Later> for Pad {
    async fn on_timer(&mut self, Later(order): Later, ctx: &mut Context<'_, Self>) -> Result<(), Failure> {
        self.obey(order, ctx).await;
        Ok(())
    }
}

impl OnTimer<Remind> for Pad {
    async fn on_timer(&mut self, Remind(text): Remind, ctx: &mut Context<'_, Self>) -> Result<(), Failure> {
        self.note(text.unwrap_or_else(|| "no data".to_owned()), ctx);
        Ok(())
    }
}

impl Pad {
    /// The type of a future that contains itself must be named.
    fn obey<'a>(&'a mut self, order: Do, ctx: &'a mut Context<'_, Self>) -> BoxFuture<'a, ()> {
        Box::pin(async { drop(self.handle(order, ctx).await.expect("only the host fails an order")) })
    }

    fn note(&mut self, text: String, ctx: &mut Context<'_, Self>) {
        self.notes.push(text.clone());
        ctx.emit(text);
    }
}

/// The pad of a build that knows none of its effects.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct PlainPad(Pad);

impl Durable for PlainPad {
    const KIND: &str = Pad::KIND;
    type Event = Never;
}

handlers! { PlainPad {} }

pub(crate) fn note(text: impl ToString) -> Do {
    Do::Note(text.to_string())
}

pub(crate) fn send(key: &str, orders: impl IntoIterator<Item = Do>) -> Do {
    Do::Send(key.to_owned(), orders.into_iter().collect())
}

pub(crate) async fn tell(pads: &Kind<Pad>, key: &str, order: Do) {
    same!(pads.call(key, order).await.err(), None, "a call succeeds");
}

/// Demands that a read which begins within this time finds these notes.
pub(crate) async fn has_notes(pads: &Kind<Pad>, key: &str, expected: &str, within_ms: u64) {
    let deadline = Instant::now() + ms(within_ms);
    loop {
        let is_last = Instant::now() >= deadline;
        let notes = pads.call(key, Do::Read).await;
        let is_right = notes.as_deref() == Ok(expected);
        if is_right || is_last {
            return always!(
                is_right,
                "messages take effect once, in order and in time",
                "{key} has {notes:?}, not `{expected}`"
            );
        }
        sleep(ms(within_ms / 10).min(deadline - Instant::now())).await;
    }
}

pub(crate) fn has_text(value: &impl std::fmt::Debug, text: &str) {
    always!(
        format!("{value:?}").contains(text),
        "an answer gives its reason",
        "`{text}` is not in {value:?}"
    );
}

/// The events that come without a pause of 20 ms.
pub(crate) async fn drain(feed: &mut Feed<Pad>) -> Result<String, QueryError> {
    let mut events = Vec::new();
    while let Ok(next) = timeout(ms(20), feed.next()).await {
        events.push(next.map(|it| format!("{}:{:.4}", it.key, it.event))?);
    }
    Ok(events.join(","))
}

pub(crate) async fn events(pads: &Kind<Pad>, start: Start) -> Result<String, QueryError> {
    drain(&mut pads.feed(start).await?).await
}

pub(crate) const HOUR: Duration = Duration::from_secs(3_600);
