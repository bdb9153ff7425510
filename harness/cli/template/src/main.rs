//! One node. It reads `LISTEN`, `DATABASE` (a file, or PostgreSQL's URL) and `REGATTA_*`.

mod telemetry;

use std::convert::Infallible;
use std::env;

use anyhow::Context;
use regatta::NodeSettings;
use regatta::cluster::ClusterNodeBuilder;
use regatta_entities::EffectAttempt;
use regatta_entities::store::SharedStore;

use shop::order::Receipt;
use shop::{serve, service};

use crate::telemetry::Telemetry;

/// A busy node takes less processor time with this allocator than with the system's.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let telemetry = Telemetry::init(env!("CARGO_PKG_NAME"))?;
    let address = env::var("LISTEN").context("set LISTEN, or run ./local")?;
    let database = env::var("DATABASE").context("set DATABASE, or run ./local")?;
    let store = SharedStore::connect(&database)?;

    let settings = NodeSettings::load()?;
    let version = env!("CARGO_PKG_VERSION");
    // The nodes find each other in the store, which also decides who holds each shard.
    // `/ready` succeeds only once the port of the API is open.
    let configure =
        |node: ClusterNodeBuilder| node.roster(store.clone()).version(version).expect_serving();
    let node = settings.start_with(telemetry.runtime(), configure).await?;
    // From here on, SIGTERM has the node hand its entities over before it exits.
    let left = node.leave_on_signal(settings.leave_within());

    let service = service().effect(send_receipt);
    let trace = |routes| telemetry.trace(routes);
    let served = serve(&node, service, store, &address, trace).await;
    // After an error too, so that callers need not wait for a lease to end.
    node.leave(settings.leave_within()).await;
    left.await?;
    served
}

/// Call your mail provider here, and give it the key: after an error or a crash, this runs again.
async fn send_receipt(receipt: Receipt, attempt: EffectAttempt) -> Result<(), Infallible> {
    let Receipt { customer, coins } = receipt;
    let key = attempt.idempotency_key();
    tracing::info!(customer, coins, key, "would send a receipt");
    Ok(())
}
