//! Cluster formation: through any member, at once or one after another, and with sparse and hidden nodes.

use std::time::Duration;

use regatta::{ClusterCa, Limits};
use regatta_proto::engine::{EngineConfig, MemberStatus, MembershipConfig};
use regatta_proto::host::NodeChange;
use regatta_proto::testing::{Mesh, Path};

use super::world::{self, SOON, ca, certified, connect, engine, issue, mesh};

/// Whether every node is connected to every other.
pub(crate) fn is_full(mesh: &Mesh, nodes: &[usize]) -> bool {
    nodes.iter().all(|node| mesh.nodes[*node].connections().len() == nodes.len() - 1)
}

/// The number of connections. Panics if the two ends of one disagree on which of them dialled.
fn count_connections(mesh: &Mesh) -> usize {
    let ends: Vec<bool> = mesh
        .nodes
        .iter()
        .flat_map(|node| node.engine.connections())
        .map(|connection| connection.dialed)
        .collect();
    let dialed = ends.iter().filter(|dialed| **dialed).count();
    assert_eq!(2 * dialed, ends.len(), "each connection has one dialer");
    dialed
}

pub(crate) fn names(count: usize) -> Vec<String> {
    (0..count).map(|index| format!("n{index:03}")).collect()
}

fn world(seed: u64, count: usize) -> Mesh {
    let names = names(count);
    certified(seed, &names.iter().map(String::as_str).collect::<Vec<_>>(), &Limits::default())
}

#[test]
fn nodes_that_all_know_one_member_become_a_full_mesh() {
    for seed in 0..8 {
        let mut mesh = world(seed, 8);
        mesh.path = Path {
            latency: Duration::from_millis(2),
            jitter: Duration::from_millis(4),
            loss_permille: if seed % 2 == 0 { 20 } else { 0 },
        };
        let all: Vec<usize> = (0..8).collect();
        for node in 1..8 {
            mesh.connect(node, 0);
        }
        assert!(mesh.run_until(2 * SOON, |mesh| is_full(mesh, &all)), "seed {seed}");
        mesh.run_for(SOON);
        assert!(is_full(&mesh, &all), "seed {seed}");
        assert_eq!(count_connections(&mesh), 28, "seed {seed}");
        for node in &mesh.nodes {
            assert_eq!(node.downs(), 0, "seed {seed}: no connection gave way after it was up");
            let ups = node.node_changes();
            assert_eq!(ups.len(), 7, "seed {seed}: each other node came up once");
            assert!(ups.iter().all(|(_, _, change)| *change == NodeChange::Up), "seed {seed}: {ups:?}");
        }
    }
}

#[test]
fn a_new_node_learns_of_all_members_through_any_of_them() {
    for seed_node in [0, 3, 6] {
        let mut mesh = world(1, 8);
        // A chain: each node knows the previous one.
        for node in 1..7 {
            connect(&mut mesh, node, node - 1);
        }
        let seven: Vec<usize> = (0..7).collect();
        assert!(mesh.run_until(SOON, |mesh| is_full(mesh, &seven)));
        mesh.connect(7, seed_node);
        let all: Vec<usize> = (0..8).collect();
        let start = mesh.elapsed();
        assert!(mesh.run_until(SOON, |mesh| is_full(mesh, &all)), "through {seed_node}");
        assert!(mesh.elapsed() - start < Duration::from_secs(1), "{:?}", mesh.elapsed() - start);
    }
}

#[test]
fn two_clusters_become_one_when_any_two_of_their_nodes_connect() {
    let mut mesh = world(1, 8);
    for node in [1, 2, 3] {
        connect(&mut mesh, node, 0);
    }
    for node in [5, 6, 7] {
        connect(&mut mesh, node, 4);
    }
    connect(&mut mesh, 6, 2);
    let all: Vec<usize> = (0..8).collect();
    assert!(mesh.run_until(SOON, |mesh| is_full(mesh, &all)));
    assert_eq!(count_connections(&mesh), 28);
}

#[test]
fn fifty_nodes_form_exactly_1225_connections_within_five_seconds() {
    let mut mesh = world(1, 50);
    mesh.path.latency = Duration::from_millis(1);
    mesh.path.jitter = Duration::from_micros(200);
    for node in 1..50 {
        mesh.connect(node, 0);
    }
    let all: Vec<usize> = (0..50).collect();
    assert!(mesh.run_until(Duration::from_secs(5), |mesh| is_full(mesh, &all)));
    assert_eq!(count_connections(&mesh), 1_225);
    mesh.run_for(SOON);
    let first = mesh.nodes[0].engine.view();
    assert_eq!((first.members.len(), first.cuts.len()), (50, 0));
    for node in &mesh.nodes {
        assert_eq!(node.engine.view(), first, "as {} sees it", node.engine.id());
        let stats = node.engine.stats();
        assert_eq!((stats.connections_up, stats.connections_down, stats.handshakes_refused), (49, 0, 0));
    }
}

/// A node of `ca` with its own membership options.
fn with(ca: &ClusterCa, name: &str, incarnation: u64, membership: MembershipConfig) -> EngineConfig {
    EngineConfig { membership, ..engine(name, incarnation, &issue(ca, name), Limits::default()) }
}

fn statuses(mesh: &Mesh, node: usize) -> Vec<(String, MemberStatus)> {
    let members = mesh.nodes[node].engine.members();
    members.map(|member| (member.id.name.to_string(), member.status)).collect()
}

