//! Carts that check out against the stock of each item and the wallet of each customer.
//!
//! ```text
//! Cart ── Place ──► Order ── Take, PutBack ──► Stock
//!                     ├───── Pay ────────────► Wallet
//!                     ├───── Receipt ────────► a mail provider
//!                     └───── events ─────────► OrderList, and the page
//! ```

pub mod cart;
pub mod name;
pub mod order;
pub mod order_list;
pub mod stock;
pub mod wallet;
pub mod web;

use std::time::Duration;

use anyhow::Context;
use axum::Router;
use regatta::ClusterNode;
use regatta_entities::store::SharedStore;
use regatta_entities::typed::Service;
use regatta_entities::{HostError, http};
use tokio::net::TcpListener;

/// All that a node hosts. `main` and the scenarios each add their own function for receipts.
pub fn service() -> Service {
    Service::new()
        .entity::<cart::Cart>()
        .entity::<order::Order>()
        .entity::<stock::Stock>()
        .entity::<wallet::Wallet>()
        .projection::<order_list::OrderList>()
        .settings(|all| {
            // Enough for six nodes. A store keeps this number, so choose it before you deploy.
            all.shards(64)
                // Otherwise a handler that hangs would block its entity for good.
                .handler_timeout(Duration::from_secs(30))
                // A node that starts while the database is down waits for it, and does not exit.
                // It also waits for a projection with wrong SQL; the log names that.
                .start_timeout(Duration::MAX)
        })
}

/// Hosts the entities, and answers requests until the node leaves. `main` and the scenarios in
/// `scenarios/web` both run this. `add_layers` lets `main` trace each request.
pub async fn serve(
    node: &ClusterNode,
    service: Service,
    store: SharedStore,
    address: &str,
    add_layers: impl FnOnce(Router) -> Router,
) -> anyhow::Result<()> {
    let client = match service.host(node, store.clone()).await {
        // SIGTERM has come while the node waited for the database or for the other nodes.
        Err(HostError::Leaving) => return Ok(()),
        hosted => hosted?,
    };

    // The port opens only now, so a probe of it tells that the node can answer.
    let listener = TcpListener::bind(address)
        .await
        .with_context(|| format!("cannot listen on {address}"))?;
    let routes = add_layers(web::routes(client, store));
    Ok(http::serve(listener, routes, node).await?)
}
