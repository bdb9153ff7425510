//! What must hold across entities, once the customers have stopped.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use regatta::{cluster::NotReady, sometimes};
use regatta_entities::store::{Simulated, Sql};
use regatta_entities::{EffectAttempt, Entities, Entity, Start};
use regatta_harness::behaviour::{Inbox, Outside, OutsideError, Setup};
use serde::Deserialize;

use shop::{Cart, Change, PRICE, Receipt, Stock, Wallet};

pub const CUSTOMERS: u64 = 8;
pub const ITEMS: u64 = 16;

/// A mail provider, with the receipts by their idempotency keys.
pub type Post = Outside<BTreeMap<String, Order>>;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub struct Order {
    customer: String,
    item: String,
}

/// Each coin is in its wallet or has paid for an order, and each piece is in stock or was bought.
pub async fn conserved(setup: Setup) -> Result<()> {
    supply(&setup).await?;
    let orders = orders(&setup).await?;

    for (customer, supplied) in supplies("customer", CUSTOMERS) {
        let spent = PRICE * orders.iter().filter(|order| order.customer == customer).count() as i64;
        let left = balance::<Wallet>(&setup, &customer).await?;
        ensure!(left + spent == supplied, "{customer} had {supplied} coins, has spent {spent}, and has {left}");
    }
    for (item, supplied) in supplies("item", ITEMS) {
        let sold = orders.iter().filter(|order| order.item == item).count() as i64;
        let left = balance::<Stock>(&setup, &item).await?;
        ensure!(left + sold == supplied, "{item} had {supplied} pieces, {sold} were sold, and {left} are left");
    }
    Ok(())
}

/// Each order has one row in the table, and one receipt. This needs the world `sim`.
pub async fn recorded(setup: Setup) -> Result<()> {
    let orders = orders(&setup).await?;

    let query = Sql::new("SELECT customer, item FROM orders ORDER BY customer, item");
    let rows: Vec<Order> = query.fetch(&setup.shared::<Simulated>()).await?;
    ensure!(rows == orders, "the {} rows differ from the {} orders", rows.len(), orders.len());

    let mut receipts: Vec<Order> = setup.shared::<Post>().state().values().cloned().collect();
    receipts.sort();
    ensure!(receipts == orders, "the {} receipts differ from the {} orders", receipts.len(), orders.len());
    Ok(())
}

/// Fills the stock and the wallets. Then tells the checker `finished` when each checkout begins and ends.
pub async fn clerk(_: Inbox, setup: Setup) {
    let Some(node) = setup.cluster_node() else { return };
    let works = async {
        while supply(&setup).await.is_err() || follow(&setup).await.is_err() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };

    // A node that leaves would wait for the open feed.
    tokio::select! {
        biased;
        () = node.settled(|node| node.readiness().reasons() == [NotReady::Leaving]) => {}
        () = works => {}
    }
}

pub async fn mail(post: Arc<Post>, Receipt(item): Receipt, attempt: EffectAttempt) -> Result<(), OutsideError> {
    let order = Order { customer: attempt.key().to_owned(), item };
    post.call(move |receipts| drop(receipts.insert(attempt.idempotency_key().to_owned(), order.clone()))).await
}

async fn follow(setup: &Setup) -> Result<()> {
    let mut feed = entities::<Cart>(setup)?.feed(Start::Oldest).await?;
    let mut begun = BTreeMap::new();
    let mut ended = BTreeMap::new();

    loop {
        let next = feed.next().await?;
        sometimes!(matches!(next.event, Change::Bought(_)), "an item is bought");
        sometimes!(matches!(next.event, Change::SoldOut(_)), "an item is sold out");
        sometimes!(matches!(next.event, Change::Declined(_)), "a payment is declined");

        let checkout = |counts: &mut BTreeMap<Order, u32>, item: &String| {
            let number = counts.entry(Order { customer: next.key.clone(), item: item.clone() }).or_default();
            *number += 1;
            format!("checkout {number} of {item} by {}", next.key)
        };
        match &next.event {
            Change::Ordered(items) => items.iter().for_each(|item| setup.begun(checkout(&mut begun, item))),
            Change::Bought(item) | Change::SoldOut(item) | Change::Declined(item) => {
                setup.finished(checkout(&mut ended, item));
            }
            Change::Items(_) => {}
        }
    }
}

/// Takes effect once, however often it runs.
async fn supply(setup: &Setup) -> Result<()> {
    for (customer, coins) in supplies("customer", CUSTOMERS) {
        entities::<Wallet>(setup)?.call_once(&customer, "opening", (coins, "deposit".into())).await?;
    }
    for (item, pieces) in supplies("item", ITEMS) {
        entities::<Stock>(setup)?.call_once(&item, "opening", (pieces, "deposit".into())).await?;
    }
    Ok(())
}

/// The first ones run out at once, and the last ones outlast a run.
fn supplies(name: &str, count: u64) -> Vec<(String, i64)> {
    (0..count as i64).map(|number| (format!("{name} {number}"), number.pow(3))).collect()
}

/// What all carts have bought, sorted.
async fn orders(setup: &Setup) -> Result<Vec<Order>> {
    let carts = entities::<Cart>(setup)?;
    let mut orders = Vec::new();
    let mut next = Some(String::new());
    while let Some(after) = next {
        let page = carts.scan(&after, 100).await?;
        for (customer, cart) in page.entities {
            orders.extend(cart?.bought.into_iter().map(|item| Order { customer: customer.clone(), item }));
        }
        next = page.next;
    }

    orders.sort();
    Ok(orders)
}

async fn balance<E: Entity<Call = (i64, String), Reply = Option<u64>>>(setup: &Setup, key: &str) -> Result<i64> {
    let balance = entities::<E>(setup)?.call(key, (0, "audit".into())).await?;
    Ok(balance.context("the account refuses to add zero")?.try_into()?)
}

fn entities<E: Entity>(setup: &Setup) -> Result<Entities<E>> {
    Ok(Entities::new(setup.cluster_node().context("the node has ended")?.runtime()))
}
