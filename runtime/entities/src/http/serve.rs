//! Serves requests until the node leaves.

use std::io;
use std::time::Duration;

use axum::Router;
use regatta::ClusterNode;
use regatta::cluster::NotReady;
use tokio::net::TcpListener;

/// Serves the routes until the node begins to [leave](ClusterNode::leave). Then it takes no new requests, and returns when those under
/// way have their answers. An [`EventStream`](super::EventStream) ends within a few seconds, and its browser resumes on another node.
///
/// It first [tells the node](ClusterNode::mark_serving) that the program serves. A slow client is waited for until 5 s after the node has ended.
///
/// # Errors
/// The listener has no address.
pub async fn serve(listener: TcpListener, routes: Router, node: &ClusterNode) -> io::Result<()> {
    tracing::info!(address = %listener.local_addr()?, "serves HTTP");
    node.mark_serving();
    let watched = node.clone();
    let leaves =
        async move { watched.settled(|node| node.readiness().reasons().contains(&NotReady::Leaving)).await };
    let too_late = async {
        node.ended().await;
        tokio::time::sleep(SLOW_CLIENT).await;
    };

    tokio::select! {
        biased;
        served = axum::serve(listener, routes).with_graceful_shutdown(leaves) => served,
        () = too_late => {
            tracing::warn!("requests that are still open {SLOW_CLIENT:?} after the node's end are given up");
            Ok(())
        }
    }
}

/// With the 25 s in which a node leaves by default, this is the time that Kubernetes gives a pod.
const SLOW_CLIENT: Duration = Duration::from_secs(5);
