//! The audit of the front: each node and each page shows what the entities have.

use std::net::SocketAddr;

use anyhow::{Result, ensure};
use regatta_entities::typed::{Client, Durable};
use regatta_harness::behaviour::{Random, Setup};
use regatta_harness::http::Request;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use shop::order::Details;
use shop::order_list::Listed;
use shop::stock::{CountPieces, Stock};
use shop::wallet::{CountCoins, Wallet};
use shop::web::ORDERS_LISTED;

use crate::browser::send;
use crate::customer::{customer, item};
use crate::page::Pages;
use crate::{audits, node};

pub async fn shown(setup: &Setup) -> Result<()> {
    let client = audits::client(setup)?;
    let orders = audits::all_orders(&client).await?;
    let mut latest: Vec<(&String, &Details)> = orders.iter().collect();
    latest.sort_by_key(|(id, order)| (order.placed_ms, *id));
    latest.reverse();
    latest.truncate(ORDERS_LISTED as usize);

    let pages = setup.shared::<Pages>().lock().unwrap().clone();
    ensure!(!pages.is_empty(), "no page has got a state");
    for (label, page) in &pages {
        for (id, order) in &latest {
            let shown = page.get(*id);
            ensure!(shown == Some(order), "{label} has {shown:?} for {order:?}");
        }
    }

    for front in node::fronts(setup, &mut Random::new(setup.seed)) {
        let listed: Vec<Listed> = get(front, "/orders").await?;
        let listed: Vec<_> = listed.iter().map(|it| (&it.id, &it.details.0)).collect();
        ensure!(listed == latest, "{front} lists {listed:?} for {latest:?}");
        for (id, order) in &latest {
            let shown: Details = get(front, &format!("/orders/{id}")).await?;
            ensure!(shown == **order, "{front} shows {shown:?} for {order:?}");
        }

        shows_counts(&client, front).await?;
        repeats_change_nothing(front).await?;
        refuses_mistakes(front).await?;
    }
    Ok(())
}

/// Sends the same series of changes to every front, with the same keys. So all but the first
/// series are repeats, and each of those comes after later changes.
async fn repeats_change_nothing(front: SocketAddr) -> Result<()> {
    let series = [
        (post("/wallets/auditor", json!({ "coins": 5 })), "5"),
        (post("/wallets/auditor", json!({ "coins": 1 })), "6"),
        (post("/stock/ledger", json!({ "pieces": 7 })), "7"),
        (post("/stock/ledger", json!({ "pieces": 1 })), "8"),
        (
            post("/carts/auditor", json!({ "item": "pen" })),
            r#"["pen"]"#,
        ),
        (Request::new("DELETE", "/carts/auditor"), ""),
        (
            post("/carts/auditor", json!({ "item": "ink" })),
            r#"["ink"]"#,
        ),
    ];
    for (key, (request, wanted)) in series.into_iter().enumerate() {
        let request = request.header("Idempotency-Key", key);
        let answer = send(&request, front).await?;
        ensure!(answer.body == wanted, "{request:?} gets {answer:?}");
    }

    for (path, wanted) in [
        ("/wallets/auditor", json!(6)),
        ("/stock/ledger", json!(8)),
        ("/carts/auditor", json!(["ink"])),
    ] {
        let shown: Value = get(front, path).await?;
        ensure!(shown == wanted, "{path} has {shown}");
    }
    Ok(())
}

async fn shows_counts(client: &Client, front: SocketAddr) -> Result<()> {
    let name = customer(3);
    let coins = client.call(Wallet::at(&name), CountCoins).await?;
    let shown: u64 = get(front, &format!("/wallets/{name}")).await?;
    ensure!(shown == coins, "{front} shows {shown} of {coins} coins");

    let item = item(3);
    let pieces = client.call(Stock::at(item.as_str()), CountPieces).await?;
    let shown: u64 = get(front, &format!("/stock/{}", item.as_str())).await?;
    ensure!(shown == pieces, "{front} shows {shown} of {pieces} pieces");
    Ok(())
}

async fn refuses_mistakes(front: SocketAddr) -> Result<()> {
    let reused = post("/wallets/auditor", json!({ "coins": 6 }));
    for (request, wanted) in [
        (Request::new("GET", "/orders/none"), 404),
        (Request::new("GET", "/carts/ alice"), 400),
        (post("/carts/alice", json!({ "item": "" })), 422),
        (post("/wallets/alice", json!({ "coins": 0 })), 422),
        (reused.header("Idempotency-Key", 0), 422),
    ] {
        let answer = send(&request, front).await?;
        ensure!(answer.status == wanted, "{request:?} gets {answer:?}");
    }
    Ok(())
}

fn post(path: &str, body: Value) -> Request {
    Request::new("POST", path).json(&body)
}

async fn get<T: DeserializeOwned>(front: SocketAddr, path: &str) -> Result<T> {
    let answer = send(&Request::new("GET", path), front).await?;
    ensure!(answer.status == 200, "{path} gets {answer:?}");
    answer.json()
}
