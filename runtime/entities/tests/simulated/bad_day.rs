//! Faults of a bad day, and whether the other keys go on beside them.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures_util::future::join_all;
use regatta_entities::typed::{Context, Durable, Handle, Never, Stop, handlers};
use regatta_harness::behaviour::{Behaviours, Inbox, Random, Setup};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use super::way::{BAD, Faults, Way};
use crate::kind::{Hosting, Kind};

pub(crate) fn add(behaviours: &mut Behaviours) {
    behaviours.add("bad-day-host", host);
    behaviours.add("one-bad-key", one_bad_key);
    behaviours.add("bad-day", bad_day);
    behaviours.add("silent-store", silent_store);
    behaviours.add("blocking-key", blocking_key);
    behaviours.add("progress", progress);
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
enum Trouble {
    None,
    Locked,
    Stuck,
    Flooded,
    Huge,
    /// The handler blocks its node for so long, until it has done so that often.
    Blocks {
        seconds: u64,
        times: u64,
    },
}

/// Longer than any run.
const FOR_GOOD: u64 = 3_600;
const TROUBLES: [Trouble; 4] =
    [Trouble::Locked, Trouble::Stuck, Trouble::Flooded, Trouble::Blocks { seconds: FOR_GOOD, times: 1 }];

#[derive(Default, Serialize, Deserialize)]
struct Seat {
    count: u64,
    ballast: String,
}

impl Durable for Seat {
    const KIND: &str = "seat";
    type Event = Never;
}

handlers! {
    Seat {
        calls { Trouble = "trouble" }
    }
}

impl Handle<Trouble> for Seat {
    type Reply = ();
    type Error = Never;

    async fn handle(&mut self, trouble: Trouble, ctx: &mut Context<'_, Self>) -> Result<(), Stop<Never>> {
        self.count += 1;
        self.ballast = "x".repeat(if trouble == Trouble::Huge { 1_000_000 } else { 0 });

        let setup = ctx.extension::<Setup>().expect("there is one");
        match trouble {
            Trouble::Stuck => std::future::pending().await,
            Trouble::Blocks { seconds, times }
                if setup.shared::<Faults>().blocks.fetch_add(1, Relaxed) < times =>
            {
                setup.block(Duration::from_secs(seconds)).await;
            }
            _ => {}
        }
        Ok(())
    }
}

async fn host(_: Inbox, setup: Setup) {
    let node = setup.cluster_node().expect("the node runs");
    let hosting = Hosting::<Seat>::on(Way::of(&setup)).shards(6).extension(setup);
    let hosting = hosting.set(|it| it.handler_timeout(Duration::from_secs(2)).start_timeout(Duration::MAX));
    let _leaves = hosting.host(&node).await;
}

fn seats(setup: &Setup) -> Kind<Seat> {
    Kind::new(setup.cluster_node().expect("the node runs").runtime())
}

/// Keeps the bad key in trouble with so many callers, until it is dropped.
async fn plague(setup: &Setup, trouble: Trouble, callers: usize, pause: Duration) {
    setup.shared::<Faults>().is_locked.store(trouble == Trouble::Locked, Relaxed);
    let seats = seats(setup);
    let insist = async || loop {
        let _troubled = seats.call(BAD, trouble).await;
        sleep(pause).await;
    };
    join_all((0..callers).map(|_| insist())).await;
}

/// For each trouble of one key, takes a name if the others keep 0.8 of their rate.
async fn one_bad_key(mut inbox: Inbox, setup: Setup) {
    inbox.next().await;
    let seats = seats(&setup);
    let rate = async || {
        let until = Instant::now() + Duration::from_secs(1);
        let caller = async |key: u32| {
            let mut calls = 0;
            while Instant::now() < until && seats.call(&key.to_string(), Trouble::None).await.is_ok() {
                calls += 1;
            }
            calls
        };
        f64::from(join_all((0..4).map(caller)).await.into_iter().sum::<u32>())
    };

    let alone = rate().await;
    for trouble in [Trouble::Flooded, Trouble::Huge, Trouble::Locked, Trouble::Stuck] {
        let callers = if trouble == Trouble::Flooded { 100 } else { 1 };
        let kept = tokio::select! {
            biased;
            beside = rate() => beside / alone,
            () = plague(&setup, trouble, callers, Duration::ZERO) => 0.0,
        };
        tracing::info!("beside a key that is {trouble:?}, the others keep {kept:.2} of their rate");
        hold_name(&setup, &format!("{trouble:?}"), kept >= 0.8);
    }
    std::future::pending::<()>().await;
}

/// At its first message, one node loses the store and one key gets into trouble, both for good and as the seed says. With
/// the argument `all`, all nodes lose the store instead.
async fn bad_day(mut inbox: Inbox, setup: Setup) {
    let faults = setup.shared::<Faults>();
    let mut random = Random::apart(setup.seed, "bad day");
    inbox.next().await;
    faults.is_silent.store(random.happens(0.5), Relaxed);
    faults.is_open.store(random.happens(0.5), Relaxed);
    if setup.number("all", 0) == 1 {
        return faults.cut.lock().extend(["n1", "n2", "n3"].map(str::to_owned));
    }

    faults.cut.lock().insert(format!("n{}", 1 + random.below(3)));
    plague(&setup, TROUBLES[random.below(4) as usize], 4, Duration::from_millis(200)).await;
}

/// From its first message on, the store does not answer this node.
async fn silent_store(mut inbox: Inbox, setup: Setup) {
    let faults = setup.shared::<Faults>();
    inbox.next().await;
    faults.is_silent.store(true, Relaxed);
    faults.cut.lock().insert(setup.node.clone());
}

/// From its first message on, calls a key that blocks its node for `seconds`, up to `times` times.
async fn blocking_key(mut inbox: Inbox, setup: Setup) {
    inbox.next().await;
    let blocks = Trouble::Blocks {
        seconds: setup.number("seconds", FOR_GOOD),
        times: setup.number("times", u64::MAX),
    };
    plague(&setup, blocks, 1, Duration::from_millis(500)).await;
}

/// Holds a name while all keys but the bad one answer.
async fn progress(_: Inbox, setup: Setup) {
    let seats = seats(&setup).with_timeout(Duration::from_secs(1));
    let keys: Vec<String> = (0..20).map(|key| key.to_string()).collect();
    loop {
        let replies = join_all(keys.iter().map(|key| seats.call(key, Trouble::None))).await;
        hold_name(&setup, "progress", replies.iter().all(Result::is_ok));
        sleep(Duration::from_millis(500)).await;
    }
}

fn hold_name(setup: &Setup, name: &str, holds: bool) {
    let Some((node, pid)) = setup.cluster_node().zip(regatta::actor::current()) else { return };
    if holds {
        node.register_global(name, pid)
    } else {
        node.unregister_global(name)
    };
}
