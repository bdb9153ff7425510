//! What a server does later: typed timers, its idle timeout, and calls that it forwards.

use std::time::Duration;

use regatta_proto::reason::ExitReason;
use tokio::time::{Instant, sleep};

use super::world::{Ask, Clerk, MS, clerk, echo};
use crate::actor::tests::world::seeded;
use crate::actor::{Context, Received, Runtime};
use crate::server::{CallError, Next, ReplyTo, Server, ServerOptions, ServerRef};

/// Forwards each call, and stops after a second without one.
struct Porter(ServerRef<Clerk>);

impl Server for Porter {
    type Args = ServerRef<Clerk>;
    type Call = Ask;
    type Reply = String;
    type Cast = ();

    async fn init(clerk: Self::Args, _: &mut Context) -> Result<Self, ExitReason> {
        Ok(Self(clerk))
    }

    async fn call(&mut self, ask: Ask, caller: ReplyTo<Self>, ctx: &mut Context) -> Next {
        caller.forward(ctx.runtime(), &self.0, ask, 100 * MS);
        Next::Continue
    }

    fn idle_timeout(&self) -> Option<Duration> {
        Some(1_000 * MS)
    }
}

#[tokio::test(start_paused = true)]
async fn a_delayed_cast_arrives_at_its_time_unless_it_is_cancelled() {
    let rt = Runtime::new();
    let (clerk, mut notes) = clerk(&rt, false).await;
    let begun = Instant::now();
    rt.cast_after(&clerk, "kept".to_owned(), 20 * MS);
    let cancelled = rt.cast_after(&clerk, "cancelled".to_owned(), 10 * MS);
    assert!(rt.cancel_timer(cancelled).is_some());

    assert_eq!(notes.recv().await.as_deref(), Some("kept"));
    assert_eq!(begun.elapsed(), 20 * MS);
}

#[tokio::test(start_paused = true)]
async fn an_interval_ends_with_a_server_that_it_knows_by_pid_and_waits_for_one_with_a_name() {
    let rt = Runtime::new();
    let (first, mut notes) = clerk(&rt, false).await;
    rt.cast_interval(&first, "by pid".to_owned(), 10 * MS);
    rt.cast_interval(&ServerRef::<Clerk>::named("clerk").expect("a name"), "by name".to_owned(), 10 * MS);
    assert_eq!([notes.recv().await, notes.recv().await].map(Option::unwrap), ["by pid"; 2]);

    rt.stop(&first, ExitReason::Normal).await.expect("it runs");
    sleep(15 * MS).await;
    assert_eq!(rt.timer_count(), 1);

    let (second, mut notes) = clerk(&rt, false).await;
    rt.register("clerk", second.pid().expect("by pid")).expect("the name is free");
    assert_eq!(notes.recv().await.as_deref(), Some("by name"));
}

#[tokio::test(start_paused = true)]
async fn the_idle_timeout_counts_from_the_last_entry() {
    let rt = Runtime::new();
    let (clerk, _notes) = clerk(&rt, false).await;
    let porter = rt.spawn_server::<Porter>(ServerOptions::default(), clerk);
    let begun = Instant::now();

    sleep(900 * MS).await;
    assert_eq!(rt.call(&ServerRef::<Porter>::from_pid(porter.pid()), echo("hi")).await.as_deref(), Ok("hi"));
    assert_eq!(porter.join().await, ExitReason::Normal);
    assert_eq!(begun.elapsed(), 1_900 * MS);
}

#[tokio::test(start_paused = true)]
async fn forwarded_calls_keep_their_order_and_do_not_hold_the_server_up() {
    let rt = Runtime::new();
    let (clerk, _notes) = clerk(&rt, false).await;
    let porter = rt.start::<Porter>(clerk).await.expect("it starts");

    let (kept, answered) =
        tokio::join!(biased; rt.call(&porter, Ask::Keep), rt.call(&porter, Ask::Answer("late".to_owned())));
    assert_eq!((kept.as_deref(), answered.as_deref()), (Ok("late"), Ok("1")));

    let begun = Instant::now();
    assert_eq!(rt.call(&porter, Ask::Keep).await, Err(CallError::NoReply));
    assert_eq!(begun.elapsed(), 100 * MS);
}

#[tokio::test(start_paused = true)]
async fn a_suspended_server_is_not_idle() {
    let rt = Runtime::new();
    let (clerk, _notes) = clerk(&rt, false).await;
    let porter = rt.start::<Porter>(clerk).await.expect("it starts");
    let pid = porter.pid().expect("by pid");

    rt.suspend(pid);
    let resume = async {
        sleep(3_000 * MS).await;
        rt.resume(pid);
    };
    assert_eq!(tokio::join!(rt.call(&porter, echo("hi")), resume).0.as_deref(), Ok("hi"));
}

#[test]
fn timed_casts_and_messages_come_in_the_order_of_their_times_and_are_counted() {
    seeded(async |rng| {
        let period = rng.u32(3..=50) * MS;
        let rt = Runtime::new();
        let (clerk, mut notes) = clerk(&rt, false).await;

        let process = rt.spawn(move |mut ctx| async move {
            let rt = ctx.runtime().clone();
            rt.cast_interval(&clerk, "each".to_owned(), period);
            rt.cast_after(&clerk, "once".to_owned(), period + MS);
            let own = ctx.send_self_every("each", period);
            ctx.send_self_after("once", period + MS);
            assert_eq!((rt.timer_count(), rt.stats().timers), (4, 4));

            sleep(3 * period + MS).await;
            for text in ["each", "once", "each", "each"] {
                assert_eq!(notes.try_recv().as_deref(), Ok(text));
                assert_eq!(ctx.recv_timeout(Duration::ZERO).await, Some(Received::Message(text.into())));
            }
            assert!(notes.is_empty());
            assert_eq!(ctx.recv_timeout(Duration::ZERO).await, None);
            assert_eq!(rt.cancel_timer(own), Some(period - MS), "the time that was left");

            rt.stop(&clerk, ExitReason::Normal).await.expect("it ends");
            sleep(period).await;
            assert_eq!(rt.timer_count(), 0, "the interval ends with its server");
        });
        assert_eq!(process.join().await, ExitReason::Normal);
    });
}

/// Gets one cast just before it would be idle for too long.
struct Napper(Duration);

impl Server for Napper {
    type Args = Duration;
    type Call = ();
    type Reply = ();
    type Cast = ();

    async fn init(timeout: Duration, context: &mut Context) -> Result<Self, ExitReason> {
        context.cast_self_after::<Self>((), timeout - MS);
        Ok(Self(timeout))
    }

    async fn call(&mut self, (): (), _: ReplyTo<Self>, _: &mut Context) -> Next {
        Next::Continue
    }

    fn idle_timeout(&self) -> Option<Duration> {
        Some(self.0)
    }
}

#[test]
fn a_cast_of_a_server_to_itself_puts_off_its_idle_timeout() {
    seeded(async |rng| {
        let timeout = rng.u32(3..=50) * MS;
        let began = Instant::now();
        let napper = Runtime::new().spawn_server::<Napper>(ServerOptions::default(), timeout);
        assert_eq!((napper.join().await, began.elapsed()), (ExitReason::Normal, 2 * timeout - MS));
    });
}
