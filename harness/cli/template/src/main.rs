//! One node. It reads `LISTEN`, `DATABASE` (a file, or PostgreSQL's URL) and `REGATTA_*`.

mod telemetry;

use std::convert::Infallible;
use std::env;

use anyhow::Context;
use regatta::{ClusterNode, NodeSettings};
use regatta_entities::store::SharedStore;
use regatta_entities::{EffectAttempt, HostError, http};
use tokio::net::TcpListener;

use shop::order::Receipt;
use shop::{service, web};

use crate::telemetry::Telemetry;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let telemetry = Telemetry::init(env!("CARGO_PKG_NAME"))?;
    let address = env::var("LISTEN").context("set LISTEN, or run ./local")?;
    let database = env::var("DATABASE").context("set DATABASE, or run ./local")?;
    let store = SharedStore::connect(&database)?;

    let settings = NodeSettings::load()?;
    let version = env!("CARGO_PKG_VERSION");
    let node = settings
        .start_with(telemetry.runtime(), |node| node.version(version))
        .await?;
    // From here on, SIGTERM has the node hand its entities over before it exits.
    let left = node.leave_on_signal(settings.leave_within());

    let served = serve(&node, store, &address, &telemetry).await;
    // After an error too, so that callers need not wait for a lease to end.
    node.leave(settings.leave_within()).await;
    left.await;
    served
}

/// Hosts the entities, and answers requests until the node leaves.
async fn serve(
    node: &ClusterNode,
    store: SharedStore,
    address: &str,
    telemetry: &Telemetry,
) -> anyhow::Result<()> {
    let service = service().effect(send_receipt);
    let client = match service.host(node, store.clone()).await {
        // SIGTERM has come while the node waited for the database or for the other nodes.
        Err(HostError::Leaving) => return Ok(()),
        hosted => hosted?,
    };

    // The port opens only now, so a probe of it tells that the node can answer.
    let listener = TcpListener::bind(address)
        .await
        .with_context(|| format!("cannot listen on {address}"))?;
    let routes = telemetry.trace(web::routes(client, store));
    Ok(http::serve(listener, routes, node).await?)
}

/// Call your mail provider here, and give it the key: after an error or a crash, this runs again.
async fn send_receipt(receipt: Receipt, attempt: EffectAttempt) -> Result<(), Infallible> {
    let Receipt { customer, coins } = receipt;
    let key = attempt.idempotency_key();
    tracing::info!(customer, coins, key, "would send a receipt");
    Ok(())
}
