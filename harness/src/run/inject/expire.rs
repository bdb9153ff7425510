//! The fault `expire`.
//!
//! A certificate cannot be shortened, so the node gets a new one that is about to expire. A node that is paused or cut off
//! meanwhile misses that one, and would go on with the earlier one. The earlier ones are then revoked.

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
    let cluster = &session.cluster;
    cluster.renew(node, Some(EXPIRES_AFTER)).await?;
    let is_paused = cluster.paused().iter().any(|paused| paused == node);
    cluster.spawn(revoke_if_missed(session.clone(), node.to_owned(), is_paused));

    // The new certificate must not free a node that is revoked.
    let is_revoked = session.faults.latest_like(NodeFault::Revoke, node).is_some();
    if is_revoked { cluster.revoke(node).await } else { Ok(()) }
}

async fn revoke_if_missed(session: Arc<Session>, node: String, was_paused: bool) {
    sleep(DISCONNECTED_AFTER).await;
    if session.faults.latest_like(NodeFault::Expire, &node).is_none() {
        return;
    }

    let is_connected = session.cluster.views().any(|(_, view)| view.connections.contains(&node));
    if (was_paused || is_connected)
        && let Err(error) = session.cluster.revoke_replaced(&node).await
    {
        tracing::warn!(%node, %error, "a peer may still accept a certificate that was to expire");
    }
}
