//! Durable counters, and the route that increments them.

use std::time::Duration;

use anyhow::Context as _;
use axum::extract::{Path, State};
use axum::routing::post;
use axum::{Json, Router};
use regatta::ClusterNode;
use regatta_entities::HostError;
use regatta_entities::http::{self, Problem};
use regatta_entities::store::SharedStore;
use regatta_entities::typed::{
    Client, Context, Durable, Handle, IdempotencyKey, Never, Service, Stop, handlers,
};
use serde::{Deserialize, Serialize};
use tokio::net::TcpListener;

/// The state of one counter. Every key has a counter, which starts as the default.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Counter {
    value: u64,
}

impl Durable for Counter {
    const KIND: &str = "counter";
    type Event = Never;
}

// The names in quotes are stored and sent. So you can rename a type, but not these.
handlers! {
    Counter {
        calls { Increment = "increment" }
    }
}

/// Adds one, and returns the new value once it is stored.
#[derive(Debug, Serialize, Deserialize)]
pub struct Increment;

impl Handle<Increment> for Counter {
    type Reply = u64;
    type Error = Never;

    async fn handle(
        &mut self,
        _: Increment,
        _: &mut Context<'_, Self>,
    ) -> Result<u64, Stop<Never>> {
        self.value += 1;
        Ok(self.value)
    }
}

/// All that a node hosts.
pub fn service() -> Service {
    Service::new().entity::<Counter>().settings(|all| {
        // Enough for six nodes. A store keeps this number, so choose it before you deploy.
        all.shards(64)
            // A node that starts while the database is down waits for it, and does not exit.
            .start_timeout(Duration::MAX)
    })
}

/// Hosts the entities, and answers requests until the node leaves. `main` and the tests run this.
pub async fn serve(
    node: &ClusterNode,
    service: Service,
    store: SharedStore,
    address: &str,
) -> anyhow::Result<()> {
    let client = match service.host(node, store).await {
        // SIGTERM has come while the node waited for the database or for the other nodes.
        Err(HostError::Leaving) => return Ok(()),
        hosted => hosted?,
    };
    let routes = Router::new()
        .route("/counters/{name}", post(increment))
        .with_state(client);

    let listener = TcpListener::bind(address)
        .await
        .with_context(|| format!("cannot listen on {address}"))?;
    Ok(http::serve(listener, routes, node).await?)
}

/// A request with the header `Idempotency-Key` can be repeated, and still counts only once.
async fn increment(
    State(client): State<Client>,
    Path(name): Path<String>,
    key: IdempotencyKey,
) -> Result<Json<u64>, Problem> {
    let counter = Counter::at(&name);
    Ok(Json(client.call_once(counter, key, Increment).await?))
}
