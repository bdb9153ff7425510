//! What is stored: versions, timers, and records that expire.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use regatta::server::CodecError;
use regatta_entities::store::{Change, Commit, Simulated, Store};
use regatta_entities::typed::{Context, Durable, Failure, Handle, Never, OnTimer, Stop, handlers};
use regatta_entities::{Cause, StoredState};
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

use super::world::{
    Do, SHARDS, Tally, Then, alone, alone_with_clock, builder, counts, gauge, host, run, until,
};
use crate::kind::{Hosting, Kind};

const HOUR: Duration = Duration::from_secs(3_600);

/// The next version of `Tally`.
#[derive(Default, Serialize, Deserialize)]
struct Cents(u64);

/// So many cents.
type More = u64;

handlers! { Cents { calls { More = "more" } } }

impl Handle<More> for Cents {
    type Reply = u64;
    type Error = Never;

    async fn handle(&mut self, more: More, _: &mut Context<'_, Self>) -> Result<u64, Stop<Never>> {
        self.0 += more;
        Ok(self.0)
    }
}

impl Durable for Cents {
    const KIND: &str = "tally";
    const VERSION: u32 = 2;
    type Event = Never;

    fn migrate(stored: StoredState<'_>) -> Result<Self, CodecError> {
        #[derive(Serialize, Deserialize)]
        struct First {
            count: u64,
        }
        assert_eq!(stored.version(), 1);
        Ok(Self(100 * stored.decode::<First>()?.count))
    }
}

#[test]
fn a_later_build_migrates_state_when_it_writes_and_the_earlier_one_then_refuses_it_by_name() {
    run(async {
        let store = Arc::<Simulated>::default();
        let [first, second, third] = [alone(), alone(), alone()];
        let old = host(builder(&store), &first).await;
        for key in ["read", "written"] {
            assert_eq!(old.call(key, Do::Add).await, Ok(1));
        }
        first.shutdown();

        let new = host(Hosting::<Cents>::on(store.clone()).shards(SHARDS), &second).await;
        assert_eq!(new.call("read", 0).await, Ok(100));
        assert_eq!(new.call("written", 5).await, Ok(105));
        let other_type = Kind::<Tally>::new(second.runtime()).call("read", Do::Add).await;
        assert!(other_type.is_err_and(|error| error.to_string().contains("cannot read the request")));
        assert_eq!(second.runtime().stats().refused_typed, 1, "this fails a run with two builds");
        second.shutdown();

        let old = host(builder(&store), &third).await;
        assert_eq!(old.call("read", Do::Read).await, Ok(1));
        assert_eq!(
            old.call("written", Do::Add).await.expect_err("it is too new").to_string(),
            "the tally `written` has state of version 2, and this build reads up to 1; deploy the later build again; \
             the call has had no effect"
        );
        assert_eq!(third.runtime().stats().refused_typed, 1);
    });
}

/// A version of `Tally` that discards its fields, so every state reads as the default.
#[derive(Default, Serialize, Deserialize)]
struct Eraser {
    #[serde(flatten)]
    all: regatta::server::Discarded,
}

#[derive(Serialize, Deserialize)]
struct Erase;

impl Durable for Eraser {
    const KIND: &str = "tally";
    type Event = Never;
}

handlers! { Eraser { calls { Erase = "erase" } } }

impl Handle<Erase> for Eraser {
    type Reply = ();
    type Error = Never;

    async fn handle(&mut self, _: Erase, ctx: &mut Context<'_, Self>) -> Result<(), Stop<Never>> {
        ctx.delete(self);
        Ok(())
    }
}

#[test]
fn a_state_that_reads_as_the_default_is_deleted_too() {
    run(async {
        let store = Arc::<Simulated>::default();
        let [first, second, third] = [alone(), alone(), alone()];
        assert_eq!(host(builder(&store), &first).await.call("k", Do::Add).await, Ok(1));
        first.shutdown();

        let erasers = host(Hosting::<Eraser>::on(store.clone()).shards(SHARDS), &second).await;
        assert_eq!(erasers.call("k", Erase).await, Ok(()));
        second.shutdown();

        assert_eq!(host(builder(&store), &third).await.call("k", Do::Read).await, Ok(0));
    });
}

