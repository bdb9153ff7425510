//! What must hold across entities. After a run, the harness repeats each audit until it holds.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use regatta::cluster::NotReady;
use regatta::sometimes;
use regatta_entities::Start;
use regatta_entities::typed::{Client, Durable};
use regatta_harness::behaviour::{Inbox, Setup};

use shop::order::{Details, Order, Status};
use shop::order_list::{self, OrderList};
use shop::stock::{CountPieces, Restock, Stock};
use shop::wallet::{CountCoins, Deposit, Wallet};

use crate::customer::{CUSTOMERS, ITEMS, customer, item};
use crate::node::{self, MailProvider};

/// Each coin is in its wallet or has paid for an order, and each piece is in stock or was sold.
pub async fn conserved(setup: &Setup) -> Result<()> {
    let client = client(setup)?;
    // A fault may have kept the observers from supplying all.
    supply(&client).await?;
    let mut paid = all_orders(&client).await?;
    paid.retain(|_, order| order.status == Status::Paid);

    for number in 0..CUSTOMERS {
        let name = customer(number.into());
        let own = paid.values().filter(|order| order.customer == name);
        let spent: u64 = own.map(|order| order.coins).sum();
        let left = client.call(Wallet::at(&name), CountCoins).await?;
        let had = supplied(number).get();
        ensure!(
            left + spent == u64::from(had),
            "{name} had {had} coins, has spent {spent}, and has {left}"
        );
    }

    for number in 0..ITEMS {
        let item = item(number.into());
        let name = item.as_str();
        let all_sold = paid.values().flat_map(|order| &order.items);
        let sold = all_sold.filter(|sold| **sold == item).count() as u64;
        let left = client.call(Stock::at(name), CountPieces).await?;
        let had = supplied(number).get();
        ensure!(
            left + sold == u64::from(had),
            "{name} had {had} pieces, {sold} were sold, and {left} are left"
        );
    }
    Ok(())
}

/// Each order has its row in the list, and each paid one has one receipt. This needs `sim`.
pub async fn recorded(setup: &Setup) -> Result<()> {
    let client = client(setup)?;
    let mut orders = all_orders(&client).await?;

    let tables = client
        .kind::<Order>()
        .tables::<OrderList>(node::store(setup));
    let rows = order_list::latest(&tables, u32::MAX).await?;
    let rows: BTreeMap<_, _> = rows
        .into_iter()
        .map(|row| (row.id, row.details.0))
        .collect();
    for id in orders.keys().chain(rows.keys()) {
        let row = rows.get(id);
        let order = orders.get(id);
        ensure!(row == order, "the list has {row:?} for {order:?}");
    }

    let provider = setup.shared::<MailProvider>();
    let mut receipts: Vec<String> = provider.state().values().cloned().collect();
    receipts.sort();
    orders.retain(|_, order| order.status == Status::Paid);
    ensure!(
        receipts.iter().eq(orders.keys()),
        "there are {} receipts for {} paid orders",
        receipts.len(),
        orders.len()
    );
    Ok(())
}

/// Fills the stock and the wallets. Then tells the check `finished` when each order begins and ends.
pub async fn observer(_: Inbox, setup: Setup) {
    let Some(node) = setup.cluster_node() else {
        return;
    };
    let client = Client::new(node.runtime());
    let observe = async {
        loop {
            if let Err(error) = supply_and_follow(&client, &setup).await {
                tracing::info!(%error, "the observer starts again");
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };

    // A node that leaves would wait for the open feed.
    tokio::select! {
        biased;
        () = node.settled(|node| node.readiness().reasons().contains(&NotReady::Leaving)) => {}
        () = observe => {}
    }
}

async fn supply_and_follow(client: &Client, setup: &Setup) -> Result<()> {
    supply(client).await?;
    let mut feed = client.kind::<Order>().feed(Start::Oldest).await?;
    loop {
        let next = feed.next().await?;
        let status = next.event.status;
        // `regatta explore` reports a case that no run has reached.
        sometimes!(status == Status::Paid, "an order is paid");
        sometimes!(status == Status::SoldOut, "an item is sold out");
        sometimes!(status == Status::Declined, "a payment is declined");

        let order = format!("order {}", next.key);
        match status {
            Status::Reserving => setup.begun(order),
            Status::Paying => {}
            Status::Paid | Status::SoldOut | Status::Declined | Status::Cancelled => {
                setup.finished(order)
            }
        }
    }
}

/// Takes effect once within 24 hours, which outlasts a run. Later, `call_once` may forget the id.
async fn supply(client: &Client) -> Result<()> {
    for number in 0..CUSTOMERS {
        let name = customer(number.into());
        let coins = supplied(number);
        client
            .call_once(Wallet::at(&name), "opening", Deposit { coins })
            .await?;
    }
    for number in 0..ITEMS {
        let item = item(number.into());
        let pieces = supplied(number);
        client
            .call_once(Stock::at(item.as_str()), "opening", Restock { pieces })
            .await?;
    }
    Ok(())
}

/// 1 + n³: the first wallets and items run out at once, and the last ones outlast a run.
fn supplied(number: u32) -> NonZeroU32 {
    NonZeroU32::MIN.saturating_add(number.pow(3))
}

pub async fn all_orders(client: &Client) -> Result<BTreeMap<String, Details>> {
    let mut orders = BTreeMap::new();
    let mut next = Some(String::new());
    while let Some(after) = next {
        let page = client.kind::<Order>().scan(&after, 1_000).await?;
        for (id, order) in page.entities {
            orders.insert(id, order?.details.context("a stored order is placed")?);
        }
        next = page.next;
    }
    Ok(orders)
}

pub fn client(setup: &Setup) -> Result<Client> {
    let node = setup.cluster_node().context("the node has ended")?;
    Ok(Client::new(node.runtime()))
}
