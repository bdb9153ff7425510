//! Trouble that a host must not hide: callers that are gone, a store that comes and goes, another cluster, a failing timer.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use futures_util::future::join_all;
use regatta::ClusterClient;
use regatta_entities::HostError;
use regatta_entities::store::Simulated;

use super::world::{
    Do, LONG, SHORT, Tally, Then, alone, ask, bind, builder, counts, host, identity, run, until,
    until_concern,
};
use crate::kind::Kind;

#[test]
fn calls_whose_callers_have_given_up_in_the_queue_are_dropped() {
    run(async {
        let identity = identity();
        let node = bind("n0", regatta::Runtime::new(), &identity, 1);
        let local = host(builder(&Arc::default()).set(|it| it.handler_timeout(4 * SHORT)), &node).await;
        let client = ClusterClient::connect(node.local_addr(), &identity).await.expect("it connects");
        let remote = Kind::<Tally>::new(client.runtime()).with_timeout(LONG);
        assert_eq!(remote.call("k", Do::Add).await, Ok(1));

        let hasty = [&local, &remote].map(|tallies| tallies.with_timeout(SHORT / 4));
        hasty[0].call("k", Do::Hang(String::new())).await.expect_err("it hangs");
        for expired in join_all((0..100).map(|call| hasty[call % 2].call("k", Do::Add))).await {
            assert!(expired.expect_err("it waits in the queue").may_have_happened());
        }
        assert_eq!(remote.call("k", Do::Add).await, Ok(2));
    });
}

#[test]
fn a_node_waits_for_a_store_that_is_not_up_yet_and_says_so() {
    run(async {
        let node = alone();
        let store = Arc::<Simulated>::default();
        store.set_away(true);
        let impatient = builder(&store).set(|it| it.start_timeout(Duration::ZERO)).host(&node).await;
        assert!(matches!(impatient, Err(HostError::Store(_))));

        let comes_up = async {
            until_concern(&node, "waits for the store of `tally`: the simulated store is away").await;
            store.set_away(false);
        };
        let (tallies, ()) = tokio::join!(host(builder(&store), &node), comes_up);
        assert_eq!(tallies.call("k", Do::Add).await, Ok(1));

        store.set_away(true);
        until_concern(&node, "cannot be read").await;
        until(async || {
            store.set_away(false);
            tallies.call("k", Do::Read).await.expect("a reply");
            store.set_away(true);
            tallies.with_timeout(SHORT / 10).call("k", Do::Read).await.expect_err("it is away");
            ask(&node, "check --window 10ms").await.contains("fails now and then")
        })
        .await;
    });
}

#[test]
fn two_clusters_on_one_store_are_named_and_their_reads_and_timers_work() {
    run(async {
        let nodes = [alone(), alone()];
        let store = Arc::default();
        let both = join_all(
            nodes.iter().map(|node| host(builder(&store).shards(1).set(|it| it.reads_on_lease()), node)),
        )
        .await;
        for node in &nodes {
            until_concern(node, "nodes outside of this cluster keep claiming entities/tally/0").await;
        }
        for count in 1..=10 {
            assert_eq!(both[0].call("k", Do::Add).await, Ok(count));
            assert_eq!(both[1].call("k", Do::Read).await, Ok(count));
        }

        let [mut one, mut other] = nodes.each_ref().map(|node| counts().subscribe(node.runtime()));
        both[0].call("k", Do::AddIn(Then::Publish, SHORT)).await.expect("a reply");
        assert_eq!(tokio::select! { count = one.recv() => count, count = other.recv() => count }, Some(11));
    });
}

#[test]
fn a_failing_timer_and_a_flooded_key_are_named() {
    run(async {
        let node = alone();
        let builder =
            builder(&Arc::default()).set(|it| it.queued_bytes_max(0)).extension(Arc::new(AtomicU64::new(0)));
        let tallies = host(builder, &node).await;
        tallies.call("k", Do::AddIn(Then::Panic, Duration::ZERO)).await.expect("a reply");
        until_concern(&node, "a timer fails, and is put off: the tally `k` has panicked").await;

        let hasty = tallies.with_timeout(SHORT);
        join_all((0..20).map(|_| hasty.call("k", Do::Hang(String::new())))).await;
        until_concern(&node, "calls under way, and takes no more").await;
    });
}
