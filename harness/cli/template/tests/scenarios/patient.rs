//! Patient customers: one meets a database that is slow, and one waits for the result of an order.

use std::net::SocketAddr;
use std::time::Duration;

use regatta::always;
use regatta_entities::store::Simulated;
use regatta_harness::behaviour::{Failure, Inbox, Setup};
use regatta_harness::http::Request;
use serde_json::json;
use tokio::time::sleep;

use shop::order::Status;
use shop::web::Purchase;

use crate::browser::send;
use crate::node;

/// Just below and above the time for which the front waits.
const DELAYS_S: [u64; 2] = [9, 13];

/// Checks that a status tells the truth about the effect, however late it comes.
pub async fn top_up(_: Inbox, setup: Setup) {
    let store = setup.shared::<Simulated>();
    let front = node::front(&setup);
    // The node may have crashed while the database was slow.
    store.set_delay(Duration::ZERO);

    for seconds in DELAYS_S {
        // A new one each time, also after a restart of the node.
        let wallet = format!("/wallets/patient-{}-{seconds}", setup.starts_before());
        let top_up = Request::new("POST", &wallet).json(&json!({ "coins": 1 }));
        coins(&wallet, front).await;

        store.set_delay(Duration::from_secs(seconds));
        let answer = send(&top_up, front).await;
        store.set_delay(Duration::ZERO);
        // By then, all that was on its way to the database has arrived.
        sleep(Duration::from_secs(seconds + 1)).await;

        let coins = coins(&wallet, front).await;
        let is_true = match &answer {
            Ok(answer) => answer.status == 200 && coins == 1,
            Err(Failure::NoEffect(_)) => coins == 0,
            Err(_) => coins <= 1,
        };
        always!(
            is_true,
            "a late status tells the truth",
            "{answer:?}, and {coins} coins"
        );
    }
    setup.report_state("done", true);
}

/// Buys an item that is not in stock, until a checkout is answered with its result.
pub async fn wait_for_result(_: Inbox, setup: Setup) {
    let front = node::front(&setup);
    let cart = format!("/carts/waiting-{}", setup.node);
    let add = Request::new("POST", &cart).json(&json!({ "item": "unicorn" }));
    let checkout = Request::new("POST", format!("{cart}/checkout")).header("Prefer", "wait=5");

    loop {
        sleep(Duration::from_millis(100)).await;
        let _may_fail = send(&add, front).await;
        let answer = match send(&checkout, front).await {
            // The cart is empty if the item could not be added.
            Ok(answer) if answer.status != 409 => answer,
            _ => continue,
        };

        let purchase: Purchase = answer.json().unwrap();
        let result = purchase.details.map(|details| details.status);
        always!(
            matches!(
                (answer.status, result),
                (200, Some(Status::SoldOut)) | (202, None)
            ),
            "a checkout has its final status or none",
            "{answer:?}"
        );
        if result.is_some() {
            return setup.report_state("done", true);
        }
    }
}

/// Asks until the front answers.
async fn coins(wallet: &str, front: SocketAddr) -> u64 {
    loop {
        match send(&Request::new("GET", wallet), front).await {
            Ok(answer) => return answer.json().unwrap(),
            Err(_) => sleep(Duration::from_millis(100)).await,
        }
    }
}
