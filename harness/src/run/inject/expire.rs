//! The fault `expire`.
//!
//! A certificate cannot be shortened, so the node gets a new one that is about to expire. A pause, a cut or a wrong clock can
//! keep the node connected after that certificate has expired. All its certificates are then revoked.
//!
//! A node gets a valid certificate again when neither `expire` nor `revoke` is left on it. It cannot start before that: a step
//! that starts it fails, and the end of a crash waits.

use std::sync::Arc;
use std::time::Duration;

use regatta_node::fault::network::Key;
use regatta_node::world::NodeError;
use regatta_scenario::model::NodeFault;
use tokio::time::{Instant, sleep};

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

/// Returns whether the node may miss the certificate.
async fn issue_short_certificate(session: &Session, node: &str) -> Result<bool, NodeError> {
    let cluster = &session.cluster;
    let issued_at = Instant::now();
    cluster.renew(node, Some(EXPIRES_AFTER), session.faults.standing_of(node)).await?;

    // The certificate has to wait while the node starts, and may then expire before the peers see it.
    let is_late = issued_at.elapsed() > EXPIRES_AFTER / 2;
    Ok(is_late || cluster.has_wrong_clock(node) || cluster.paused().iter().any(|paused| paused == node))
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
        if !may_miss && cluster.connected_to(node).is_empty() {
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
