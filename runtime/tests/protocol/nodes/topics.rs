//! Subscribers of a topic come and go on two nodes, and one falls behind.

use regatta::Limits;
use regatta::actor::GroupSendReport;
use regatta::topic::{Subscription, Topic};
use tokio::time::timeout;

use super::processes::idle;
use super::world::{addr, calm, connect, ms, seeded};

#[test]
fn a_topic_reaches_each_subscriber_and_counts_them() {
    seeded(async |rng, world| {
        let (here, there) = world.pair().await;
        let runtimes = [here.runtime(), there.runtime()];
        let topic = Topic::<u32>::new("news").expect("a name");
        let mut subscriptions = [Vec::new(), Vec::new()];

        for event in 0..10 {
            let side = rng.usize(..2);
            if rng.f64() < 0.6 {
                subscriptions[side].push(topic.subscribe(runtimes[side]));
            } else {
                subscriptions[side].pop();
            }
            calm().await;

            let GroupSendReport { processes, nodes, failed, .. } =
                topic.publish(here.runtime(), &event).await.expect("it is sent");
            assert_eq!(
                (processes, nodes, failed),
                (subscriptions[0].len(), subscriptions[1].len().min(1), 0),
                "processes, nodes and failures"
            );
            for subscription in subscriptions.iter_mut().flatten() {
                assert_eq!(events(subscription).await, [event]);
            }
        }
    });
}

#[test]
fn an_event_of_another_type_or_above_the_limit_reaches_no_subscriber() {
    seeded(async |_, world| {
        let (here, there) = world.pair().await;
        let topic = Topic::<u32>::new("news").expect("a name");
        let mut subscription = topic.subscribe(there.runtime());
        calm().await;
        Topic::<bool>::new("news").expect("a name").publish(here.runtime(), &true).await.expect("it is sent");
        assert_eq!(
            (events(&mut subscription).await, there.runtime().stats().refused_typed),
            (vec![], 1),
            "an event of another type"
        );
        let report = here.runtime().send_group("news", vec![0; (1 << 20) + 1]).await;
        assert_eq!((report.nodes, report.failed), (0, 1), "nodes and failures of a large event");
    });
}

#[test]
fn a_slow_subscriber_keeps_the_latest_1024_events_until_the_shutdown() {
    for last in [30, 1_024, 1_050] {
        seeded(async |_, world| {
            let (here, there) = world.pair().await;
            let topic = Topic::<u32>::new("news").expect("a name");
            let mut slow = topic.subscribe(there.runtime());
            calm().await;

            // The first event is already on its way to the reader.
            topic.publish(here.runtime(), &0).await.expect("it is sent");
            calm().await;

            for event in 1..=last {
                topic.publish(here.runtime(), &event).await.expect("it is sent");
            }
            calm().await;
            let kept = (0..=last).filter(|event| *event == 0 || event + 1_024 > last);
            assert!(events(&mut slow).await.into_iter().eq(kept), "a slow subscriber has the latest events");

            there.runtime().shutdown().await;
            assert_eq!(slow.recv().await, None, "an event after the shutdown");
        });
    }
}

#[test]
fn a_node_that_takes_nothing_loses_events_counted_and_delays_no_other() {
    seeded(async |_, world| {
        let limits = Limits { queue_bytes_high: 64 << 10, ..Limits::default() };
        let publisher = world.node_with("publisher", |it| it.limits(limits));
        let topic = Topic::<String>::new("news").expect("a name");
        let nodes = ["healthy", "stuck"].map(|name| world.node(name));
        let mut subscriptions = nodes.each_ref().map(|node| topic.subscribe(node.runtime()));
        for node in &nodes {
            connect(node, &publisher).await;
        }
        world.network.cut_off(addr(&nodes[1]));

        let mut failed = 0;
        for _ in 0..150 {
            let event = "x".repeat(20_000);
            let served = async {
                failed += topic.publish(publisher.runtime(), &event).await.expect("it is sent").failed;
                subscriptions[0].recv().await
            };
            assert_eq!(timeout(ms(100), served).await, Ok(Some(event)));
        }
        assert!(failed > 0);
        assert_eq!(publisher.runtime().stats().dropped_overflow, failed as u64);
    });
}

#[test]
fn without_the_mesh_an_event_arrives_or_counts_as_failed() {
    seeded(async |_, world| {
        let [seed, publisher, subscriber] =
            ["seed", "publisher", "subscriber"].map(|name| world.node_with(name, |it| it.connect_all(false)));
        let topic = Topic::<u32>::new("news").expect("a name");
        let mut subscription = topic.subscribe(subscriber.runtime());
        connect(&subscriber, &seed).await;
        connect(&publisher, &seed).await;

        let mut outcomes = Vec::new();
        for event in 0..3 {
            let failed = topic.publish(publisher.runtime(), &event).await.expect("it is sent").failed;
            calm().await;
            outcomes.push((failed, events(&mut subscription).await));
        }
        assert_eq!(outcomes, [(1, vec![]), (0, vec![1]), (0, vec![2])]);
    });
}

#[test]
fn another_node_lists_a_member_at_most_1024_times() {
    for joins in [30, 1_024, 1_050] {
        seeded(async |_, world| {
            let (here, there) = world.pair().await;
            let member = idle(there.runtime());
            (0..joins).try_for_each(|_| there.runtime().join_group("crowd", member)).expect("it joins");
            calm().await;
            assert_eq!(
                [here.runtime(), there.runtime()].map(|it| it.group_members("crowd").len() as u32),
                [joins.min(1_024), joins],
                "how often a member is listed"
            );
        });
    }
}

async fn events(subscription: &mut Subscription<u32>) -> Vec<u32> {
    let mut all = Vec::new();
    while let Ok(Some(event)) = timeout(ms(50), subscription.recv()).await {
        all.push(event);
    }
    all
}
