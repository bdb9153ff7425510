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

use regatta_entities::typed::Service;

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
