//! A node that restarts at its old address, with a higher incarnation.

use std::time::Duration;

use regatta::{ExitReason, Identity, Limits};
use regatta_proto::connection::close::DisconnectReason;
use regatta_proto::host::{ConnectError, DownCause};
use regatta_proto::signal::Signal;
use regatta_proto::testing::Mesh;

use super::detection::story;
use super::world::{
    SOON, ca, claim, connect, dial, ends, engine, issue, mesh, owner, pid, reference, signals,
};

/// `a` and `b`, connected. `b` holds a name, and `a` monitors one of its processes.
fn world() -> (Mesh, Identity) {
    let (ca, mut mesh) = (ca(), mesh(1));
    let b = issue(&ca, "b");
    mesh.add(engine("a", 1, &issue(&ca, "a"), Limits::default()));
    mesh.add(engine("b", 2, &b, Limits::default()));
    connect(&mut mesh, 0, 1);
    assert_eq!(claim(&mut mesh, 1, "svc", 5), Ok(()));
    let b5 = pid(&mesh, 1, 5);
    mesh.send(0, "b", |out| {
        assert!(out.signal(1, b5, Signal::Monitor { reference: reference(1) }).is_ok());
    });
    assert!(mesh.run_until(SOON, |mesh| owner(mesh, 0, "svc").is_some()));
    (mesh, b)
}

/// The node crashes silently, and starts again without its state.
fn restart(mesh: &mut Mesh, node: usize, incarnation: u64, identity: &Identity) {
    mesh.restart(node, engine("b", incarnation, identity, Limits::default()));
}

fn assert_replaced(mesh: &mut Mesh, old: regatta::Pid) {
    mesh.run_for(SOON);
    let connections: Vec<_> =
        mesh.nodes[0].engine.connections().map(|connection| connection.peer.incarnation.raw()).collect();
    assert_eq!(connections, [3], "one connection, with the new start");
    assert_eq!(mesh.nodes[0].downs(), 1);
    let down = Signal::Down { reference: reference(1), reason: ExitReason::NoConnection };
    assert_eq!(signals(&mesh.nodes[0]), [(old, 1, down)], "the monitor on the old start fired, once");
    assert_eq!(owner(mesh, 0, "svc"), None, "the old start's name went with it");
    assert_eq!(claim(mesh, 1, "svc", 9), Ok(()));
    assert!(mesh.run_until(SOON, |mesh| owner(mesh, 0, "svc") == Some(("b".to_owned(), 9))));
    mesh.run_for(60 * SOON);
    assert_eq!(mesh.nodes[0].downs(), 1, "the old connection's end does nothing to the new one");
}

#[test]
fn a_restarted_node_that_dials_replaces_its_old_connection() {
    let (mut mesh, b) = world();
    let old = pid(&mesh, 1, 5);
    restart(&mut mesh, 1, 3, &b);
    connect(&mut mesh, 1, 0);
    assert_replaced(&mut mesh, old);
}

#[test]
fn a_restarted_peer_is_detected_by_the_next_heartbeat_and_redialled() {
    let (mut mesh, b) = world();
    mesh.run_for(SOON);
    let (old, start) = (pid(&mesh, 1, 5), mesh.elapsed());
    restart(&mut mesh, 1, 3, &b);
    let again = |mesh: &Mesh| {
        mesh.nodes[0].engine.connections().any(|connection| connection.peer.incarnation.raw() == 3)
    };
    assert!(mesh.run_until(SOON, again), "it dials no one, and resets the unknown connection");
    assert!(mesh.elapsed() - start <= Duration::from_secs(1), "{:?}", mesh.elapsed() - start);
    assert_eq!(ends(&mesh.nodes[0]), [&DisconnectReason::Reset]);
    assert_eq!(story(&mesh.nodes[0], "b"), ["unreachable", "down", "up"]);
    let evidence = mesh.nodes[0].engine.down_evidence("b").expect("kept");
    assert_eq!(evidence.cause, DownCause::Restarted);
    assert_replaced(&mut mesh, old);
}

#[test]
fn a_restarted_node_that_is_dialled_replaces_its_old_connection() {
    let (mut mesh, b) = world();
    let old = pid(&mesh, 1, 5);
    restart(&mut mesh, 1, 3, &b);
    connect(&mut mesh, 0, 1);
    assert_replaced(&mut mesh, old);
}

