//! One node. It reads `LISTEN`, `DATABASE` (a file, or PostgreSQL's URL) and the `REGATTA_*` and `OTEL_*` variables.

use std::{env, io, io::Write, time::Duration};

use anyhow::Context;
use regatta::{NodeSettings, cluster::NotReady};
use regatta_entities::{EffectAttempt, Entities, EntitiesBuilder, Entity, store::SharedStore};

use shop::{Orders, Receipt, web};

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let telemetry = regatta_opentelemetry::Telemetry::init(env!("CARGO_PKG_NAME"))?;
    let store = SharedStore::connect(&env::var("DATABASE").context("set DATABASE, or run ./local")?)?;
    let listen = env::var("LISTEN").context("set LISTEN, or run ./local")?;
    let listener = tokio::net::TcpListener::bind(&listen).await.context(listen)?;

    let settings = NodeSettings::load()?;
    let node = settings.start_with(telemetry.runtime(), |node| node.version(env!("CARGO_PKG_VERSION"))).await?;
    let left = node.leave_on_signal(settings.leave_within());

    let stock = stored(store.clone()).host(&node).await?;
    let wallets = stored(store.clone()).host(&node).await?;
    let carts = stored(store.clone()).effect(mail).projection::<Orders>().host(&node).await?;
    let routes = telemetry.trace(web::routes(carts, stock, wallets, store)).layer(axum::Extension(node.clone()));

    // On SIGTERM, the front takes no new requests and ends its feeds, while the node hands its entities over.
    let leaves = async move { node.settled(|node| node.readiness().reasons() == [NotReady::Leaving]).await };
    let front = tokio::spawn(axum::serve(listener, routes).with_graceful_shutdown(leaves).into_future());
    left.await;
    let _slow_client = tokio::time::timeout(Duration::from_secs(5), front).await;
    Ok(())
}

fn stored<E: Entity>(store: SharedStore) -> EntitiesBuilder<E> {
    Entities::builder().store(store).outbox().handler_timeout(Duration::from_secs(30)).start_timeout(Duration::MAX)
}

async fn mail(receipt: Receipt, attempt: EffectAttempt) -> io::Result<()> {
    writeln!(io::stdout(), "receipt {} to {:?} for {:?}", attempt.idempotency_key(), attempt.key(), receipt.0)
}
