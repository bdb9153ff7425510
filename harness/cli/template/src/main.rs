//! One node. It reads `LISTEN`, `DATABASE` (a file, or PostgreSQL's URL) and the `REGATTA_*` variables.

use std::{error::Error, process::ExitCode, time::Duration};

use regatta::{NodeSettings, Runtime, cluster::NotReady};
use regatta_entities::Entities;
use regatta_entities::store::{Postgres, Sqlite};

#[tokio::main]
async fn main() -> ExitCode {
    tracing_subscriber::fmt().init();
    let Err(error) = serve().await else { return ExitCode::SUCCESS };
    eprintln!("error: {error}");
    ExitCode::FAILURE
}

async fn serve() -> Result<(), Box<dyn Error>> {
    let variable = |name| std::env::var(name).map_err(|_| format!("set {name}, or run ./local"));
    let listen = variable("LISTEN")?;
    let listener = tokio::net::TcpListener::bind(&listen).await.map_err(|why| format!("{listen}: {why}"))?;
    let carts = match variable("DATABASE")? {
        url if url.contains([':', '=']) => Entities::builder().store(Postgres::configure(&url)?),
        file => Entities::builder().store(Sqlite::open(file)?),
    };
    let carts = carts.handler_timeout(Duration::from_secs(30)).start_timeout(Duration::MAX);

    let settings = NodeSettings::load()?;
    let node = settings.start_with(Runtime::new(), |node| node.version(env!("CARGO_PKG_VERSION"))).await?;
    let left = node.leave_on_signal(settings.leave_within());
    let routes = shop::web::routes(carts.host(&node).await?, node.runtime().clone());

    // On SIGTERM, the front takes no new requests while the node hands its carts over.
    let leaves = async move { node.settled(|node| node.readiness().reasons() == [NotReady::Leaving]).await };
    let front = tokio::spawn(axum::serve(listener, routes).with_graceful_shutdown(leaves).into_future());
    left.await;
    let _slow_client = tokio::time::timeout(Duration::from_secs(5), front).await;
    Ok(())
}