/// Without tags, the field is not written, and then missed.
#[derive(Default, Serialize, Deserialize)]
struct Note {
    text: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    tags: Vec<String>,
}

/// A text and its tags. The reply is the text before.
#[derive(Serialize, Deserialize)]
struct Write(String, Vec<String>);

impl Durable for Note {
    const KIND: &str = "note";
    type Event = Never;
}

handlers! { Note { calls { Write = "write" } } }

impl Handle<Write> for Note {
    type Reply = String;
    type Error = Never;

    async fn handle(
        &mut self,
        Write(text, tags): Write,
        _: &mut Context<'_, Self>,
    ) -> Result<String, Stop<Never>> {
        Ok(std::mem::replace(self, Self { text, tags }).text)
    }
}

#[test]
fn a_call_that_leaves_state_which_cannot_be_read_again_is_undone() {
    run(async {
        let builder = Hosting::<Note>::on(Arc::<Simulated>::default()).shards(1);
        let notes = host(builder, &alone()).await;
        let write = async |text: &str, tags: &[&str]| {
            notes.call("k", Write(text.to_owned(), tags.iter().map(ToString::to_string).collect())).await
        };
        assert_eq!(write("first", &["tag"]).await.as_deref(), Ok(""));

        let error = write("second", &[]).await.expect_err("it is refused");
        assert!(
            error.to_string().starts_with("the note `k` has left a state that could not be read again"),
            "{error}"
        );
        assert!(error.to_string().contains("tags") && !error.may_have_happened(), "{error}");
        assert_eq!(write("third", &["tag"]).await.as_deref(), Ok("first"));
    });
}

/// The next version of `Tally`, whose migration makes a note without tags.
#[derive(Default, Serialize, Deserialize)]
struct Noted(Note);

/// It sets itself as a timer, which has the record stored.
#[derive(Serialize, Deserialize)]
struct Touch;

handlers! {
    Noted {
        calls { Touch = "touch" }
        timers { Touch = "touch" }
    }
}

impl Handle<Touch> for Noted {
    type Reply = ();
    type Error = Never;

    async fn handle(&mut self, touch: Touch, ctx: &mut Context<'_, Self>) -> Result<(), Stop<Never>> {
        ctx.set_timer(HOUR, touch);
        Ok(())
    }
}

impl OnTimer<Touch> for Noted {
    async fn on_timer(&mut self, _: Touch, _: &mut Context<'_, Self>) -> Result<(), Failure> {
        Ok(())
    }
}

impl Durable for Noted {
    const KIND: &str = "tally";
    const VERSION: u32 = 2;
    type Event = Never;

    fn migrate(_: StoredState<'_>) -> Result<Self, CodecError> {
        Ok(Self(Note { text: "migrated".to_owned(), tags: Vec::new() }))
    }
}

#[test]
fn a_migration_to_state_which_cannot_be_read_again_leaves_the_record_as_it_is() {
    run(async {
        let store = Arc::<Simulated>::default();
        let [first, second] = [alone(), alone()];
        assert_eq!(host(builder(&store).shards(1), &first).await.call("k", Do::Add).await, Ok(1));
        first.shutdown();
        let before = store.load("tally", 0, "k").await;

        let noted = host(Hosting::<Noted>::on(store.clone()).shards(1), &second).await;
        let error = noted.call("k", Touch).await.expect_err("it is refused");
        assert!(error.to_string().contains("a state that could not be read again"), "{error}");
        assert_eq!(store.load("tally", 0, "k").await, before);
    });
}

#[test]
fn a_record_of_a_later_format_fails_its_calls_and_stays_as_it_is() {
    run(async {
        let store = Arc::<Simulated>::default();
        let epoch = store.claim("tally", 0).await.expect("a claim");
        let change = Change { key: "k".into(), record: Some(vec![3, 7].into()), due_us: Some(1) };
        store
            .commit("tally", vec![Commit { shard: 0, epoch, changes: vec![change] }])
            .await
            .expect("a commit");

        let tallies = host(builder(&store).shards(1), &alone()).await;
        let error = tallies.call("k", Do::Add).await.expect_err("it cannot be read");
        assert!(error.to_string().contains("it has format 3, which this release does not read"), "{error}");

        until(async || store.due("tally", vec![0], 1, 1).await == Ok(Vec::new())).await;
        assert_eq!(store.load("tally", 0, "k").await, Ok(Some(vec![3, 7])));
    });
}

