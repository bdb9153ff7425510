//! Recovery of lost connections, names and restarted nodes.

use std::time::Duration;

use regatta::{ClusterCa, Limits};
use regatta_proto::host::{Event, NodeChange};
use regatta_proto::testing::{Mesh, Node};

use super::detection::story;
use super::formation::is_full;
use super::world::{EVENTUALLY, SOON, ca, certified, claim, connect, engine, issue, mesh, owner};

/// Whether every node has noticed that it is connected only to its own side.
fn is_split(mesh: &Mesh, sides: &[&[usize]]) -> bool {
    sides.iter().all(|side| is_full(mesh, side))
}

fn five(seed: u64) -> Mesh {
    let mut mesh = certified(seed, &["a", "b", "c", "d", "e"], &Limits::default());
    for node in 1..5 {
        mesh.connect(node, 0);
    }
    assert!(mesh.run_until(SOON, |mesh| is_full(mesh, &[0, 1, 2, 3, 4])));
    mesh
}

/// What a node knows of the global names.
fn names(mesh: &Mesh, node: usize, all: &[&str]) -> Vec<Option<(String, u64)>> {
    all.iter().map(|name| owner(mesh, node, name)).collect()
}

fn lost_names(node: &Node) -> Vec<u64> {
    let lost = node.host.events.iter().filter_map(|event| match event {
        Event::NameLost { serial, .. } => Some(*serial),
        _ => None,
    });
    lost.collect()
}

#[test]
fn after_a_split_the_mesh_recovers_within_two_seconds_with_equal_names() {
    for seed in 0..6 {
        let mut mesh = five(seed);
        let (left, right): (&[usize], &[usize]) = (&[0, 1], &[2, 3, 4]);
        assert_eq!(claim(&mut mesh, 0, "before", 1), Ok(()));
        mesh.run_for(Duration::from_millis(100));
        mesh.partition(&[left, right]);
        // Not detected yet: the names of the other side are still there.
        mesh.run_for(Duration::from_secs(1));
        assert_eq!(claim(&mut mesh, 2, "of-c", 2), Ok(()));
        assert!(mesh.run_until(EVENTUALLY, |mesh| is_split(mesh, &[left, right])), "seed {seed}");
        assert_eq!(claim(&mut mesh, 1, "of-b", 3), Ok(()));
        assert_eq!(claim(&mut mesh, 3, "both", 4), Ok(()));
        mesh.run_for(Duration::from_millis(50));
        assert_eq!(claim(&mut mesh, 0, "both", 5), Ok(()), "the other side's claim is not seen");
        mesh.run_for(Duration::from_secs(17));
        mesh.heal();
        assert!(
            mesh.run_until(Duration::from_secs(2), |mesh| is_full(mesh, &[0, 1, 2, 3, 4])),
            "seed {seed}: two seconds after the heal"
        );
        mesh.run_for(Duration::from_millis(100));
        let owners =
            [("a", 1), ("c", 2), ("b", 3), ("d", 4)].map(|(node, serial)| Some((node.into(), serial)));
        for node in 0..5 {
            assert_eq!(
                names(&mesh, node, &["before", "of-c", "of-b", "both"]),
                owners,
                "seed {seed}, node {node}"
            );
            let losers: &[u64] = if node == 0 { &[5] } else { &[] };
            assert_eq!(lost_names(&mesh.nodes[node]), losers, "seed {seed}: the loser is notified once");
        }
    }
}

#[test]
fn a_restarted_node_is_found_by_its_former_peers() {
    let (ca, mut mesh) = (ca(), mesh(1));
    for (index, name) in ["a", "b", "c"].into_iter().enumerate() {
        mesh.add(engine(name, index as u64 + 1, &issue(&ca, name), Limits::default()));
    }
    connect(&mut mesh, 1, 0);
    connect(&mut mesh, 2, 0);
    assert!(mesh.run_until(SOON, |mesh| is_full(mesh, &[0, 1, 2])));
    mesh.crash(2);
    assert!(mesh.run_until(EVENTUALLY, |mesh| mesh.nodes[..2].iter().all(|node| node.downs() == 1)));
    mesh.run_for(4 * SOON);
    mesh.restart(2, engine("c", 7, &issue(&ca, "c"), Limits::default()));
    assert!(mesh.run_until(Duration::from_millis(2_100), |mesh| is_full(mesh, &[0, 1, 2])));
    assert_eq!(story(&mesh.nodes[0], "c"), ["suspect", "down", "up"]);
    let starts: Vec<u64> = mesh.nodes[0].node_changes().iter().map(|(_, start, _)| *start).collect();
    assert_eq!(starts.last(), Some(&7));
}

