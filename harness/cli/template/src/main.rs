//! One node. It reads `LISTEN`, `DATABASE` (a file, or PostgreSQL's URL) and `REGATTA_*`.

mod telemetry;

use std::convert::Infallible;
use std::env;

use anyhow::Context;
use regatta::NodeSettings;
use regatta_entities::store::SharedStore;
use regatta_entities::{EffectAttempt, http};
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

    let service = service().effect(send_receipt);
    let client = service.host(&node, store.clone()).await?;

    // The port opens only now, so a probe of it tells that the node can answer.
    let listener = TcpListener::bind(&address)
        .await
        .with_context(|| format!("cannot listen on {address}"))?;
    let routes = telemetry.trace(web::routes(client, store));
    http::serve(listener, routes, &node).await?;

    left.await;
    Ok(())
}

/// Call your mail provider here, and give it the key: after a crash, this can run again.
async fn send_receipt(receipt: Receipt, attempt: EffectAttempt) -> Result<(), Infallible> {
    let Receipt { customer, coins } = receipt;
    let key = attempt.idempotency_key();
    tracing::info!(customer, coins, key, "would send a receipt");
    Ok(())
}
