//! A second start of a node meets the first, also with a clock that was set back; and times that stand for "never".

use std::time::Duration;

use regatta::cluster::{ConnectError, MemberStatus};
use regatta::{ClusterNode, Incarnation, Limits};
use tokio::time::{Instant, sleep};

use super::processes::{Ask, Clerk, Log};
use super::world::{addr, assert_within, calm, connect, ms, pick, seeded};

#[test]
fn a_second_start_replaces_the_first_unless_that_is_later_and_answers() {
    for (is_set_back, has_crashed) in [(false, true), (true, true), (true, false)] {
        seeded(async |rng, world| {
            let (judge, first) = world.pair().await;

            if has_crashed {
                world.network.cut_off(addr(&first));
                calm().await;
            }

            let mut runtime = world.runtime();
            if is_set_back {
                runtime = runtime.incarnation(Incarnation::from_raw(first.id().incarnation.raw() - 4_096));
            }
            let second = world
                .start(ClusterNode::builder(first.name(), runtime.build(), &first.identity()))
                .expect("it starts");
            let (from, to) = pick(rng, &[(&judge, &second), (&second, &judge)]);
            let began = Instant::now();
            let dialled = from.connect(addr(to)).await;

            // The first start has a second to answer.
            let wait = ms(if is_set_back && has_crashed { 1_000 } else { 0 });
            assert_within(began.elapsed(), wait..=wait + ms(150), "the time of the dial");
            if !has_crashed {
                assert!(
                    matches!(dialled, Err(ConnectError::Identity(_))),
                    "a dial while the first start answers: {dialled:?}"
                );
            }
            calm().await;
            let stays = if has_crashed { second.id() } else { first.id() };
            assert_eq!(
                judge.members().iter().map(|it| (&it.id, it.status)).collect::<Vec<_>>(),
                [(stays, MemberStatus::Up)],
                "the start that stays"
            );
        });
    }
}

#[test]
fn each_time_of_the_limits_may_be_endless() {
    seeded(async |_, world| {
        const NEVER: Duration = Duration::MAX;
        let limits = Limits {
            near_rtt: NEVER,
            idle_timeout: NEVER,
            keep_alive: NEVER,
            heartbeat_interval: NEVER,
            suspect_after: NEVER,
            down_denied_after: NEVER,
            down_unanswered_after: NEVER,
            handshake_timeout: NEVER,
            redial_timeout: NEVER,
            leave_timeout: NEVER,
            forget_after: NEVER,
            call_timeout: NEVER,
            lease: NEVER,
            ..Limits::default()
        };
        let [here, there, third] =
            ["here", "there", "third"].map(|name| world.node_with(name, |it| it.limits(limits.clone())));

        connect(&here, &third).await;
        connect(&there, &third).await;

        world.network.cut_off(addr(&there));
        sleep(ms(15_000)).await;
        world.network.heal();
        assert_eq!(
            (here.stats().suspicions, here.stats().connections_down),
            (0, 0),
            "suspicions and lost connections"
        );

        let clerk = there.runtime().start::<Clerk>(Log::default()).await.expect("it starts");
        here.runtime().call_timeout(&clerk, Ask::Letters(1), NEVER).await.expect("it replies");
        assert_eq!(here.remote_pids("there").await.expect("it answers").pop(), clerk.pid(), "a query");
        assert!(there.leave(NEVER).await.is_complete(), "the node has left in order");
        calm().await;
        assert_eq!(here.peers(), ["third".to_owned()]);
    });
}