#[test]
fn a_restart_seen_by_one_member_is_soon_known_to_all() {
    let (ca, mut mesh) = (ca(), mesh(1));
    for (index, name) in ["a", "b", "c", "d"].into_iter().enumerate() {
        mesh.add(engine(name, index as u64 + 1, &issue(&ca, name), Limits::default()));
    }
    for node in 1..4 {
        connect(&mut mesh, node, 0);
    }
    assert!(mesh.run_until(SOON, |mesh| is_full(mesh, &[0, 1, 2, 3])));
    let start = mesh.elapsed();
    // The node is back before any other has noticed that it was gone.
    mesh.restart(3, engine("d", 9, &issue(&ca, "d"), Limits::default()));
    mesh.connect(3, 0);
    let knows =
        |node: &Node| node.engine.connections().any(|connection| connection.peer.incarnation.raw() == 9);
    assert!(mesh.run_until(SOON, |mesh| mesh.nodes[..3].iter().all(knows)));
    assert!(mesh.elapsed() - start < Duration::from_millis(1_500), "{:?}", mesh.elapsed() - start);
    mesh.run_for(4 * SOON);
    assert!(is_full(&mesh, &[0, 1, 2, 3]));
    for node in &mesh.nodes[..3] {
        assert_eq!(node.downs(), 1, "its earlier start went down, once");
    }
}

#[test]
fn a_node_that_left_is_not_dialled_again() {
    let mut mesh = five(1);
    mesh.act(4, |now, engine, host| engine.shutdown(now, host));
    assert!(mesh.run_until(SOON, |mesh| is_full(mesh, &[0, 1, 2, 3])));
    mesh.run_for(Duration::from_secs(30));
    let before = mesh.nodes[4].engine.stats().datagrams_received;
    mesh.run_for(Duration::from_secs(600));
    assert_eq!(mesh.nodes[4].engine.stats().datagrams_received, before, "nobody calls");
    for node in &mesh.nodes[..4] {
        let last = node.node_changes().pop();
        assert_eq!(last, Some(("e".into(), 5, NodeChange::Left)));
    }
}

#[test]
fn a_node_that_was_cut_off_for_long_is_redialled_within_the_longest_pause() {
    let mut mesh = five(1);
    mesh.partition(&[&[0, 1, 2, 3], &[4]]);
    mesh.run_for(Duration::from_secs(3_600));
    assert!(is_split(&mesh, &[&[0, 1, 2, 3], &[4]]));
    mesh.heal();
    assert!(mesh.run_until(Duration::from_secs(31), |mesh| is_full(mesh, &[0, 1, 2, 3, 4])));
}

#[test]
fn a_cut_of_two_nodes_leaves_the_others_alone_and_heals() {
    let mut mesh = five(1);
    mesh.cut(0, 1);
    mesh.cut(1, 0);
    assert!(mesh.run_until(EVENTUALLY, |mesh| mesh.nodes[0].downs() == 1 && mesh.nodes[1].downs() == 1));
    mesh.run_for(Duration::from_secs(60));
    assert!(mesh.nodes[2..].iter().all(|node| node.downs() == 0));
    mesh.heal();
    assert!(mesh.run_until(Duration::from_secs(2), |mesh| is_full(mesh, &[0, 1, 2, 3, 4])));
    assert_eq!(mesh.nodes[0].downs(), 1);
}

#[test]
fn the_long_pauses_of_an_earlier_start_do_not_apply_to_the_next() {
    let ca = ca();
    let start = |name: &str, incarnation| engine(name, incarnation, &issue(&ca, name), Limits::default());
    let mut mesh = mesh(1);
    mesh.add(start("a", 1));
    mesh.add(start("b", 2));
    connect(&mut mesh, 0, 1);
    mesh.crash(1);
    mesh.run_for(Duration::from_secs(3_600));

    // It comes back and crashes at once. Its third start knows no other node.
    mesh.restart(1, start("b", 3));
    connect(&mut mesh, 1, 0);
    mesh.crash(1);
    assert!(mesh.run_until(EVENTUALLY, |mesh| mesh.nodes[0].downs() == 2));
    mesh.restart(1, start("b", 4));
    assert!(mesh.run_until(Duration::from_millis(2_100), |mesh| is_full(mesh, &[0, 1])));
}

