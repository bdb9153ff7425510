//! Several nodes: shards spread and are handed over, nodes that disagree, and what operators see.

use std::sync::Arc;

use futures_util::future::join_all;
use regatta::{ClusterClient, ClusterNode};
use regatta_entities::store::{Simulated, StoreId};
use regatta_entities::{Cause, HostError};

use super::world::{
    Do, LONG, Metrics, SHARDS, SHORT, Tally, alone, ask, builder, cluster, gauge, health, host, identity,
    run, until, until_spread,
};
use crate::kind::{Hosting, Kind};

#[test]
fn a_client_calls_entities_on_all_nodes_and_notices_nothing_when_one_leaves() {
    run(async {
        let identity = identity();
        let nodes = cluster(3, &identity).await;
        let store = Arc::default();
        join_all(nodes.iter().map(|node| host(builder(&store), node))).await;
        until_spread(&nodes).await;

        let client = ClusterClient::connect(nodes[0].local_addr(), &identity).await.expect("it connects");
        let tallies = Kind::<Tally>::new(client.runtime()).with_timeout(LONG);
        let add_to_all = async |count| {
            let keys: Vec<String> = (0..50).map(|key| key.to_string()).collect();
            assert_eq!(
                join_all(keys.iter().map(|key| tallies.call(key, Do::Add))).await,
                vec![Ok(count); 50]
            );
        };
        add_to_all(1).await;

        let left = tokio::spawn(nodes[2].leave(LONG));
        let mut count = 1;
        while !left.is_finished() {
            count += 1;
            add_to_all(count).await;
        }
        assert!(left.await.expect("it leaves").is_complete());
        add_to_all(count + 1).await;
        until_spread(&nodes[..2]).await;

        let listed = ask(&nodes[0], "nodes").await;
        let rows: Vec<Vec<&str>> =
            listed.lines().take(3).map(|line| line.split_whitespace().rev().take(2).collect()).collect();
        let sum = |column: usize| {
            rows[1..].iter().map(|row| row[column].parse::<u32>().expect("a number")).sum::<u32>()
        };
        assert_eq!(
            (rows[0].join(" ").to_lowercase().as_str(), sum(1)),
            ("entities shards", SHARDS),
            "{listed}"
        );
        assert!((1..=50).contains(&sum(0)), "{listed}");
        assert!(ask(&nodes[0], "names entities/tally/").await.contains("entities/tally/15"));
    });
}

#[test]
fn a_node_with_another_store_or_number_of_shards_is_refused_and_told_why() {
    run(async {
        let nodes = cluster(2, &identity()).await;
        let store = Arc::default();
        let tallies = host(builder(&store), &nodes[0]).await;
        assert_eq!(tallies.call("k", Do::Add).await, Ok(1));
        until(async || !nodes[1].runtime().which_groups().is_empty()).await;

        let refusal = async |builder: Hosting<Tally>| {
            builder.host(&nodes[1]).await.expect_err("it is refused").to_string()
        };
        let other = Arc::<Simulated>::default();
        other.set_id(StoreId(0xbeef));
        assert_eq!(
            refusal(builder(&other)).await,
            "node `n0` hosts `tally` with 16 shards in the store 0000000000000000, and this node with 16 shards in the store \
             000000000000beef; if they are two environments, give each its own secret or CA, and restart them; otherwise \
             correct the address of the wrong database"
        );
        assert!(
            refusal(Hosting::in_memory().shards(4)).await.contains("this node with 4 shards and no store")
        );
        assert_eq!(
            refusal(builder(&store).shards(4)).await,
            "the store has `tally` in 16 shards, and this node was given 4; use 16"
        );
        assert_eq!(refusal(builder(&store).shards(0)).await, "0 shards are not possible; use 1 to 4096");
        assert_eq!(builder(&store).host(&nodes[0]).await.err(), Some(HostError::AlreadyHosted("tally")));
        assert_eq!(tallies.call("k", Do::Add).await, Ok(2));
    });
}

