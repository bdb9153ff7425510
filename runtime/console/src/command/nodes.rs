//! `nodes`, `connections` and `why-down`.

use std::net::SocketAddr;
use std::time::Duration;

use regatta::attach::{Connection, GetHealth, GetStatus, Health, Peer, Status};
use regatta::cluster::MemberStatus;
use regatta::net::PathKind;

use crate::inquiry::{ByNode, Inquiry, Result};
use crate::response::Response;
use crate::table::Value::{Bytes, Nanos, Percent};
use crate::table::{Table, Value, row};

/// What `regatta-entities` reports: the shards of a node, and its entities.
const ENTITY_GAUGES: [&str; 2] = ["regatta_entities_shards", "regatta_entities_live"];
const WITH_ENTITIES: &[&str] = &[
    "node",
    "status",
    "address",
    "uptime_ns",
    "processes",
    "global_names",
    "expires_in_ns",
    "version",
    "shards",
    "entities",
];

pub(super) async fn list(inquiry: &Inquiry) -> Response {
    let (statuses, mut table) = (inquiry.ask_all(&GetStatus {}).await, Table::default());
    let healths = inquiry.ask_all(&GetHealth {}).await;
    for node in &inquiry.nodes {
        let status = statuses.get(node.name.as_str());
        row!(
            table,
            node = node.name.as_str(),
            status = status.map_or("no answer", |status| if status.draining { "draining" } else { "up" }),
            address = status.map(|status| address(status, healths.get(node.name.as_str()))),
            uptime_ns = status.map(|status| Nanos(status.uptime_ns)),
            processes = status.map(|status| status.processes),
            global_names = status.map(|status| status.names),
            expires_in_ns = status.map(|status| Nanos(status.expires_in_s.saturating_mul(1_000_000_000))),
            version = healths.get(node.name.as_str()).and_then(|health| health.version.clone()),
        );
    }
    add_entities(&mut table, inquiry, &healths, WITH_ENTITIES);
    Response::of(table, "all nodes have left")
}

/// Where a node is reached. One that is bound to all addresses, as in a container, is shown with the first that it advertises.
fn address(status: &Status, health: Option<&Health>) -> String {
    let is_wildcard = status.address.parse().is_ok_and(|bound: SocketAddr| bound.ip().is_unspecified());
    let advertised = health.and_then(|health| health.advertised.first()).filter(|_| is_wildcard);
    advertised.unwrap_or(&status.address).clone()
}

/// If any node hosts entities, adds its shards and entities to a table that has a row for each node. `keys` are those of
/// all columns then.
pub(crate) fn add_entities(
    table: &mut Table,
    inquiry: &Inquiry,
    healths: &ByNode<Health>,
    keys: &'static [&'static str],
) {
    if !healths.values().any(|health| health.gauges.contains_key(ENTITY_GAUGES[0])) {
        return;
    }

    table.keys = keys;
    for (row, node) in table.rows.iter_mut().zip(&inquiry.nodes) {
        let health = healths.get(node.name.as_str());
        row.extend(
            ENTITY_GAUGES.map(|name| Value::from(health.and_then(|health| health.gauges.get(name).copied()))),
        );
    }
}

pub(super) async fn connections(inquiry: &Inquiry, node: Option<&String>, window: Duration) -> Result {
    let node = inquiry.node_or_current(node)?;
    let before = inquiry.peers(node).await?;
    inquiry.wait(window).await;
    let peers = inquiry.peers(node).await?;
    let health = inquiry.ask(node, &GetHealth {}).await?;
    Ok(Response::of(connection_table(&before, &peers, &health), "the node has no peers"))
}

/// The connections of a node, with their rates since an earlier look.
pub(crate) fn connection_table(before: &[Peer], peers: &[Peer], health: &Health) -> Table {
    let mut table = Table::default();
    for peer in peers {
        let (connection, change) = (peer.connection.as_ref(), change(before, peer));
        let rate = |bytes: fn(&Connection) -> u64| {
            change.as_ref().map(|(change, ns)| Bytes(per_second(bytes(change), *ns)))
        };
        let path = if health.over_tcp.contains(&peer.incarnation) { PathKind::Tcp } else { PathKind::Udp };
        row!(
            table,
            peer = peer.name.clone(),
            status = peer.status.clone(),
            since_ns = Nanos(peer.since_ns),
            rtt_ns = connection.map(|connection| Nanos(connection.rtt_ns)),
            loss_percent = change
                .as_ref()
                .map(|(change, _)| change)
                .or(connection)
                .map(|counts| Percent(loss_percent(counts))),
            queue_bytes = connection.map(|connection| Bytes(connection.queued_bytes)),
            sent_bytes_per_s = rate(|change| change.sent_bytes),
            received_bytes_per_s = rate(|change| change.received_bytes),
            path = connection.map(|_| path.as_str()),
        );
    }
    table
}

/// What a connection has counted since an earlier look, and the nanoseconds in between.
pub(super) fn change(before: &[Peer], peer: &Peer) -> Option<(Connection, u64)> {
    let earlier = before.iter().find(|earlier| earlier.name == peer.name)?;
    let (then, now) = (earlier.connection.as_ref()?, peer.connection.as_ref()?);
    let change = Connection {
        rtt_ns: now.rtt_ns,
        sent_packets: now.sent_packets.checked_sub(then.sent_packets)?,
        lost_packets: now.lost_packets.checked_sub(then.lost_packets)?,
        sent_bytes: now.sent_bytes.checked_sub(then.sent_bytes)?,
        received_bytes: now.received_bytes.checked_sub(then.received_bytes)?,
        queued_bytes: now.queued_bytes.min(then.queued_bytes),
    };
    Some((change, peer.since_ns.checked_sub(earlier.since_ns)?))
}

pub(super) fn loss_percent(connection: &Connection) -> f64 {
    100.0 * connection.lost_packets as f64 / connection.sent_packets.max(1) as f64
}

pub(crate) fn per_second(count: u64, nanos: u64) -> u64 {
    (count as f64 * 1e9 / nanos.max(1) as f64).round() as u64
}

pub(super) async fn why_down(inquiry: &Inquiry, node: &str) -> Result {
    let others = inquiry
        .each(|other| async move { if other == node { Ok(Vec::new()) } else { inquiry.peers(other).await } });
    let (mut table, mut lines, mut has_findings) = (Table::default(), Vec::new(), false);
    for (observer, peers) in others.await {
        let Some(peer) = peers.into_iter().find(|peer| peer.name == node) else { continue };
        has_findings |= !matches!(peer.member_status(), Some(MemberStatus::Up | MemberStatus::Discovered));
        let is_up = peer.member_status() == Some(MemberStatus::Up);
        let earlier = if is_up && !peer.evidence.is_empty() { ", and lost it before:" } else { "" };
        lines.push(format!(
            "{observer} has seen {node} as {} for {}{earlier}",
            peer.status,
            Nanos(peer.since_ns)
        ));
        lines.extend(peer.evidence.split_terminator("; ").map(|fact| format!("  {fact}")));
        row!(
            table,
            observer = observer,
            status = peer.status,
            since_ns = Nanos(peer.since_ns),
            evidence = peer.evidence
        );
    }
    if lines.is_empty() {
        return Err(format!("no other node knows `{node}`").into());
    }
    Ok(Response { table, lines, has_findings, ..Response::default() })
}
