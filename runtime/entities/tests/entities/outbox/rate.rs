//! An effect with a rate, in OS processes on PostgreSQL, while the node that spaces its attempts is killed again and again.

#![expect(clippy::print_stdout, reason = "the test shows its figures")]

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use regatta_entities::store::Postgres;
use regatta_entities::typed::{Context, Durable, Failure, Handle, Never, OnEffect, Service, Stop, handlers};
use regatta_entities::{Effect, EffectAttempt, EffectError, Rate};
use rustix::process::Signal;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::wallets::{Load, SHARDS, Wallet, mail, states, until_balanced};
use crate::entities::cluster::{Cluster, Notes, Program, serve};
use crate::entities::world::{LONG, run_within, until, until_ok};
use crate::kind::Kind;

const TEST: &str = "entities::outbox::rate::a_rate_holds_through_kills_and_a_new_node_and_nothing_is_parked";
const PER_SECOND: usize = 10;
/// Each of four nodes may note one attempt late, however slow the machine is. And a window may have a slot at both ends.
const SLACK: usize = 4 * Letter::CONCURRENCY + 1;
/// As many as the interruptions that park any work.
const KILLS: usize = 5;
const READERS: usize = 24;

#[test]
#[ignore = "needs PostgreSQL"]
fn a_rate_holds_through_kills_and_a_new_node_and_nothing_is_parked() {
    let is_node = serve(async |node, store| {
        let service = Service::new().effect(mail).effect(post).settings_of::<Wallet>(|it| it.shards(4));
        service.settings_of::<Reader>(|it| it.shards(SHARDS)).host(node, store).await.map(drop)
    });
    if !is_node {
        run_within(Duration::from_secs(400), check());
    }
}

async fn check() {
    let mut cluster = Cluster::start(Program { test: TEST, kind: "reader", shards: SHARDS as usize }).await;
    let store = Postgres::new(&cluster.database.url()).expect("settings");
    let notes = cluster.notes();
    let wallets = Kind::<Wallet>::new(cluster.client.runtime());
    let readers = Kind::<Reader>::new(cluster.client.runtime()).with_timeout(LONG);

    let load = Load::start(&wallets, "load");
    subscribe_all(&readers, true).await;
    for kill in 0..KILLS {
        if kill == KILLS / 2 {
            cluster.join(3).await;
        }
        until_more_attempts(&notes).await;

        let holder = || cluster.client.whereis_global("entities/effect:letter/rate");
        let holder = until_ok(async || holder().ok_or("no node spaces the attempts".to_owned())).await;
        let node = holder.trim_start_matches('n').parse().expect("a number");
        cluster.end(node, Signal::KILL).await;
        cluster.join(node).await;
    }
    until_more_attempts(&notes).await;
    subscribe_all(&readers, false).await;

    // Parked work would stay in the backlog.
    let payments = load.finish().await;
    until_balanced(&wallets, &store, payments).await;
    let all = until_ok(async || states(&readers).await).await;
    assert!(all.values().all(|reader| reader.received == reader.requested), "{all:?}");

    let mut times_us: Vec<u64> =
        notes.lines(ATTEMPTS).iter().map(|line| line.parse().expect("a time")).collect();
    times_us.sort_unstable();
    let in_second_from =
        |first: usize| times_us[first..].partition_point(|at| *at < times_us[first] + 1_000_000);
    let most = (0..times_us.len()).map(in_second_from).max().expect("there were attempts");
    let effects: usize = all.values().map(|reader| reader.received).sum();

    println!(
        "{effects} effects in {} attempts, at most {most} a second; {payments} payments",
        times_us.len()
    );
    assert!(times_us.len() >= effects);
    assert!(most <= PER_SECOND + SLACK, "{most} attempts in one second");
}

async fn subscribe_all(readers: &Kind<Reader>, is_subscribed: bool) {
    for reader in 0..READERS {
        readers.call(&reader.to_string(), is_subscribed).await.expect("a reply");
    }
}

/// Waits for more attempts than a second may have.
async fn until_more_attempts(notes: &Notes) {
    let before = notes.lines(ATTEMPTS).len();
    until(async || notes.lines(ATTEMPTS).len() > before + PER_SECOND + SLACK).await;
}

/// While it is subscribed, it always waits for a letter. So the demand is above the rate, and the backlog stays small.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Reader {
    is_subscribed: bool,
    requested: usize,
    received: usize,
}

type IsSubscribed = bool;

impl Durable for Reader {
    const KIND: &str = "reader";
    type Event = Never;
}

handlers! {
    Reader {
        calls { IsSubscribed = "subscribe" }
        effects { Letter }
    }
}

impl Handle<IsSubscribed> for Reader {
    type Reply = ();
    type Error = Never;

    async fn handle(
        &mut self,
        is_subscribed: IsSubscribed,
        ctx: &mut Context<'_, Self>,
    ) -> Result<(), Stop<Never>> {
        self.is_subscribed = is_subscribed;
        self.request_next(ctx);
        Ok(())
    }
}

impl OnEffect<Letter> for Reader {
    async fn on_effect(
        &mut self,
        _: Letter,
        result: Result<(), EffectError>,
        ctx: &mut Context<'_, Self>,
    ) -> Result<(), Failure> {
        if result.is_ok() {
            self.received += 1;
            self.request_next(ctx);
        }
        Ok(())
    }
}

impl Reader {
    fn request_next(&mut self, ctx: &mut Context<'_, Self>) {
        if self.is_subscribed {
            self.requested += 1;
            ctx.effect(Letter);
        }
    }
}

#[derive(Serialize, Deserialize)]
struct Letter;

impl Effect for Letter {
    const NAME: &'static str = "letter";
    const CONCURRENCY: usize = 1;
    const RATE: Option<Rate> = Some(Rate::per_second(PER_SECOND as u32));
    type Output = ();
}

async fn post(_: Letter, _: EffectAttempt) -> Result<(), String> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970");
    Notes::of_node().add(ATTEMPTS, &now.as_micros().to_string());

    // So that kills meet attempts that run. Each node alone could still exceed the rate.
    sleep(Duration::from_millis(50)).await;
    Ok(())
}

/// The time of each, in microseconds since 1970.
const ATTEMPTS: &str = "attempts";
