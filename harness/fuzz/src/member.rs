//! Targets in which the member `x` sends the input to real engines, over QUIC in virtual time.
//!
//! An input is a sequence of records: a byte that says what to do, a byte with the length, and the data.

use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use prost::Message;
use quinn_proto::Dir;
use regatta::cluster::{NodeCredentials, TlsConfigs, endpoint_config};
use regatta::net::TcpMode;
use regatta::{Bytes, ClusterCa, Identity, Incarnation, Limits, NodeId};
use regatta_proto::engine::{AddressFamilies, ConfirmRequest, EngineConfig, MembershipConfig, RawConnection};
use regatta_proto::host::Event;
use regatta_proto::registry::Quorum;
use regatta_proto::signal::{Signal, Target};
use regatta_proto::testing::Mesh;
use regatta_proto::wire::control::Control;
use regatta_proto::wire::relay::Relayed;
use rustls::time_provider::DefaultTimeProvider;

const NAMES: [&str; 3] = ["a", "x", "b"];
const A: usize = 0;
const X: usize = 1;
const B: usize = 2;
const RECORDS_MAX: usize = 48;
const MOMENT: Duration = Duration::from_millis(2);
const LEASE: Duration = Duration::from_millis(400);

/// Frames, datagrams, and any bytes on any stream. Only the name `ok` is granted, which process 1 has.
pub(crate) fn frames(input: &[u8]) {
    let mut mesh = connected(2);
    let acl = "grant = { peer = '*', verb = '*', target = 'ok' }".parse().unwrap();
    mesh.act(A, |_, engine, host| engine.set_acl(acl, host));
    mesh.nodes[A].host.names.insert(1, "ok".to_owned());
    let mut streams = [None; 4];
    for (action, data) in records(input) {
        // A new connection would not have these streams.
        if mesh.nodes[X].downs() > 0 {
            break;
        }
        attack(&mut mesh, A, |raw| match (action % 4, usize::from(action / 4) % streams.len()) {
            (0, _) => raw.lane(&[&(data.len() as u32).to_le_bytes(), data].concat()),
            (1, _) => raw.datagram(Bytes::copy_from_slice(data)),
            (action, slot) => {
                let dir = if slot == 0 { Dir::Bi } else { Dir::Uni };
                let Some(id) = streams[slot].take().or_else(|| raw.quic().streams().open(dir)) else {
                    return;
                };
                let _ = raw.quic().send_stream(id).write(data);
                if action == 2 { streams[slot] = Some(id) } else { _ = raw.quic().send_stream(id).finish() }
            }
        });
    }
    for (_, to, signal) in &mesh.nodes[A].host.delivered {
        let is_granted = match to {
            Target::Serial(serial) => *serial == 1,
            Target::Name(name) | Target::Group(name) => name.as_str() == "ok",
        };
        let only_ends_something = matches!(
            signal,
            Signal::Unlink { .. }
                | Signal::TraceMark { .. }
                | Signal::UnlinkAck { .. }
                | Signal::LinkExit(_)
                | Signal::Demonitor { .. }
        );
        assert!(is_granted || only_ends_something, "{signal:?} to {to:?}");
    }
}

/// Control messages to two honest nodes, without an ACL. They stay connected, and `a` keeps its confirmed name.
pub(crate) fn control(input: &[u8]) {
    let decode = |(action, data)| Some((action, Control::decode(data).ok()?.body?));
    let Some(messages) = records(input).map(decode).collect::<Option<Vec<_>>>() else { return };
    let mut mesh = connected(3);
    let name = "leader".parse().unwrap();
    let request = ConfirmRequest { call: 1, name, serial: 1, quorum: Quorum::Majority, deadline: 4 * LEASE };
    mesh.act(A, |now, engine, host| engine.confirm(now, request, host));
    mesh.act(A, |now, engine, host| engine.register(now, "plain".parse().unwrap(), 2, host)).unwrap();
    assert!(mesh.run_until(4 * LEASE, |mesh| mesh.nodes[B].engine.owner("leader").is_some()));
    let holder = mesh.nodes[A].engine.owner("leader");
    for (action, body) in messages {
        attack(&mut mesh, [A, B][usize::from(action % 2)], |raw| raw.control(body));
        if action >= 0xf0 {
            mesh.run_for(LEASE);
        }
    }
    mesh.run_for(2 * LEASE);
    for node in [&mesh.nodes[A], &mesh.nodes[B]] {
        assert_eq!(node.engine.owner("leader"), holder);
        let is_harm = |event: &&Event| matches!(event, Event::Disconnected { peer, .. } if peer.name.as_str() != NAMES[X]);
        let harm = node.host.events.iter().find(is_harm);
        assert!(harm.is_none(), "{harm:?}");
    }
}

