//! Work whose commits fail, on nodes that then leave or are cut off. A few such ends must not park it for good.
//!
//! If the members have the argument `work`, it says whether it is a message, an effect or a timer.

use std::time::Duration;

use futures_util::future::join;
use regatta::always;
use regatta_entities::store::OutboxStore;
use tokio::time::sleep;

use crate::simulated::rig::jar::{Build, Jar, Order};
use crate::simulated::rig::mail::{Attempts, with_webhooks};
use crate::simulated::rig::pad::{Do, HOUR, Pad, has_notes, note, send, tell};
use crate::simulated::rig::{Rig, ms};
use crate::simulated::way::RefusedWork;

/// An effect that takes longer than a node of these tests owns its shard.
const SLOW: Duration = Duration::from_secs(10);

pub(super) async fn graceful_ends(rig: Rig) {
    for node in 1..=3 {
        host(&rig, node).await;
    }
    let notes = begin_work(&rig).await;
    // The first end only makes the next owners note their attempts.
    leave_without_store(&rig).await;

    for late_hosts in [[4, 5], [6, 7]] {
        *rig.faults.refused_work.lock() = RefusedWork::Outcomes;
        sleep(ms(4_000)).await;

        // The next owner sees this node leave, but cannot close its attempt. The owner after that has not seen it leave.
        *rig.faults.refused_work.lock() = RefusedWork::All;
        leave_without_store(&rig).await;
        sleep(ms(4_000)).await;
        for node in late_hosts {
            host(&rig, node).await;
        }
        sleep(ms(2_000)).await;
        leave_without_store(&rig).await;
    }

    *rig.faults.refused_work.lock() = RefusedWork::None;
    is_done_after(&rig, 5_000, notes).await;
}

/// Each next host still waits for its store when the owner says goodbye.
pub(super) async fn starting_hosts(rig: Rig) {
    host(&rig, 1).await;
    let notes = begin_work(&rig).await;
    for next in 2..=5 {
        join(leave_without_store(&rig), host(&rig, next)).await;
        sleep(ms(4_000)).await;
    }

    *rig.faults.refused_work.lock() = RefusedWork::None;
    is_done_after(&rig, 5_000, notes).await;
}

/// To the next owner, this looks like a handler that makes `main` return, or that hangs until its node is stopped.
pub(super) async fn endless_departures(rig: Rig) {
    host(&rig, 1).await;
    begin_work(&rig).await;
    for next in (2..rig.nodes.len()).chain([0]) {
        host(&rig, next).await;
        sleep(ms(4_000)).await;
        leave_without_store(&rig).await;
    }

    *rig.faults.refused_work.lock() = RefusedWork::None;
    sleep(ms(6_000)).await;
    rig.shows("entity waiting pad", &["parked", "15 nodes have ended"]).await;
}

/// The only host is replaced again and again, and no deadline is long enough for the effect.
pub(super) async fn only_host(rig: Rig) {
    host(&rig, 1).await;
    tell(&rig.caller(), "k", Do::Webhooks(1, SLOW)).await;
    for next in 2..=8 {
        sleep(ms(4_000)).await;
        rig.nodes[next - 1].leave(ms(2_000)).await;
        host(&rig, next).await;
    }
    is_done_after(&rig, 15_000, "").await;
}

/// A rolling restart that does not wait for the effects.
pub(super) async fn slow_effects(rig: Rig) {
    host(&rig, 1).await;
    tell(&rig.caller(), "k", Do::Webhooks(12, SLOW)).await;
    for next in 2..=6 {
        host(&rig, next).await;
        // Each has begun again by then, and none has ended.
        sleep(ms(5_000)).await;
        leave_without_store(&rig).await;
    }

    sleep(SLOW + ms(6_000)).await;
    same!(rig.store.backlog(99).await, Ok(0), "effects that restarts have cut off run side by side");
}

