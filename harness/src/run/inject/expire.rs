//! The fault `expire`.
//!
//! A certificate cannot be shortened, so the node gets a new one that is about to expire. A pause, a cut or a wrong clock can
//! let the node go on although that one has expired, so its certificates are then revoked.

use std::sync::Arc;
use std::time::Duration;

use regatta_node::fault::network::Key;
use regatta_node::world::NodeError;
use regatta_scenario::model::NodeFault;
use tokio::time::sleep;

use crate::run::session::Session;

/// The validity of the new certificate. Peers need a heartbeat to accept it.
const EXPIRES_AFTER: Duration = Duration::from_secs(2);
/// A certificate is valid until the end of its last second, and peers check it at their next heartbeat.
const DISCONNECTED_AFTER: Duration = Duration::from_secs(4);

/// Starts the fault at one node.
pub(super) async fn start(session: &Arc<Session>, key: Key, node: &str) -> Result<(), NodeError> {
    let may_miss = issue_short_certificate(session, node).await?;
    let watcher = session.clone();
    let node = node.to_owned();
    session.cluster.spawn(async move {
        if let Err(error) = keep_disconnected(&watcher, key, &node, may_miss).await {
            tracing::warn!(%node, %error, "a peer may still accept a certificate that was to expire");
        }
    });
    Ok(())
}

/// Warns if the fault ends at a node before it has had its effect there.
pub(super) fn note_end(session: &Session, key: Key, node: &str) {
    // The view of a paused node is stale.
    let paused = session.cluster.paused();
    if peers_of(session, node).iter().any(|peer| !paused.contains(peer)) {
        let why = format!("it ended while `{node}` was still connected; let it last at least 5 s");
        session.faults.miss_of(key, why);
    }
}

/// The same for the faults that end only with the run.
pub(crate) fn note_end_of_run(session: &Session) {
    for node in session.running() {
        if let Some((key, _)) = session.faults.latest_like(NodeFault::Expire, &node) {
            note_end(session, key, &node);
        }
    }
}

/// Returns whether the node may miss the certificate.
async fn issue_short_certificate(session: &Session, node: &str) -> Result<bool, NodeError> {
    let cluster = &session.cluster;
    cluster.renew(node, Some(EXPIRES_AFTER), session.faults.standing_of(node)).await?;
    Ok(cluster.has_wrong_clock(node) || cluster.paused().iter().any(|paused| paused == node))
}

/// Keeps peers from going on with a certificate of the node, for as long as the fault lasts there.
async fn keep_disconnected(
    session: &Session,
    key: Key,
    node: &str,
    mut may_miss: bool,
) -> Result<(), NodeError> {
    let Session { cluster, faults, .. } = session;
    loop {
        sleep(DISCONNECTED_AFTER).await;
        if !faults.holds(key, node) {
            return Ok(());
        }
        if !may_miss && peers_of(session, node).is_empty() {
            continue;
        }
        cluster.revoke_outdated(node).await?;

        // A peer whose own certificate has expired cannot load the revocation, so it needs another chance.
        let is_to_expire = |peer: &str| faults.latest_like(NodeFault::Expire, peer).is_some();
        let has_expired_peer =
            cluster.nodes().iter().any(|peer| peer.name != node && is_to_expire(&peer.name));
        may_miss =
            has_expired_peer && faults.holds(key, node) && issue_short_certificate(session, node).await?;
    }
}

/// The nodes that have a connection to this one.
fn peers_of(session: &Session, node: &str) -> Vec<String> {
    let connected =
        session.cluster.views().filter(|(_, view)| view.connections.iter().any(|peer| peer == node));
    connected.map(|(name, _)| name).collect()
}