/// Relayed datagrams to `a`, from `x` and from a client that reaches the others through `a`. Nothing leaves the cluster, and `a` and `b`
/// stay connected.
pub(crate) fn relay(input: &[u8]) {
    let mut mesh = connected(3);
    let mut client = EngineConfig { id: NodeId::client(Incarnation::from_raw(9)), ..config(X, 9) };
    client.membership.hidden = true;
    let client = mesh.add(client);
    mesh.nodes[client].engine.set_tcp(TcpMode::Prefer);
    mesh.cut(client, X);
    mesh.cut(client, B);
    mesh.outbound = Some(Vec::new());
    mesh.connect(client, A);
    assert!(mesh.run_until(4 * LEASE, |mesh| mesh.nodes[client].connections().len() == 3));

    for (action, data) in records(input) {
        let Ok(hop) = Relayed::decode(data) else { continue };
        let sender = [client, X][usize::from(action % 2)];
        mesh.act(sender, |_, engine, _| engine.raw(NAMES[A]).map(|mut raw| raw.datagram(hop.datagram())));
        mesh.run_for(if action >= 0xf0 { LEASE } else { MOMENT });
    }
    assert_eq!(mesh.outbound, Some(Vec::new()));
    let is_harm =
        |event: &Event| matches!(event, Event::Disconnected { peer, .. } if peer.name.as_str() == NAMES[A]);
    assert!(!mesh.nodes[B].host.events.iter().any(is_harm));
}

fn records(mut input: &[u8]) -> impl Iterator<Item = (u8, &[u8])> {
    let next = move || {
        let (action, len) = (*input.split_off_first()?, usize::from(*input.split_off_first()?));
        Some((action, input.split_off(..len.min(input.len()))?))
    };
    std::iter::from_fn(next).take(RECORDS_MAX)
}

/// Acts on the connection of `x` to a node, unless that has closed it.
fn attack(mesh: &mut Mesh, node: usize, act: impl FnOnce(&mut RawConnection<'_>)) {
    mesh.act(X, |_, engine, _| engine.raw(NAMES[node]).as_mut().map(act));
    mesh.run_for(MOMENT);
}

/// The first `count` nodes, with incarnations from 1.
fn connected(count: usize) -> Mesh {
    let mut mesh = Mesh::new(Instant::now(), 1);
    for (number, node) in (1..).zip(0..count) {
        mesh.add(config(node, number));
        (0..node).for_each(|earlier| _ = mesh.connect(node, earlier));
    }
    mesh.run_for(MOMENT);
    assert!(mesh.nodes.iter().all(|node| node.connections().len() == count - 1));
    mesh
}

/// An engine with the identity of a node, and `number` as its incarnation and seed.
fn config(node: usize, number: u8) -> EngineConfig {
    static IDENTITIES: LazyLock<[(Identity, TlsConfigs); 3]> = LazyLock::new(|| {
        let ca = ClusterCa::generate().unwrap();
        let with_tls = |identity: Identity| {
            (identity.clone(), TlsConfigs::new(&identity, Arc::new(DefaultTimeProvider)).unwrap())
        };
        NAMES.map(|name| with_tls(ca.issue(name).unwrap()))
    });
    let (identity, tls) = &IDENTITIES[node];
    let name = identity.node_name().unwrap();
    let seed = Some([number; 32]);

    EngineConfig {
        id: NodeId { name: name.clone(), incarnation: Incarnation::from_raw(number.into()) },
        cluster: identity.cluster().clone(),
        membership: MembershipConfig::default(),
        families: AddressFamilies { v4: true, v6: true },
        limits: Limits { lease: LEASE, ..Limits::default() },
        endpoint: endpoint_config(identity, name, seed),
        credentials: Box::new(NodeCredentials::new(tls.clone(), seed)),
        may_discover_mtu: false,
    }
}
