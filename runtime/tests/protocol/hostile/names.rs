//! False claims, memberships and votes.

use regatta::Limits;
use regatta_proto::engine::ConfirmRequest;
use regatta_proto::limits::GROUP_JOINS_MAX;
use regatta_proto::wire::control::{
    Ballot, Ballots, Claim, ControlBody, GroupMembership, Names, Verdict, Vote, Votes,
};

use super::cluster::{ATTACKER, Cluster, STEP};
use crate::protocol::world::{SOON, ca, certified, connect, ends, engine, issue, mesh, owner};

fn memberships(processes: u64, count: u32) -> ControlBody {
    let memberships =
        (0..processes).map(|serial| GroupMembership { group: "g".into(), serial, count }).collect();
    ControlBody::Names(Names { memberships, ..Names::default() })
}

fn claim(name: &str, serial: u64, token: u64) -> ControlBody {
    let claim = Claim { name: name.into(), serial, token, ..Claim::default() };
    ControlBody::Names(Names { claimed: vec![claim], ..Names::default() })
}

#[tokio::test(start_paused = true)]
async fn joins_are_limited_per_process_and_in_total() {
    for (message, reason) in [
        (memberships(1, u32::MAX), "4294967295 joins of one group exceed the limit of 1024"),
        (memberships(5_000, GROUP_JOINS_MAX), "group memberships exceed the limit of 262144"),
    ] {
        let mut cluster = Cluster::new().await;
        cluster.a.runtime().monitor_group(cluster.leader, "g").expect("it lives");
        cluster.attack("a", |raw| raw.control(message));
        cluster.assert_unharmed(Some(reason)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_honest_node_announces_no_more_joins_than_its_peers_accept() {
    let mut cluster = Cluster::new().await;
    for _ in 0..=GROUP_JOINS_MAX {
        cluster.a.runtime().join_group("g", cluster.leader).expect("it lives");
    }
    cluster.assert_unharmed(None).await;
    assert_eq!(cluster.b.runtime().group_members("g").len(), GROUP_JOINS_MAX as usize);
    assert_eq!(cluster.a.stats().memberships_unannounced, 1);
}

#[tokio::test(start_paused = true)]
async fn an_impossible_token_closes_the_connection() {
    let mut cluster = Cluster::new().await;
    cluster.attack("a", |raw| raw.control(claim("leader", 1, u64::MAX)));
    cluster.assert_unharmed(Some("(0x14): token 18446744073709551615 exceeds")).await;
}

#[tokio::test(start_paused = true)]
async fn a_confirmed_name_is_neither_taken_without_votes_nor_withdrawn_by_another_node() {
    let mut cluster = Cluster::new().await;
    let token = cluster.a.fencing_token("leader").expect("it is confirmed").raw() + 1;
    let ballot = Ballot {
        name: "leader".into(),
        serial: 1,
        token,
        lease_ms: 3_000,
        round: 1,
        renews: true,
        timely: true,
    };
    for node in ["a", "b"] {
        cluster.attack(node, |raw| {
            raw.control(ControlBody::Names(Names { withdrawn: vec!["leader".into()], ..Names::default() }));
            raw.control(claim("leader", 1, token));
            raw.control(ControlBody::Ballots(Ballots {
                ballots: vec![ballot.clone()],
                ..Ballots::default()
            }));
        });
    }
    cluster.assert_unharmed(None).await;
}

#[tokio::test(start_paused = true)]
async fn withdrawals_of_another_nodes_name_are_counted_and_the_third_closes_the_connection() {
    let withdraw =
        |version| ControlBody::Names(Names { withdrawn: vec!["leader".into()], version, ..Names::default() });
    let mut cluster = Cluster::new().await;
    // Two versions are a claim of the sender, and its withdrawal.
    for (version, forgeries) in [(2, 0), (1, 1), (0, 2)] {
        cluster.attack("b", |raw| raw.control(withdraw(version)));
        cluster.assert_unharmed(None).await;
        assert_eq!(cluster.b.stats().forgeries, forgeries);
    }
    cluster.attack("b", |raw| raw.control(withdraw(1)));
    cluster.assert_unharmed(Some("(0x14): 3 forgeries; the last was a withdrawal")).await;
}

#[tokio::test(start_paused = true)]
async fn a_claim_is_always_for_a_process_of_its_sender() {
    let mut cluster = Cluster::new().await;
    let serial = cluster.leader.serial();
    cluster.attack("b", |raw| raw.control(claim("free", serial, 0)));
    cluster.run_for(STEP).await;
    assert_eq!(cluster.b.whereis_global_pid("free").map(|pid| pid.incarnation().raw()), Some(ATTACKER));
}

#[tokio::test(start_paused = true)]
async fn a_voter_that_exaggerates_the_number_of_voters_does_not_raise_the_majority() {
    let mut cluster = Cluster::new().await;
    let token = cluster.a.fencing_token("leader").expect("it is confirmed").raw();
    let vote = |round| Vote {
        name: "leader".into(),
        token,
        round,
        verdict: Verdict::Granted as i32,
        ..Vote::default()
    };
    for _ in 0..10 {
        cluster.attack("a", |raw| {
            raw.control(ControlBody::Votes(Votes { votes: (0..50).map(vote).collect(), voters: 4_000 }));
        });
        cluster.run_for(SOON / 10).await;
    }
    cluster.assert_unharmed(None).await;
}

#[tokio::test(start_paused = true)]
async fn a_serial_that_no_frame_can_carry_does_not_crash_the_sender() {
    let mut cluster = Cluster::new().await;
    cluster.attack("a", |raw| raw.control(claim("trap", u64::MAX, 0)));
    cluster.run_for(STEP).await;
    let trap = cluster.a.whereis_global_pid("trap").expect("the name was free");
    assert_eq!(cluster.a.runtime().send(trap, "hello").await, Ok(()));
}

#[test]
fn the_memberships_of_clients_count_towards_the_total_limit() {
    let mut mesh =
        certified(1, &["a", "b", "client-3"], &Limits { held_bytes_max: 1 << 20, ..Limits::default() });
    for (node, closed) in [(1, 0), (2, 1)] {
        connect(&mut mesh, node, 0);
        mesh.act(node, |_, engine, _| {
            engine.raw("a").expect("they are connected").control(memberships(2_000, 1));
        });
        mesh.run_for(STEP);
        assert_eq!(ends(&mesh.nodes[0]).len(), closed);
    }
}

#[test]
fn a_voter_that_was_too_young_to_elect_the_holder_does_not_believe_a_rival() {
    let (ca, mut mesh) = (ca(), mesh(1));
    for (incarnation, name) in (1..).zip(["a", "b", "x", "young"]) {
        mesh.run_for(SOON);
        let node = mesh.add(engine(name, incarnation, &issue(&ca, name), Limits::default()));
        (0..node).for_each(|earlier| connect(&mut mesh, node, earlier));
    }
    mesh.run_for(STEP);
    let (name, quorum) = ("leader".parse().expect("a name"), Default::default());
    let request = ConfirmRequest { call: 1, name, serial: 1, quorum, deadline: SOON };
    mesh.act(0, |now, engine, host| engine.confirm(now, request, host));
    mesh.run_for(STEP);
    mesh.act(2, |_, engine, _| {
        engine.raw("young").expect("they are connected").control(claim("leader", 1, 1 << 50));
    });
    mesh.run_for(STEP);
    assert_eq!(owner(&mesh, 3, "leader"), Some(("a".to_owned(), 1)));
}