#[test]
fn a_timer_wakes_an_entity_that_has_stopped_on_another_node_unless_it_was_cancelled() {
    run(async {
        let store = Arc::<Simulated>::default();
        let first = alone();
        let (second, clock) = alone_with_clock();
        let tallies = host(builder(&store), &first).await;
        for request in [Do::AddIn(Then::Publish, HOUR), Do::SetSecond(HOUR), Do::CancelSecond] {
            assert_eq!(tallies.call("k", request).await, Ok(0));
        }
        assert_eq!(tallies.call("k", Do::SetThird(Duration::MAX)).await, Ok(0));
        first.shutdown();

        let tallies = host(builder(&store), &second).await;
        let mut feed = counts().subscribe(second.runtime());
        until(async || gauge(&second, "shards").await == u64::from(SHARDS)).await;
        assert_eq!(gauge(&second, "live").await, 0);

        clock.skip(HOUR);
        assert_eq!(feed.recv().await, Some(1));
        assert_eq!(tallies.call("k", Do::Read).await, Ok(1));
    });
}

#[test]
fn a_timer_that_panics_is_undone_and_fires_again_a_minute_later() {
    run(async {
        let (node, clock) = alone_with_clock();
        let tries = Arc::new(AtomicU64::new(0));
        let tallies = host(builder(&Arc::default()).extension(tries.clone()), &node).await;
        let mut feed = counts().subscribe(node.runtime());

        assert_eq!(tallies.call("k", Do::AddIn(Then::Panic, Duration::ZERO)).await, Ok(0));
        until(async || tries.load(Ordering::SeqCst) == 1).await;
        assert_eq!(tallies.call("k", Do::Read).await, Ok(0));

        clock.skip(Duration::from_secs(60));
        assert_eq!(feed.recv().await, Some(1));
    });
}

#[test]
fn the_record_of_a_cleared_entity_is_deleted_and_a_retry_from_before_is_still_refused() {
    run(async {
        let store = Arc::<Simulated>::default();
        let (node, clock) = alone_with_clock();
        let tallies = host(builder(&store).shards(1), &node).await;
        let mut early = tallies.request("k", Do::Add);
        assert_eq!(early.send().await, Ok(1));
        assert_eq!(tallies.call("k", Do::Clear).await, Ok(0));
        assert_eq!(tallies.call("only read", Do::Read).await, Ok(0));
        assert_eq!(store.load("tally", 0, "only read").await, Ok(None));

        clock.skip(Duration::from_secs(600));
        until(async || store.load("tally", 0, "k").await == Ok(None)).await;

        // Another claim ends the term, so only the store can know of the request.
        store.claim("tally", 0).await.expect("a claim");
        assert_eq!(tallies.call("other", Do::Add).await, Ok(1));
        assert_eq!(early.send().await.expect_err("it is too old").cause(), &Cause::Forgotten);
        assert_eq!(tallies.call("k", Do::Add).await, Ok(1));
    });
}

#[test]
fn a_deleted_entity_loses_its_state_and_timers_once_and_its_record_later() {
    run(async {
        let store = Arc::<Simulated>::default();
        let (node, clock) = alone_with_clock();
        let tallies = host(builder(&store).shards(1), &node).await;
        assert_eq!(tallies.call("k", Do::Add).await, Ok(1));
        let mut delete = tallies.request("k", Do::Delete);
        assert_eq!(delete.send().await, Ok(1));

        assert_eq!(tallies.call("k", Do::Add).await, Ok(1));
        assert_eq!(delete.send().await, Ok(1));
        assert_eq!(tallies.call("k", Do::AddIn(Then::Publish, HOUR)).await, Ok(1), "a retry deletes nothing");

        // A record with a timer would stay.
        assert_eq!(tallies.call("k", Do::Delete).await, Ok(1));
        clock.skip(Duration::from_secs(600));
        until(async || store.load("tally", 0, "k").await == Ok(None)).await;
    });
}

