//! Rate limits, and names that an ACL refuses.

use std::time::Duration;

use bytes::Bytes;
use regatta::{Incarnation, Limits};
use regatta_proto::engine::ConfirmRequest;
use regatta_proto::registry::Quorum;
use regatta_proto::signal::{Signal, TargetRef};
use regatta_proto::testing::Mesh;

use super::world::{
    SOON, ca, certified, claim, connect, connected_pair, dial, ends, engine, issue, mesh, owner, pid,
    reference,
};

/// Lets the peers of the first node use `ok/*`, within this limit.
fn restrict(mesh: &mut Mesh, limit: &str) {
    let acl =
        format!("grant = {{ peer = '*', verb = '*', target = 'ok/*' }}\n[[limit]]\npeer = '*'\n{limit}");
    mesh.act(0, |_, engine, host| engine.set_acl(acl.parse().expect("an ACL"), host));
}

#[test]
fn all_connections_of_a_certificate_share_its_rate() {
    let (ca, mut mesh) = (ca(), mesh(1));
    for (incarnation, (name, certificate)) in
        (1..).zip([("a", "a"), ("b", "b"), ("client-3", "b"), ("c", "c")])
    {
        mesh.add(engine(name, incarnation, &issue(&ca, certificate), Limits::default()));
    }
    restrict(&mut mesh, "calls_per_second = 10");
    (1..4).for_each(|node| connect(&mut mesh, node, 0));
    let admitted = |(node, pause_ms)| {
        mesh.run_for(Duration::from_millis(pause_ms));
        mesh.send(node, "a", |outgoing| {
            for call in (1..=30).map(reference) {
                outgoing
                    .request(
                        None,
                        1,
                        TargetRef::Name("ok/1"),
                        Incarnation::from_raw(1),
                        Some(call),
                        Bytes::new(),
                    )
                    .expect("it fits");
            }
        });
        mesh.run_for(Duration::from_millis(10));
        std::mem::take(&mut mesh.nodes[0].host.delivered).len()
    };
    assert_eq!([(1, 0), (2, 0), (3, 0), (2, 500), (1, 5_000)].map(admitted), [10, 0, 10, 5, 10]);
}

#[test]
fn claims_above_the_rate_appear_later_and_denied_ones_are_not_requested_again() {
    let mut mesh = connected_pair(1);
    restrict(&mut mesh, "claims_per_second = 10");
    let names: Vec<String> =
        (0..30).map(|number| format!("ok/{number}")).chain(["denied".to_owned()]).collect();
    names.iter().for_each(|name| claim(&mut mesh, 1, name, 1).expect("it is free"));
    let known = |mesh: &Mesh| names.iter().filter_map(|name| owner(mesh, 0, name)).count();
    mesh.run_for(SOON / 10);
    assert_eq!(known(&mesh), 10);
    assert!(mesh.run_until(SOON, |mesh| known(mesh) == 30));
    let denied = mesh.nodes[0].engine.stats().requests_denied;
    claim(&mut mesh, 1, "denied-too", 1).expect("it is free");
    mesh.run_for(4 * SOON);
    assert_eq!((known(&mesh), mesh.nodes[0].engine.stats().requests_denied), (30, denied + 1));
}

#[test]
fn a_confirmed_name_is_renewed_at_any_rate_but_not_without_the_right() {
    let mut mesh = connected_pair(1);
    let name = "ok/leader".parse().expect("a name");
    let request = ConfirmRequest { call: 1, name, serial: 1, quorum: Quorum::Majority, deadline: SOON };
    mesh.act(1, |now, engine, host| engine.confirm(now, request, host));
    mesh.run_for(SOON);
    restrict(&mut mesh, "claims_per_second = 0");
    mesh.run_for(SOON);
    assert!(owner(&mesh, 1, "ok/leader").is_some());
    mesh.act(0, |_, engine, host| engine.set_acl(Default::default(), host));
    assert!(mesh.run_until(SOON, |mesh| owner(mesh, 1, "ok/leader").is_none()));
}

#[test]
fn an_unreachable_member_loses_its_names_with_its_right() {
    let mut mesh = certified(1, &["a", "b", "c"], &Limits::default());
    (1..3).for_each(|node| connect(&mut mesh, node, 0));
    claim(&mut mesh, 1, "name", 1).expect("it is free");
    mesh.run_for(SOON);
    mesh.cut(1, 0);
    assert!(mesh.run_until(4 * SOON, |mesh| mesh.nodes[0].downs() > 0) && owner(&mesh, 0, "name").is_some());
    restrict(&mut mesh, "");
    assert_eq!(owner(&mesh, 0, "name"), None);
}

#[test]
fn a_client_cannot_keep_the_incarnation_of_a_member_or_take_that_of_another_client() {
    let (ca, mut mesh) = (ca(), mesh(1));
    let peers = [("a", 1, "a"), ("b", 2, "b"), ("client-2", 2, "x"), ("client-2", 2, "y")];
    let [a, b, x, y] = peers.map(|(name, incarnation, holder)| {
        mesh.add(engine(name, incarnation, &issue(&ca, holder), Limits::default()))
    });
    connect(&mut mesh, x, a);
    dial(&mut mesh, y, a).expect_err("x has it");
    connect(&mut mesh, b, a);
    assert_eq!(mesh.nodes[a].connections().len(), 1);
    mesh.crash(b);
    mesh.run_for(2 * SOON);
    dial(&mut mesh, x, a).expect_err("b may return");
}

#[test]
fn many_small_connections_of_one_certificate_do_not_get_a_member_closed() {
    let (ca, mut mesh) = (ca(), mesh(1));
    let limits = Limits { held_bytes_max: 100_000, ..Limits::default() };
    let peers = [("a", "a"), ("b", "b"), ("client-3", "x"), ("client-4", "x")];
    for (incarnation, (name, holder)) in (1..).zip(peers) {
        mesh.add(engine(name, incarnation, &issue(&ca, holder), limits.clone()));
    }
    let target = pid(&mesh, 0, 1);
    for (node, links) in [(1, 450), (2, 300), (3, 300)] {
        connect(&mut mesh, node, 0);
        mesh.send(node, "a", |outgoing| {
            (1..=links).for_each(|from| _ = outgoing.signal(from, target, Signal::Link));
        });
    }
    mesh.run_for(SOON);
    assert_eq!((ends(&mesh.nodes[0]).len(), ends(&mesh.nodes[1]).len()), (1, 0));
}
