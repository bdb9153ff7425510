//! Invented members and connections, and small messages that ask for much.

use regatta::Limits;
use regatta_proto::engine::RawConnection;
use regatta_proto::limits::CUTS_MAX;
use regatta_proto::wire::control::{Connections, ControlBody, Member, Members, NamesRequest};
use regatta_proto::wire::heartbeat::Heartbeat;

use super::cluster::{ATTACKER, Cluster, STEP, addr};
use crate::protocol::world::{SOON, certified, claim, connect};

const TOO_MANY: &str = "(0x15): 1025 unverified members exceed the limit of 1024";
/// The host at which all invented members are said to be.
const THIRD_PARTY: u8 = 99;
/// The first invented incarnation.
const FIRST: u64 = 100;

fn invent_members(raw: &mut RawConnection<'_>, count: u64, sparse: bool) {
    let member = |incarnation| Member {
        node: format!("n{incarnation}"),
        incarnation,
        version: 1,
        addrs: vec![vec![10, 1, 0, THIRD_PARTY, 0x0f, 0xa0]],
        sparse,
        ..Member::default()
    };
    for members in (FIRST..FIRST + count).map(member).collect::<Vec<_>>().chunks(200) {
        raw.control(ControlBody::Members(Members { members: members.to_vec() }));
    }
}

/// Each invented node is connected to the attacker only.
fn invent_connections(raw: &mut RawConnection<'_>, attacker: u64, count: u64, sparse: bool) {
    let row = Connections { version: 100, sparse, ..Connections::default() };
    let connected = (FIRST..FIRST + count).collect();
    raw.control(ControlBody::Connections(Connections {
        node: "x".into(),
        incarnation: attacker,
        base: 1,
        connected,
        ..row.clone()
    }));
    for incarnation in FIRST..FIRST + count {
        raw.control(ControlBody::Connections(Connections {
            node: format!("n{incarnation}"),
            incarnation,
            connected: vec![attacker],
            ..row.clone()
        }));
    }
}

#[tokio::test(start_paused = true)]
async fn connections_of_thousands_of_unknown_nodes_close_the_connection() {
    let mut cluster = Cluster::new().await;
    cluster.attack("a", |raw| invent_connections(raw, ATTACKER, 3_000, false));
    cluster.assert_unharmed(Some(TOO_MANY)).await;
    assert_eq!(cluster.a.view().members.len(), 3);
}

#[tokio::test(start_paused = true)]
async fn thousands_of_invented_members_close_the_connection_and_are_forgotten() {
    let mut cluster = Cluster::new().await;
    cluster.attack("a", |raw| invent_members(raw, 4_000, false));
    cluster.assert_unharmed(Some(TOO_MANY)).await;
    assert_eq!((cluster.a.members().len(), cluster.b.members().len()), (2, 2));
}

#[tokio::test(start_paused = true)]
async fn invented_members_do_not_vote_are_not_passed_on_and_are_rarely_dialled() {
    let mut cluster = Cluster::new().await;
    cluster.attack("a", |raw| {
        invent_members(raw, 1_000, false);
        invent_connections(raw, ATTACKER, 1_000, false);
    });
    cluster.assert_unharmed(None).await;
    assert_eq!(cluster.a.members().len(), 1_002);
    assert!((CUTS_MAX / 2..=CUTS_MAX).contains(&cluster.a.view().cuts.len()));
    assert_eq!((cluster.b.members().len(), cluster.b.view().members.len()), (2, 3));

    // The first dials have used up the budget.
    cluster.network.take(addr(THIRD_PARTY));
    cluster.run_for(SOON).await;
    let bytes: u64 =
        cluster.network.take(addr(THIRD_PARTY)).iter().map(|datagram| datagram.data.len() as u64).sum();
    assert!((1..=12_000 * SOON.as_secs()).contains(&bytes), "{bytes} bytes");
}

#[test]
fn a_flood_of_small_requests_gets_few_large_answers() {
    let mut mesh = certified(1, &["a", "b", "x"], &Limits::default());
    (1..3).for_each(|node| connect(&mut mesh, node, 0));
    (0..500).for_each(|serial| claim(&mut mesh, 0, &format!("name-{serial}"), serial).expect("it is free"));
    mesh.run_for(SOON);
    mesh.act(2, |_, engine, _| {
        let raw = &mut engine.raw("a").expect("they are connected");
        invent_members(raw, 500, true);
        invent_connections(raw, 3, 500, true);
    });
    mesh.run_for(SOON);
    // `b` is sent all names for a request, and the invented connections for a wrong view: over 10 kB each.
    let before = mesh.bytes_sent;
    for _ in 0..100 {
        mesh.act(1, |_, engine, _| {
            let mut raw = engine.raw("a").expect("they are connected");
            raw.control(ControlBody::NamesRequest(NamesRequest {}));
            raw.datagram(Heartbeat { view: 1, ..Heartbeat::default() }.datagram());
        });
        mesh.run_for(STEP / 2);
    }
    assert!((20_000..150_000).contains(&(mesh.bytes_sent - before)), "{} bytes", mesh.bytes_sent - before);
}
