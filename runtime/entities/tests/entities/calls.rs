//! Calls on one node: retries, limits, and a store that is away.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join_all;
use regatta_entities::store::{Simulated, Store};
use regatta_entities::{Cause, EntitiesBuilder};

use super::world::{
    Do, LONG, SHARDS, SHORT, Tally, Then, alone, builder, counts, gauge, health, host, run, until,
};
use crate::kind::{Hosting, Kind};

#[test]
fn concurrent_calls_to_one_key_each_take_effect_once_and_publish_in_order() {
    run(async {
        let node = alone();
        let tallies = host(builder(&Arc::default()), &node).await;
        let mut feed = counts().subscribe(node.runtime());

        let replies = join_all((0..300).map(|_| tallies.call("hot", Do::AddAndPublish))).await;
        let mut replies: Vec<u64> = replies.into_iter().map(|reply| reply.expect("a reply")).collect();
        replies.sort_unstable();
        assert_eq!(replies, Vec::from_iter(1..=300));
        for count in 1..=300 {
            assert_eq!(feed.recv().await, Some(count));
        }
        assert_eq!(tallies.call("other", Do::Read).await, Ok(0));
    });
}

#[test]
fn a_request_that_is_sent_again_gets_its_first_reply_until_it_is_forgotten() {
    run(async {
        let tallies = host(builder(&Arc::default()), &alone()).await;
        let mut request = tallies.request("k", Do::Add);
        assert_eq!(request.send().await, Ok(1));
        for count in 2..=32 {
            assert_eq!(tallies.call("k", Do::Add).await, Ok(count));
        }
        assert_eq!(request.send().await, Ok(1));

        assert_eq!(tallies.call("k", Do::Add).await, Ok(33));
        let error = request.send().await.expect_err("it is too old");
        assert_eq!((error.cause(), error.may_have_happened()), (&Cause::Forgotten, true));
        assert_eq!(tallies.call("k", Do::Read).await, Ok(33));

        let mut dropped = tallies.request("k", Do::Add);
        assert_eq!(dropped.send().now_or_never(), None);
        assert_eq!(dropped.send().await, Ok(34));
        assert_eq!(tallies.call("k", Do::Read).await, Ok(34));
    });
}

#[test]
fn a_call_that_panics_or_outgrows_the_limit_is_undone_and_publishes_nothing() {
    run(async {
        let node = alone();
        let tallies =
            host(builder(&Arc::default()).set(|it| it.state_bytes_max(1_000)).extension(10_u64), &node).await;
        let mut feed = counts().subscribe(node.runtime());
        assert_eq!(tallies.call("k", Do::AddExtension).await, Ok(10));

        let panicked = tallies.call("k", Do::AddAndPanic).await.expect_err("it panics");
        assert_eq!(
            panicked.to_string(),
            "the tally `k` has panicked: out of ink; the call has had no effect"
        );
        let grown = tallies.call("k", Do::AddAndGrow(1_000)).await.expect_err("it is too large");
        assert!(
            grown.to_string().contains("and `state_bytes_max` is 1000; the call has had no effect"),
            "{grown}"
        );

        assert_eq!(tallies.call("k", Do::AddAndGrow(900)).await, Ok(11));
        assert_eq!(tallies.call("k", Do::AddAndPublish).await, Ok(12));
        assert_eq!(feed.recv().await, Some(12));
    });
}

#[test]
fn any_text_of_1_to_512_bytes_is_a_key() {
    run(async {
        let tallies = host(builder(&Arc::default()), &alone()).await;
        for key in ["\0", "a/b\n'; --", "🛒", &"k".repeat(512)] {
            assert_eq!(tallies.call(key, Do::Add).await, Ok(1));
        }
        for bytes in [0, 513] {
            let error = tallies.call(&"k".repeat(bytes), Do::Add).await.expect_err("it is no key");
            assert_eq!((error.cause(), error.may_have_happened()), (&Cause::BadKey(bytes), false));
        }
    });
}