#[test]
fn news_of_a_restart_ends_a_long_pause_also_while_a_dial_is_under_way() {
    let ca = ca();
    let start = |name: &str, incarnation| engine(name, incarnation, &issue(&ca, name), Limits::default());
    let mut mesh = mesh(1);
    for (incarnation, name) in (1..).zip(["a", "b", "c"]) {
        mesh.add(start(name, incarnation));
    }
    connect(&mut mesh, 1, 0);
    connect(&mut mesh, 2, 0);
    assert!(mesh.run_until(SOON, |mesh| is_full(mesh, &[0, 1, 2])));
    mesh.crash(2);
    mesh.run_for(Duration::from_secs(3_600));

    // `c` returns at another address just when `a` has dialled the old one. Its packets do not reach `a`.
    let dials = |mesh: &Mesh| mesh.nodes[0].engine.members().map(|member| member.dials).sum::<u64>();
    let before = dials(&mesh);
    assert!(mesh.run_until(EVENTUALLY, |mesh| dials(mesh) > before));
    mesh.move_to(2, ([10, 9, 9, 9], 4_000).into());
    mesh.cut(2, 0);
    mesh.restart(2, start("c", 9));
    connect(&mut mesh, 2, 1);
    mesh.run_for(SOON);
    assert!(dials(&mesh) > before + 2, "`a` dials every second again");
}

/// Lets so many new nodes join through node 0 and crash, one after another.
fn lose(mesh: &mut Mesh, ca: &ClusterCa, count: usize) {
    for _ in 0..count {
        let number = mesh.nodes.len();
        let name = format!("lost{number}");
        mesh.add(engine(&name, number as u64 + 1, &issue(ca, &name), Limits::default()));
        connect(mesh, number, 0);
        mesh.crash(number);
    }
}

#[test]
fn eighty_lost_nodes_cost_fewer_and_fewer_datagrams() {
    const MINUTE: Duration = Duration::from_secs(60);
    let (ca, mut mesh) = (ca(), mesh(1));
    mesh.add(engine("a", 1, &issue(&ca, "a"), Limits::default()));
    lose(&mut mesh, &ca, 80);

    // A post-quantum hello takes one more datagram, beside the probes that repeat it.
    let factor = if cfg!(feature = "aws-lc-rs") { 1.2 } else { 1.0 };

    // The end of each span in minutes, and the most datagrams per second in it.
    for (until, rate_max) in [(1, 125.0), (10, 28.0), (60, 3.2), (90, 3.0)] {
        let span = until * MINUTE - mesh.elapsed();
        let before = mesh.nodes[0].engine.stats().datagrams_sent;
        mesh.run_for(span);

        let rate = (mesh.nodes[0].engine.stats().datagrams_sent - before) as f64 / span.as_secs_f64();
        println!("until minute {until}: {rate:.1} datagrams per second");
        assert!(rate <= factor * rate_max, "{rate:.1} datagrams per second until minute {until}");
    }

    // The node that was lost first is dialled most rarely. It returns, and dials no member.
    mesh.restart(1, engine("lost1", 100, &issue(&ca, "lost1"), Limits::default()));
    assert!(mesh.run_until(5 * MINUTE + SOON, |mesh| mesh.nodes[0].connection("lost1").is_some()));
}

#[test]
fn older_losses_do_not_delay_the_dials_to_a_node_that_was_lost_last() {
    let (ca, mut mesh) = (ca(), mesh(1));
    mesh.add(engine("a", 1, &issue(&ca, "a"), Limits::default()));
    lose(&mut mesh, &ca, 12);
    mesh.run_for(2 * SOON);
    let b = mesh.add(engine("b", 50, &issue(&ca, "b"), Limits::default()));
    connect(&mut mesh, b, 0);

    // Its next start dials no member, so only the dials of `a` can find it.
    mesh.crash(b);
    mesh.run_for(EVENTUALLY);
    mesh.restart(b, engine("b", 51, &issue(&ca, "b"), Limits::default()));
    assert!(mesh.run_until(Duration::from_millis(2_100), |mesh| is_full(mesh, &[0, b])));
}

#[test]
fn sides_with_more_nodes_than_are_dialled_often_heal_within_two_seconds() {
    let names: Vec<String> = (0..20).map(|number| format!("n{number}")).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let all: Vec<usize> = (0..names.len()).collect();
    let mut mesh = certified(1, &names, &Limits::default());
    for node in 1..names.len() {
        mesh.connect(node, 0);
    }
    assert!(mesh.run_until(SOON, |mesh| is_full(mesh, &all)));

    let sides = [&all[..10], &all[10..]];
    mesh.partition(&sides);
    mesh.run_for(Duration::from_secs(30));
    assert!(is_split(&mesh, &sides));

    mesh.heal();
    assert!(mesh.run_until(Duration::from_secs(2), |mesh| is_full(mesh, &all)));
}