#[test]
fn a_node_may_restart_with_its_clock_set_back() {
    // At its old address, its peers' packets to the old start are answered with a reset. Elsewhere, nothing answers.
    for moves in [false, true] {
        for dialer in [0, 1] {
            let (ca, mut mesh) = (ca(), mesh(1));
            let ids = ["a", "b", "c"].map(|name| issue(&ca, name));
            for (name, incarnation, id) in [("a", 1, &ids[0]), ("b", 50, &ids[1]), ("c", 2, &ids[2])] {
                mesh.add(engine(name, incarnation, id, Limits::default()));
            }
            connect(&mut mesh, 1, 0);
            connect(&mut mesh, 2, 0);
            mesh.run_for(SOON);
            mesh.crash(1);
            let again = if moves { mesh.add(engine("b", 3, &ids[1], Limits::default())) } else { 1 };
            if !moves {
                restart(&mut mesh, 1, 3, &ids[1]);
            }
            let (from, to) = if dialer == 0 { (0, again) } else { (again, 0) };
            let dialled = dial(&mut mesh, from, to).map(|peer| peer.name.to_string());
            assert_eq!(dialled.as_deref(), Ok(if dialer == 0 { "b" } else { "a" }), "moves: {moves}");
            let sees = |mesh: &Mesh, node: usize| {
                let members: Vec<_> = mesh.nodes[node].engine.members().collect();
                members.iter().any(|member| member.id.incarnation.raw() == 3)
                    && mesh.nodes[node].connections().len() == 2
            };
            assert!(mesh.run_until(2 * SOON, |mesh| sees(mesh, 0) && sees(mesh, 2)), "moves: {moves}");
        }
    }
}

#[test]
fn a_restarted_node_with_a_shared_identity_connects_at_once() {
    let (shared, mut mesh) = (Identity::generate().expect("an identity"), mesh(1));
    mesh.add(engine("a", 1, &shared, Limits::default()));
    mesh.add(engine("b", 2, &shared, Limits::default()));
    connect(&mut mesh, 1, 0);
    mesh.run_for(SOON);
    restart(&mut mesh, 1, 3, &shared);
    connect(&mut mesh, 1, 0);
}

#[test]
fn restarted_nodes_are_found_at_each_others_addresses() {
    for moved in 2..=5 {
        let (ca, mut mesh) = (ca(), mesh(1));
        let start = |node: usize, incarnation: u64| {
            let name = format!("n{node}");
            engine(&name, incarnation + node as u64, &issue(&ca, &name), Limits::default())
        };
        for node in 0..=moved {
            mesh.add(start(node, 1));
        }
        (1..=moved).for_each(|to| connect(&mut mesh, 0, to));
        mesh.run_for(SOON);
        // Each gets the address of the next one, and knows no other node.
        (1..moved).for_each(|node| mesh.swap_addresses(node, node + 1));
        (1..=moved).for_each(|node| mesh.restart(node, start(node, 10)));
        let found = |mesh: &Mesh| {
            mesh.nodes[0].engine.connections().filter(|new| new.peer.incarnation.raw() > 10).count()
        };
        assert!(mesh.run_until(2 * SOON, |mesh| found(mesh) == moved), "{} of {moved}", found(&mesh));
    }
}

#[test]
fn an_earlier_incarnation_cannot_replace_a_later_one() {
    let (mut mesh, b) = world();
    let before = mesh.nodes[0].connections();
    let old = mesh.add(engine("b", 1_000, &b, Limits::default()));
    // A later incarnation takes over. The earlier one is then refused, although its certificate is the same.
    connect(&mut mesh, old, 0);
    assert_ne!(mesh.nodes[0].connections(), before);
    let now = mesh.nodes[0].connections();
    let outcome = dial(&mut mesh, 1, 0);
    assert!(matches!(outcome, Err(ConnectError::Identity(_))), "{outcome:?}");
    assert_eq!(mesh.nodes[0].connections(), now);
}

#[test]
fn a_node_that_lost_its_connection_dials_again_and_replaces_it() {
    let (mut mesh, _) = world();
    // Only b notices: it ends its connection, and the close frame is lost.
    mesh.cut(0, 1);
    mesh.cut(1, 0);
    assert!(mesh.run_until(12 * SOON, |mesh| mesh.nodes.iter().all(|node| node.downs() == 1)));
    mesh.heal();
    connect(&mut mesh, 1, 0);
    assert_eq!(owner(&mesh, 0, "svc"), Some(("b".to_owned(), 5)), "the names are announced again");
    assert_eq!(mesh.nodes[0].downs() + mesh.nodes[1].downs(), 2);
}