#[test]
fn while_the_store_is_away_calls_fail_with_its_error_and_nothing_is_lost() {
    run(async {
        let node = alone();
        let store = Arc::<Simulated>::default();
        let tallies = host(builder(&store), &node).await;
        assert_eq!(tallies.call("k", Do::Add).await, Ok(1));

        store.set_away(true);
        for request in [Do::Read, Do::Add] {
            let error = tallies.with_timeout(SHORT).call("k", request).await.expect_err("the store is away");
            assert_eq!(error.cause(), &Cause::Store("the simulated store is away".to_owned()));
        }
        let concerns = health(&node).await.concerns;
        assert_eq!(concerns[0].text, "the store of `tally` does not commit: the simulated store is away");

        store.set_away(false);
        assert_eq!(tallies.call("k", Do::Add).await, Ok(2));
        until(async || health(&node).await.concerns.is_empty()).await;
    });
}

#[test]
fn reads_on_the_lease_need_no_store() {
    run(async {
        let store = Arc::<Simulated>::default();
        let tallies = host(builder(&store).set(|it| it.reads_on_lease()), &alone()).await;
        assert_eq!(tallies.call("k", Do::Add).await, Ok(1));

        store.set_away(true);
        assert_eq!(tallies.call("k", Do::Read).await, Ok(1));
        // The read follows a change that is never committed, so it must not show that.
        let hasty = tallies.with_timeout(SHORT);
        let (added, read) = tokio::join!(biased; hasty.call("k", Do::Add), hasty.call("k", Do::Read));
        assert!(added.is_err() && read.is_err(), "{added:?} {read:?}");
    });
}

#[test]
fn an_idle_entity_stops_and_only_a_store_keeps_its_state() {
    for (has_store, count) in [(true, 2), (false, 1)] {
        run(async {
            let node = alone();
            let builder =
                if has_store { builder(&Arc::default()) } else { Hosting::in_memory().shards(SHARDS) };
            let tallies = host(builder.set(|it| it.idle_timeout(Duration::from_millis(40))), &node).await;

            assert_eq!(tallies.call("k", Do::Add).await, Ok(1));
            until(async || gauge(&node, "live").await == 0).await;
            assert_eq!(tallies.call("k", Do::Add).await, Ok(count));
        });
    }
}

#[test]
fn at_the_limit_of_entities_a_stored_one_makes_room_and_one_without_a_store_does_not() {
    run(async {
        let [stored, volatile] = [alone(), alone()];
        let tallies = host(builder(&Arc::default()).shards(1).set(|it| it.entities_max(3)), &stored).await;
        for (round, key) in (1..=2).flat_map(|round| (0..10).map(move |key| (round, key))) {
            assert_eq!(tallies.call(&key.to_string(), Do::Add).await, Ok(round));
        }
        assert_eq!(gauge(&stored, "live").await, 3);

        let tallies =
            host(Hosting::<Tally>::in_memory().shards(1).set(|it| it.entities_max(1)), &volatile).await;
        assert_eq!(tallies.call("first", Do::Add).await, Ok(1));
        let error = tallies.with_timeout(SHORT).call("second", Do::Add).await.expect_err("there is no room");
        assert_eq!((error.cause(), error.may_have_happened()), (&Cause::Overloaded, false));
        assert_eq!(tallies.call("first", Do::Add).await, Ok(2));
    });
}

#[test]
fn calls_wait_at_the_limit_of_bytes_and_go_on_when_a_stuck_entity_is_killed() {
    run(async {
        let node = alone();
        let tallies = host(builder(&Arc::default()).set(|it| it.queued_bytes_max(100_000)), &node).await;
        assert_eq!(tallies.call("stuck", Do::Add).await, Ok(1));
        assert_eq!(tallies.call("other", Do::Add).await, Ok(1));

        let hasty = tallies.with_timeout(SHORT);
        let hung = hasty.call("stuck", Do::Hang("x".repeat(100_000))).await.expect_err("it hangs");
        assert!(hung.may_have_happened());
        assert_eq!(hasty.call("other", Do::Add).await.expect_err("it is full").cause(), &Cause::Overloaded);

        let processes = node.remote_processes("n0").await.expect("it answers");
        let stuck = processes.iter().find(|process| process.label == "tally/stuck");
        node.runtime().kill(stuck.expect("it has a label").pid);
        assert_eq!(tallies.call("stuck", Do::Add).await, Ok(2));
        until(async || gauge(&node, "queued_bytes").await == 0).await;
    });
}

