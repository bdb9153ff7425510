//! Hosts that join, leave or disagree.

use std::sync::Arc;

use futures_util::future::join_all;
use regatta::always;
use regatta_entities::HostError;
use regatta_entities::store::{Simulated, StoreId};
use tokio::time::{Instant, sleep};

use crate::kind::Hosting;
use crate::simulated::rig::purse::{Do, KIND, Purse};
use crate::simulated::rig::{Rig, ms};

pub(super) async fn moves(mut rig: Rig) {
    rig.shards = rig.pick(&[1, 4, 7, 13, 41]);
    let mut hosts = Vec::new();

    for node in 0..rig.nodes.len() {
        let before = rig.owners();
        hosts.push(node);
        rig.host_on(node, rig.hosting::<Purse>(node)).await;
        tokio::join!(biased; add_slowly(&rig, hosts.len()), rig.spread(&hosts, ms(3_000)));

        sleep(ms(500)).await;
        let after = rig.owners();
        let joined = Some(rig.nodes[node].name());
        let is_minimal = before.iter().zip(&after).all(|(old, new)| old == new || new.as_deref() == joined);
        always!(is_minimal, "shards move only to the host that joins", "{before:?} to {after:?}");
    }
    rig.is_at_rest().await;

    let key = rig.random.next_u64().to_string();
    let shard = released_hash(&key) % u64::from(rig.shards);
    same!(
        rig.show(&key).await.shard,
        format!("entities/{KIND}/{shard}"),
        "a key has the same shard in each release"
    );

    let leaving = &rig.nodes[hosts.remove(1)];
    let leave = async {
        sleep(ms(50)).await;
        let begun = Instant::now();
        let left = leaving.leave(ms(10_000)).await;
        always!(
            left.is_complete() && begun.elapsed() < ms(3_000),
            "a host leaves when its calls are done",
            "{left:?}"
        );
        rig.spread(&hosts, ms(900)).await;
    };
    tokio::join!(biased; add_slowly(&rig, rig.nodes.len() + 1), leave);
}

/// FNV-1a and the finaliser of SplitMix64, which the stores of all releases rely on.
fn released_hash(key: &str) -> u64 {
    let mut hash: u64 = 0xcbf2_9ce4_8422_2325;
    for byte in key.bytes() {
        hash = (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    }
    for (shift, factor) in [(30, 0xbf58_476d_1ce4_e5b9), (27, 0x94d0_49bb_1331_11eb), (31, 1)] {
        hash = (hash ^ (hash >> shift)).wrapping_mul(factor);
    }
    hash
}

async fn add_slowly(rig: &Rig, round: usize) {
    let purses = rig.caller::<Purse>();
    let calls = ["a", "b", "c", "d", "e", "f"].map(|key| purses.call(key, Do::Linger(ms(400))));
    same!(join_all(calls).await, vec![Ok(round as u64); 6], "callers notice nothing of a move");
}

pub(super) async fn refusals(mut rig: Rig) {
    rig.store.set_id(StoreId(rig.random.next_u64()));
    let stored = rig.shards;
    let given = rig.pick(&[stored + 1, 4_096]);
    let impossible = rig.pick(&[0, 4_097]);
    rig.host_on(0, rig.hosting::<Purse>(0)).await;
    rig.spread(&[0], ms(1_000)).await;

    for (node, shards, error) in [
        (0, stored, HostError::AlreadyHosted(KIND)),
        (1, impossible, HostError::BadShards(impossible)),
        (1, given, HostError::OtherShards { kind: KIND, stored, given }),
    ] {
        let result = rig.hosting::<Purse>(node).shards(shards).host(&rig.nodes[node]).await;
        same!(result.err(), Some(error), "`host` refuses wrong settings");
    }
    for hosting in
        [Hosting::<Purse>::in_memory().shards(stored), rig.hosting(1).store(Arc::<Simulated>::default())]
    {
        let result = hosting.host(&rig.nodes[1]).await;
        let is_refused = matches!(&result, Err(HostError::Disagreement(text)) if text.contains("`n1` hosts"));
        always!(is_refused, "`host` refuses another store", "{result:?}");
    }

    // One node of two is no majority.
    rig.nodes.remove(1).shutdown();
    sleep(ms(2_500)).await;
    rig.is_at_rest().await;
    sleep(ms(5_500)).await;
    rig.reports("no owner").await;
    same!(rig.gauge("shards").await, 0, "a shard needs a majority");
}