#[test]
fn a_handler_reads_the_clock_of_its_runtime_and_deletes_without_a_store_too() {
    run(async {
        let (node, clock) = alone_with_clock();
        let tallies = host(Hosting::<Tally>::in_memory().shards(1), &node).await;
        let before = tallies.call("k", Do::TellTime).await.expect("a reply");
        clock.skip(2 * HOUR);
        assert!(tallies.call("k", Do::TellTime).await.expect("a reply") > before + HOUR.as_secs());

        for (request, count) in [(Do::Add, 1), (Do::Delete, 1), (Do::Read, 0)] {
            assert_eq!(tallies.call("k", request).await, Ok(count));
        }
    });
}

#[test]
fn a_timer_that_takes_long_is_queued_once() {
    run(async {
        let (node, clock) = alone_with_clock();
        let tallies = host(builder(&Arc::default()), &node).await;
        assert_eq!(tallies.call("slow", Do::AddIn(Then::Hang, Duration::ZERO)).await, Ok(0));

        // Each of these takes another look at the store, which also returns the first.
        let mut feed = counts().subscribe(node.runtime());
        for count in 1..=3 {
            tallies.call("k", Do::AddIn(Then::Publish, HOUR)).await.expect("a reply");
            clock.skip(HOUR);
            assert_eq!(feed.recv().await, Some(count));
        }
        until(async || gauge(&node, "queued_bytes").await == 512).await;
    });
}

/// Sets a timer once its gate opens, and notes the timers that fire.
#[derive(Default, Serialize, Deserialize)]
struct Charger;

/// Which timer to set. Only `Charge` is for now.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Alarm {
    Earlier,
    Charge,
    Later,
}

#[derive(Serialize, Deserialize)]
struct Timer<const NUMBER: u8>(Alarm);

impl Durable for Charger {
    const KIND: &str = "charger";
    type Event = Never;
}

handlers! {
    Charger {
        calls { Alarm = "alarm" }
        timers { Timer<0> = "earlier", Timer<1> = "charge", Timer<2> = "later" }
    }
}

impl Handle<Alarm> for Charger {
    type Reply = ();
    type Error = Never;

    async fn handle(&mut self, alarm: Alarm, ctx: &mut Context<'_, Self>) -> Result<(), Stop<Never>> {
        let gate = ctx.extension::<Arc<Semaphore>>().expect("there is one");
        gate.acquire().await.expect("it stays open").forget();
        match alarm {
            Alarm::Earlier => ctx.set_timer(HOUR, Timer::<0>(alarm)),
            Alarm::Charge => ctx.set_timer(Duration::ZERO, Timer::<1>(alarm)),
            Alarm::Later => ctx.set_timer(HOUR, Timer::<2>(alarm)),
        }
        Ok(())
    }
}

impl<const NUMBER: u8> OnTimer<Timer<NUMBER>> for Charger {
    async fn on_timer(
        &mut self,
        Timer(alarm): Timer<NUMBER>,
        ctx: &mut Context<'_, Self>,
    ) -> Result<(), Failure> {
        ctx.extension::<UnboundedSender<Alarm>>().expect("there is one").send(alarm).expect("the test runs");
        Ok(())
    }
}

#[test]
fn a_timer_does_not_fire_before_its_commit() {
    run(async {
        let (node, clock) = alone_with_clock();
        let store = Arc::<Simulated>::default();
        let gate = Arc::new(Semaphore::new(1));
        let (fired, mut alarms) = unbounded_channel::<Alarm>();
        let builder = Hosting::<Charger>::on(store.clone()).shards(1);
        let chargers = host(builder.extension(gate.clone()).extension(fired), &node).await;
        chargers.call("k", Alarm::Earlier).await.expect("a reply");

        // The wake-up for the earlier timer waits behind a call whose commit is going to be refused.
        // Its future is kept, because an entity drops a call that no one waits for, and not polled, because it would try again.
        let mut charge = pin!(chargers.call("k", Alarm::Charge));
        assert_eq!((&mut charge).now_or_never(), None);
        clock.skip(HOUR);
        until(async || gauge(&node, "queued_bytes").await > 1_024).await;
        store.claim("charger", 0).await.expect("a claim");
        gate.add_permits(100);

        assert_eq!(alarms.recv().await, Some(Alarm::Earlier));
        chargers.call("k", Alarm::Later).await.expect("a reply");
        assert!(alarms.is_empty());
    });
}