#[test]
fn a_stuck_handler_is_reported_until_it_ends() {
    run(async {
        let node = alone();
        let tallies = host(Hosting::<Tally>::in_memory().shards(1), &node).await;
        assert_eq!(tallies.call("k", Do::Add).await, Ok(1));
        tallies.with_timeout(SHORT).call("k", Do::Hang(String::new())).await.expect_err("it hangs");

        let is_reported = async || {
            let concerns = health(&node).await.concerns;
            concerns
                .iter()
                .any(|concern| concern.text.starts_with("the tally `k` has been in one handler for "))
        };
        until(is_reported).await;

        let processes = node.remote_processes("n0").await.expect("it answers");
        node.runtime().kill(processes.iter().find(|it| it.label == "tally/k").expect("it has a label").pid);
        until(async || !is_reported().await).await;
    });
}

#[test]
fn a_call_or_a_timer_that_waits_beyond_the_limit_is_undone() {
    run(async {
        let node = alone();
        let store = Arc::<Simulated>::default();
        let tallies =
            host(builder(&store).shards(1).set(|it| it.handler_timeout(Duration::from_millis(50))), &node)
                .await;
        assert_eq!(tallies.call("k", Do::Add).await, Ok(1));

        assert_eq!(
            tallies.call("k", Do::Hang(String::new())).await.expect_err("it hangs").to_string(),
            "the tally `k` has not finished within its `handler_timeout` of 50ms; the call has had no effect"
        );

        // This timer adds one before it hangs.
        assert_eq!(tallies.call("k", Do::AddIn(Then::Hang, Duration::ZERO)).await, Ok(1));
        let now_us = node.runtime().clock().unix_us();
        until(async || store.due("tally", vec![0], now_us, 1).await == Ok(Vec::new())).await;
        assert_eq!(tallies.call("k", Do::Add).await, Ok(2));
    });
}

#[test]
fn calls_that_wait_for_a_host_are_bounded_by_their_deadline_and_by_bytes() {
    run(async {
        let node = alone();
        let tallies = Kind::<Tally>::new(node.runtime());
        let error =
            tallies.with_timeout(Duration::from_millis(20)).call("k", Do::Add).await.expect_err("no host");
        assert_eq!(error.to_string(), "no ready node hosts the entities `tally`; the call has had no effect");

        let patient = tallies.with_timeout(LONG);
        let mut waiting = Box::pin(patient.call("k", Do::Hang("x".repeat(64 << 20))));
        assert_eq!((&mut waiting).now_or_never(), None);
        assert_eq!(
            patient.call("k", Do::Add).await.expect_err("it may not wait").cause(),
            &Cause::Overloaded
        );
    });
}

#[test]
fn the_calls_that_wait_for_a_stuck_entity_leave_room_for_all_others() {
    run(async {
        let tallies = host(builder(&Arc::default()).set(|it| it.queued_bytes_max(1 << 20)), &alone()).await;
        for key in ["stuck", "other"] {
            assert_eq!(tallies.call(key, Do::Add).await, Ok(1));
        }

        let hasty = tallies.with_timeout(SHORT);
        join_all((0..20).map(|_| hasty.call("stuck", Do::Hang("x".repeat(100_000))))).await;
        assert_eq!(tallies.call("other", Do::Add).await, Ok(2));
    });
}

#[test]
fn without_a_store_a_handler_that_fails_is_undone_too() {
    run(async {
        let limits =
            |it: EntitiesBuilder<Tally>| it.state_bytes_max(100).handler_timeout(Duration::from_millis(50));
        let tallies = host(Hosting::in_memory().shards(1).set(limits), &alone()).await;
        assert_eq!(tallies.call("k", Do::Add).await, Ok(1));

        for (request, reason) in [
            (Do::AddAndPanic, "out of ink"),
            (Do::AddAndGrow(100), "`state_bytes_max` is 100"),
            (Do::Hang(String::new()), "`handler_timeout`"),
        ] {
            let error = tallies.call("k", request).await.expect_err("it fails");
            assert!(error.to_string().contains(reason) && !error.may_have_happened(), "{error}");
            assert_eq!(tallies.call("k", Do::Read).await, Ok(1));
        }
    });
}