#[test]
fn of_two_hosts_that_meet_later_and_disagree_one_steps_down_and_no_call_goes_to_the_other_store() {
    run(async {
        let identity = identity();
        let bind = |name| {
            ClusterNode::builder(name, regatta::Runtime::new(), &identity)
                .expect_nodes(1)
                .bind(([127, 0, 0, 1], 0).into())
        };
        let nodes = ["a", "b"].map(|name| bind(name).expect("it starts"));
        let other = Arc::<Simulated>::default();
        other.set_id(StoreId(1));
        let (own, foreign) =
            tokio::join!(host(builder(&Arc::default()), &nodes[0]), host(builder(&other), &nodes[1]));
        assert_eq!(foreign.call("k", Do::Add).await, Ok(1));

        nodes[1].connect(nodes[0].local_addr().expect("it runs")).await.expect("they connect");
        until(async || !health(&nodes[1]).await.concerns.is_empty() && gauge(&nodes[1], "shards").await == 0)
            .await;
        until_spread(&nodes[..1]).await;
        let findings = ask(&nodes[0], "check --window 50ms").await;
        assert!(findings.contains("entities of b: node `a` hosts `tally` with"), "{findings}");

        // A new caller knows the store from the host on its node.
        for caller in [foreign, Kind::new(nodes[1].runtime())] {
            let caller = caller.with_timeout(SHORT);
            let error = caller.call("k", Do::Add).await.expect_err("its store has no host");
            assert_eq!((error.cause(), error.may_have_happened()), (&Cause::OtherStore("tally"), false));
        }
        assert_eq!(own.call("k", Do::Add).await, Ok(1));
    });
}

#[test]
fn a_caller_that_hosts_nothing_stays_with_the_store_that_it_has_used() {
    run(async {
        let identity = identity();
        let bind = |name| {
            ClusterNode::builder(name, regatta::Runtime::new(), &identity)
                .expect_nodes(1)
                .bind(([127, 0, 0, 1], 0).into())
                .expect("it starts")
        };
        let [live, test] = ["live", "test"].map(bind);
        let other = Arc::<Simulated>::default();
        other.set_id(StoreId(1));
        let (_, foreign) = tokio::join!(host(builder(&Arc::default()), &live), host(builder(&other), &test));

        let client = ClusterNode::builder("front", regatta::Runtime::new(), &identity).hidden(true);
        let client = client.bind(([127, 0, 0, 1], 0).into()).expect("it starts");
        client.connect(live.local_addr().expect("it runs")).await.expect("they connect");
        let tallies = Kind::<Tally>::new(client.runtime());
        assert_eq!(tallies.call("k", Do::Add).await, Ok(1));

        live.leave(SHORT).await;
        client.connect(test.local_addr().expect("it runs")).await.expect("they connect");
        let error = tallies.with_timeout(SHORT).call("k", Do::Add).await.expect_err("its store has no host");
        assert_eq!(error.cause(), &Cause::OtherStore("tally"));
        assert_eq!(foreign.call("k", Do::Add).await, Ok(1));
    });
}

#[test]
fn check_reports_a_shard_without_an_owner() {
    run(async {
        let nodes = cluster(2, &identity()).await;
        host(builder(&Arc::default()), &nodes[0]).await;
        until_spread(&nodes[..1]).await;

        // The other one is no majority for as long as it counts this one as a voter, and it always expects two.
        nodes[1].shutdown();
        until(async || health(&nodes[0]).await.concerns.iter().any(|concern| concern.kind == "entities"))
            .await;
        let findings = ask(&nodes[0], "check --window 50ms").await;
        assert!(
            findings.contains("the shard entities/tally/") && findings.contains("no owner"),
            "{findings}"
        );
    });
}

#[test]
fn a_node_exports_the_number_of_its_live_entities_by_kind() {
    run(async {
        let node = alone();
        let metrics = Metrics::of(&node);
        assert_eq!(host(builder(&Arc::default()), &node).await.call("k", Do::Add).await, Ok(1));

        let page = metrics.page();
        assert!(page.contains("regatta_entities_live{node=\"n0\",kind=\"tally\"} 1\n"), "{page}");
    });
}

#[test]
fn a_node_that_does_not_know_the_size_of_its_cluster_does_not_host() {
    run(async {
        let identity = regatta::Identity::generate().expect("an identity");
        let node = ClusterNode::bind("a", regatta::Runtime::new(), ([127, 0, 0, 1], 0).into(), &identity);
        let hosted = builder(&Arc::default()).host(&node.expect("it starts")).await;
        assert!(matches!(hosted, Err(HostError::UnknownSize)));
    });
}