/// Each attempt of the effect of `culprit` makes its node leave. The argument `neighbour` is the kind of the slow effects.
pub(super) async fn slow_neighbours(rig: Rig) {
    let attempts = Attempts::default();
    let host = async |node| {
        let jars = rig.host_on(node, Build::First.set(rig.hosting(node).shards(1)));
        join(jars, rig.host_on(node, with_webhooks(rig.hosting::<Pad>(node).shards(1), &attempts))).await;
    };
    host(1).await;
    if rig.setup().text("neighbour") == Some("jar") {
        rig.caller::<Jar>().call("k", Order::Ring(SLOW)).await.expect("it has a host");
    } else {
        tell(&rig.caller(), "k", Do::Webhooks(3, SLOW)).await;
    }
    tell(&rig.caller(), "culprit", Do::Webhooks(1, HOUR)).await;
    // The first end is not counted, and 15 more park the culprit.
    for next in 2..=17 {
        while !attempts.lock().drain(..).any(|(key, _)| key == "culprit") {
            sleep(ms(100)).await;
        }
        sleep(ms(1_000)).await;
        join(leave_without_store(&rig), host(next)).await;
    }

    sleep(5 * SLOW).await;
    rig.shows("entity waiting pad", &["culprit", "parked"]).await;
    same!(rig.store.backlog(99).await, Ok(1), "slow effects are not parked with one that ends their nodes");
}

/// The file restarts another node again and again, until the state `flooded`.
pub(super) async fn many_events(rig: Rig) {
    for node in 1..=4 {
        host(&rig, node).await;
    }
    let mut events = rig.nodes[0].node_events();
    for _ in 0..1_100 {
        events.next().await.expect("it keeps up");
    }
    rig.setup().report_state("flooded", true);
    sleep(ms(2_000)).await;

    let notes = begin_work(&rig).await;
    for _ in 0..3 {
        sleep(ms(4_000)).await;
        leave_without_store(&rig).await;
    }
    *rig.faults.refused_work.lock() = RefusedWork::None;
    is_done_after(&rig, 5_000, notes).await;
}

/// The file cuts `n3` off at the state `first`, and `n2` at the state `second`.
pub(super) async fn cut_off(rig: Rig) {
    host(&rig, 3).await;
    let notes = begin_work(&rig).await;
    leave_without_store(&rig).await;

    for (node, state) in [(2, "first"), (1, "second")] {
        host(&rig, node).await;
        sleep(ms(6_000)).await;
        rig.setup().report_state(state, true);
        while owner(&rig).is_some() {
            sleep(ms(100)).await;
        }
    }

    // So far, nothing tells these two nodes from nodes that have crashed.
    host(&rig, 0).await;
    sleep(ms(5_000)).await;
    *rig.faults.refused_work.lock() = RefusedWork::None;
    // A roster does the same with a node that has crashed.
    rig.nodes[0].forget("n2").expect("it is lost");
    sleep(ms(5_000)).await;
    rig.shows("entity waiting pad", &["parked"]).await;

    rig.nodes[0].settled(|node| node.peers().iter().any(|peer| peer == "n2")).await;
    is_done_after(&rig, 65_000, notes).await;
}

async fn host(rig: &Rig, node: usize) {
    rig.host_on(node, rig.hosting::<Pad>(node).shards(1)).await;
}

/// Returns the notes that the pad `k` has once the work is done.
async fn begin_work(rig: &Rig) -> &'static str {
    let (key, order, notes) = match rig.setup().text("work") {
        Some("message") => ("a", send("k", [note("sent")]), "sent"),
        Some("effect") => ("k", Do::Webhooks(1, ms(0)), ""),
        Some("timer") => ("k", Do::Remind(Some("due".to_owned())), "due"),
        other => panic!("{other:?} is no kind of work"),
    };
    *rig.faults.refused_work.lock() = RefusedWork::Outcomes;
    tell(&rig.caller(), key, order).await;
    sleep(ms(2_000)).await;
    notes
}

/// The owner cannot release its shard, and is gone before another host can claim it.
async fn leave_without_store(rig: &Rig) {
    let name = owner(rig).expect("the shard has an owner");
    let node = rig.nodes.iter().find(|node| node.name() == name).expect("it is a member");
    rig.faults.cut.lock().extend(rig.nodes.iter().map(|node| node.name().to_owned()));
    node.leave(ms(2_000)).await;
    sleep(ms(200)).await;
    rig.faults.cut.lock().clear();
}

fn owner(rig: &Rig) -> Option<String> {
    rig.nodes[0].whereis_global("entities/pad/0")
}

async fn is_done_after(rig: &Rig, time_ms: u64, notes: &str) {
    sleep(ms(time_ms)).await;
    always!(rig.store.backlog(9).await == Ok(0), "healthy work does not stay parked");
    has_notes(&rig.caller::<Pad>(), "k", notes, 0).await;
}
