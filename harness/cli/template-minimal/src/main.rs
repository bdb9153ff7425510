//! One node. It reads `LISTEN`, `DATABASE` (a file, or PostgreSQL's URL) and `REGATTA_*`.

use std::env;

use regatta::cluster::ClusterNodeBuilder;
use regatta::{NodeSettings, Runtime};
use regatta_entities::store::SharedStore;

use shop::{serve, service};

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    tracing_subscriber::fmt::init();
    let address = env::var("LISTEN").unwrap_or_else(|_| "127.0.0.1:3000".to_owned());
    let database = env::var("DATABASE").unwrap_or_else(|_| "data.db".to_owned());
    let store = SharedStore::connect(&database)?;

    let settings = NodeSettings::load()?;
    // The nodes find each other in the store. `/ready` succeeds only once the port is open.
    let configure = |node: ClusterNodeBuilder| node.roster(store.clone()).expect_serving();
    let node = settings.start_with(Runtime::new(), configure).await?;
    // From here on, SIGTERM has the node hand its entities over before it exits.
    let left = node.leave_on_signal(settings.leave_within());

    let served = serve(&node, service(), store, &address).await;
    // After an error too, so that callers need not wait for a lease to end.
    node.leave(settings.leave_within()).await;
    left.await?;
    served
}
