//! The limits of an ACL: a burst, its refill, and the quota of processes.

use regatta::attach::{AttachError, GetStatus};
use regatta::cluster::{Acl, SpawnRefusal};
use regatta::{ClusterNode, SendError};
use tokio::time::sleep;

use super::processes::{Ask, Clerk, Log, idle};
use super::world::{calm, connect, ms, seeded};

#[test]
fn a_peer_gets_its_rates_and_its_quota_and_no_more() {
    seeded(async |rng, world| {
        let (here, there) = world.pair().await;
        let clerk = there.runtime().start::<Clerk>(Log::default()).await.expect("it starts");
        there.register_spawnable("idle", |runtime, _| idle(runtime));

        let [calls, spawns, queries] = [(); 3].map(|()| rng.u64(0..=3));
        there.set_acl(limited(&format!(
            "calls_per_second = {calls}, spawns_per_second = {spawns}, queries_per_second = {queries}"
        )));
        for _ in 0..2 {
            // All of this takes less time than one request needs to come back.
            for made in 0..4 {
                here.runtime().cast(&clerk, 0).await.expect("it is sent");
                let called = here.runtime().call(&clerk, Ask::Letters(1)).await;
                assert_eq!(called.err(), (made >= calls).then_some(SendError::Limited.into()), "a call");
                let spawned = here.spawn_remote("there", "idle", vec![]).await;
                assert_eq!(
                    spawned.err(),
                    (made >= spawns).then_some(SpawnRefusal::Limited.into()),
                    "a spawn"
                );
                let asked = here.attach().ask("there", &GetStatus {}).await;
                assert_eq!(asked.err(), (made >= queries).then_some(AttachError::Limited), "a query");
            }
            sleep(ms(rng.u64(1_000..=2_500))).await;
        }
        assert_eq!(
            there.stats().requests_denied,
            2 * (12 - calls - spawns - queries),
            "the count of denials"
        );

        there.set_acl(limited(&format!("processes = {}", 2 * spawns + 1)));
        for _ in 0..2 {
            let last = here.spawn_remote("there", "idle", vec![]).await.expect("it starts");
            assert_eq!(
                here.spawn_remote("there", "idle", vec![]).await,
                Err(SpawnRefusal::Limited.into()),
                "a process too many"
            );
            there.runtime().kill(last);
            calm().await;
        }
    });
}

#[test]
fn claims_above_the_rate_come_later_and_those_held_at_the_connection_at_once() {
    for rate in [0, 2, 3] {
        seeded(async |_, world| {
            let (here, there) = world.pair().await;

            let acl = limited(&format!("claims_per_second = {rate}"));
            let known = |node: &ClusterNode| node.global_names_count() + node.runtime().which_groups().len();
            there.set_acl(acl.clone());

            let owner = idle(here.runtime());
            for name in ["a", "b", "c", "d"] {
                here.try_register_global(name, owner).expect("the name is free");
                here.runtime().join_group(name, owner).expect("it joins");
            }
            calm().await;
            assert_eq!(known(&there), rate, "the claims of the first burst");
            sleep(ms(8_000)).await;
            assert_eq!(known(&there), if rate == 0 { 0 } else { 8 }, "the claims in the end");

            let late = world.node_with("late", |it| it.acl(acl).hidden(true));
            connect(&late, &here).await;
            assert_eq!(known(&late), 8, "the claims that a peer holds when it connects");
        });
    }
}

/// Grants everything. Of its three limits, only the given one counts.
fn limited(keys: &str) -> Acl {
    let others =
        "{ peer = '*', calls_per_second = 9, processes = 99 }, { peer = 'node/other', calls_per_second = 0 }";
    format!("grant = {{ peer = '*', verb = '*', target = '*' }}\nlimit = [{others}, {{ peer = 'node/here', {keys} }}]").parse().expect("it is valid")
}