#[test]
fn a_sparse_node_knows_all_members_but_connects_only_where_it_dials() {
    let (ca, mut mesh) = (ca(), mesh(1));
    for (index, name) in ["a", "b", "c", "d"].into_iter().enumerate() {
        let membership = MembershipConfig { connect_all: name != "d", ..MembershipConfig::default() };
        mesh.add(with(&ca, name, index as u64 + 1, membership));
    }
    for node in 1..4 {
        connect(&mut mesh, node, 0);
    }
    mesh.run_for(SOON);
    assert_eq!(mesh.nodes[3].connections().len(), 1);
    assert!([0, 1, 2].into_iter().all(|node| mesh.nodes[node].connection("d").is_some() == (node == 0)));
    let heard = |name: &str| (name.to_owned(), MemberStatus::Discovered);
    assert_eq!(statuses(&mesh, 3), [("a".into(), MemberStatus::Up), heard("b"), heard("c")]);
    assert!(statuses(&mesh, 1).contains(&heard("d")));
    connect(&mut mesh, 3, 2);
    assert_eq!(mesh.nodes[3].connections().len(), 2);
}

#[test]
fn a_sparse_node_remembers_a_member_while_others_are_connected_to_it() {
    const FORGET_AFTER: Duration = Duration::from_secs(20);

    let (ca, mut mesh) = (ca(), mesh(1));
    for (index, name) in ["a", "b", "c", "d"].into_iter().enumerate() {
        let membership = MembershipConfig { connect_all: false, ..MembershipConfig::default() };
        let limits = Limits { forget_after: FORGET_AFTER, ..Limits::default() };
        mesh.add(EngineConfig { limits, ..with(&ca, name, index as u64 + 1, membership) });
    }
    let status_of_c = |mesh: &Mesh, node: usize| {
        statuses(mesh, node).into_iter().find(|(name, _)| name == "c").map(|(_, status)| status)
    };
    connect(&mut mesh, 1, 0);
    connect(&mut mesh, 2, 0);
    mesh.run_for(2 * FORGET_AFTER);
    assert_eq!(status_of_c(&mesh, 1), Some(MemberStatus::Discovered));

    // The newcomer can learn of `c` only from a node that was never connected to it.
    connect(&mut mesh, 3, 1);
    mesh.run_for(2 * FORGET_AFTER);
    assert_eq!(status_of_c(&mesh, 3), Some(MemberStatus::Discovered));
    assert_eq!(mesh.nodes[2].connections().len(), 1, "no node dials it to keep it");

    mesh.crash(2);
    mesh.run_for(FORGET_AFTER / 2);
    assert_eq!([1, 3].map(|node| status_of_c(&mesh, node)), [Some(MemberStatus::Discovered); 2]);
    mesh.run_for(2 * FORGET_AFTER);
    assert_eq!([1, 3].map(|node| status_of_c(&mesh, node)), [None; 2]);
}

#[test]
fn a_hidden_node_is_known_only_to_its_peers() {
    let (ca, mut mesh) = (ca(), mesh(1));
    for (index, name) in ["a", "b", "c", "d"].into_iter().enumerate() {
        let membership = MembershipConfig { hidden: name == "d", ..MembershipConfig::default() };
        mesh.add(with(&ca, name, index as u64 + 1, membership));
    }
    for node in 1..4 {
        connect(&mut mesh, node, 0);
    }
    mesh.run_for(SOON);
    assert_eq!(mesh.nodes[3].connections().len(), 1, "it dials only on request");
    assert_eq!(mesh.nodes[0].connections().len(), 3);
    for node in [1, 2] {
        assert!(statuses(&mesh, node).iter().all(|(name, _)| name != "d"));
    }
}

#[test]
fn members_are_dialled_at_the_address_that_they_advertise() {
    let (ca, mut mesh) = (ca(), mesh(1));
    mesh.add(with(&ca, "a", 1, MembershipConfig::default()));
    // No node has this address: it can be reached only where others see it.
    let elsewhere =
        MembershipConfig { addrs: vec![([10, 9, 9, 9], 1).into()], ..MembershipConfig::default() };
    mesh.add(with(&ca, "b", 2, elsewhere));
    mesh.add(with(&ca, "c", 3, MembershipConfig::default()));
    connect(&mut mesh, 1, 0);
    mesh.connect(2, 0);
    assert!(
        mesh.run_until(SOON, |mesh| is_full(mesh, &[0, 1, 2])),
        "b can still dial c, which is where it says"
    );
    let b = mesh.nodes[0].engine.members().find(|member| member.id.name.as_str() == "b").expect("known");
    assert_eq!(b.addrs, [([10, 9, 9, 9], 1).into()]);
    // After the loss it is found again at the address that others saw.
    mesh.partition(&[&[1]]);
    assert!(mesh.run_until(world::EVENTUALLY, |mesh| mesh.nodes[0].downs() == 1));
    mesh.heal();
    assert!(mesh.run_until(2 * SOON, |mesh| is_full(mesh, &[0, 1, 2])));
}

#[test]
fn another_node_at_the_address_of_a_member_is_not_taken_for_that_member() {
    let (ca, mut mesh) = (ca(), mesh(1));
    for (index, name) in ["a", "b"].into_iter().enumerate() {
        mesh.add(with(&ca, name, index as u64 + 1, MembershipConfig::default()));
    }
    connect(&mut mesh, 0, 1);
    mesh.restart(1, with(&ca, "x", 9, MembershipConfig::default()));
    assert!(mesh.run_until(world::EVENTUALLY, |mesh| mesh.nodes[0].downs() == 1));
    mesh.run_for(4 * SOON);
    assert_eq!(
        statuses(&mesh, 0),
        [("b".to_owned(), MemberStatus::Down), ("x".to_owned(), MemberStatus::Up)]
    );
    let dials = mesh.nodes[0].engine.members().next().expect("b is known").dials;
    assert!((1..=3).contains(&dials), "b is not looked for there again at once: {dials}");
}
