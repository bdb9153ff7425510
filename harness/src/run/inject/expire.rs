//! The fault `expire`.
//!
//! A certificate cannot be shortened, so the node gets a new one that is about to expire. A node that is paused or cut off
//! until it has expired would go on with its earlier certificates, so those are then revoked.

use std::sync::Arc;
use std::time::Duration;

use regatta_node::world::NodeError;
use regatta_scenario::model::NodeFault;
use tokio::time::sleep;

use crate::run::session::Session;

/// The validity of the new certificate. Peers need a heartbeat to accept it.
const EXPIRES_AFTER: Duration = Duration::from_secs(2);
/// A certificate is valid until the end of its last second, and peers check it at their next heartbeat.
const DISCONNECTED_AFTER: Duration = Duration::from_secs(4);

/// Starts the fault at one node.
pub(super) async fn start(session: &Arc<Session>, node: &str) -> Result<(), NodeError> {
    let is_paused = issue_short_certificate(session, node).await?;
    let watcher = session.clone();
    let node = node.to_owned();
    session.cluster.spawn(async move {
        if let Err(error) = disconnect(&watcher, &node, is_paused).await {
            tracing::warn!(%node, %error, "a peer may still accept a certificate that was to expire");
        }
    });
    Ok(())
}

/// Returns whether the node is paused, so that it may miss the certificate.
async fn issue_short_certificate(session: &Session, node: &str) -> Result<bool, NodeError> {
    let cluster = &session.cluster;
    cluster.renew(node, Some(EXPIRES_AFTER)).await?;
    let is_paused = cluster.paused().iter().any(|paused| paused == node);

    // The new certificate must not free a node that is revoked.
    if session.faults.latest_like(NodeFault::Revoke, node).is_some() {
        cluster.revoke(node).await?;
    }
    Ok(is_paused)
}

/// Keeps peers from going on with an earlier certificate of the node.
async fn disconnect(session: &Session, node: &str, mut was_paused: bool) -> Result<(), NodeError> {
    let cluster = &session.cluster;
    let is_to_expire = |node: &str| session.faults.latest_like(NodeFault::Expire, node).is_some();
    loop {
        sleep(DISCONNECTED_AFTER).await;
        let is_connected = cluster.views().any(|(_, view)| view.connections.iter().any(|peer| peer == node));
        if !is_to_expire(node) || !(was_paused || is_connected) {
            return Ok(());
        }
        cluster.revoke_replaced(node).await?;

        // A peer whose own certificate has expired cannot load the revocation, so it needs another chance.
        let has_expired_peer =
            cluster.nodes().iter().any(|peer| peer.name != node && is_to_expire(&peer.name));
        if !has_expired_peer || !is_to_expire(node) {
            return Ok(());
        }
        was_paused = issue_short_certificate(session, node).await?;
    }
}
