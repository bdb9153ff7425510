//! What a load does for each of its requests, where one plain HTTP request is not enough.

use std::time::Duration;

use anyhow::{Result, ensure};
use regatta_harness::behaviour::{LoadRequest, Setup};
use regatta_harness::http::{Pool, Request};
use serde_json::json;

use shop::cart::CheckedOut;
use shop::order::{Details, PRICE, Status};

use crate::node::PORT;

/// An order takes several commits, one after the other.
const ORDER_TIME: Duration = Duration::from_millis(200);

pub fn connect(setup: &Setup) -> Pool {
    Pool::new(setup.hosts("n").iter().map(|host| host.port(PORT)))
}

/// A customer buys one item. That uses nearly every route, so the gate sees most of the service.
/// The text of an error is the kind of the failure, by which the report counts.
pub async fn visit(fronts: Pool, request: LoadRequest) -> Result<()> {
    let LoadRequest { number, key, .. } = request;
    let item = format!("item-{key}");
    let stock = format!("/stock/{item}");
    let wallet = format!("/wallets/customer-{number}");
    let cart = format!("/carts/customer-{number}");

    for (path, body) in [
        (&stock, json!({ "pieces": 1 })),
        (&wallet, json!({ "coins": PRICE })),
        (&cart, json!({ "item": item })),
    ] {
        let change = Request::new("POST", path).header("Idempotency-Key", number);
        send(&fronts, change.json(&body)).await?;
        send(&fronts, Request::new("GET", path)).await?;
    }

    let checkout = Request::new("POST", format!("{cart}/checkout"));
    let CheckedOut { order } = serde_json::from_slice(&send(&fronts, checkout).await?)?;
    tokio::time::sleep(ORDER_TIME).await;

    let show = Request::new("GET", format!("/orders/{order}"));
    let Details { status, .. } = serde_json::from_slice(&send(&fronts, show).await?)?;
    ensure!(status == Status::Paid, "the order is {status:?}");
    Ok(())
}

async fn send(fronts: &Pool, request: Request) -> Result<Vec<u8>> {
    let answer = fronts.send(&request).await?;
    ensure!(answer.status < 300, "status {}", answer.status);
    Ok(answer.body)
}
