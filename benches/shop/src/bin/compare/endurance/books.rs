//! The check that each order has taken effect exactly once.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use super::DATABASE;
use super::buyers::{Buyers, customer};
use super::fill::ORIGINAL;
use crate::customers::{ITEMS, PLENTY};
use crate::nodes::Nodes;
use crate::postgres::Postgres;

/// The rows of entities. The empty key is that of a shard's own record.
const ENTITIES: &str = "regatta_entities WHERE key <> ''";
/// The coins that the template takes for an item.
const PRICE: u64 = 3;
/// Enough for a takeover, and for a list that is built anew after a rollback.
const SETTLED_WITHIN: Duration = Duration::from_secs(120);
/// A look reads the whole list, which should not slow the nodes that complete it.
const LOOK_EVERY: Duration = Duration::from_secs(1);

pub fn check(postgres: &Postgres, nodes: &Nodes, buyers: &Buyers) -> Result<()> {
    let orders = buyers.orders();
    let customers = buyers.customers;
    let count = |rows: &str| -> Result<u64> {
        Ok(postgres.ask(DATABASE, &format!("SELECT count(*) FROM {rows}"))?.parse()?)
    };

    // While a message or an effect waits, the books can still change.
    let begun = Instant::now();
    let list = loop {
        let list = postgres.list_of_orders(DATABASE)?;
        let waiting = count("regatta_messages")? + count("regatta_effects")?;
        let paid = count(&format!("{list} WHERE details->>'status' = 'paid'"))?;
        if waiting == 0 && paid == orders {
            break list;
        }
        ensure!(
            begun.elapsed() < SETTLED_WITHIN,
            "{paid} of {orders} orders are listed as paid, and {waiting} messages and effects wait"
        );
        sleep(LOOK_EVERY);
    };

    let found = [
        ("receipts", nodes.receipts.count()),
        ("listed orders", count(&list)?),
        ("stored orders", count(&format!("{ENTITIES} AND kind = 'order'"))?),
        ("pieces taken", ITEMS * u64::from(PLENTY) - pieces_left(buyers)?),
    ];
    for (what, number) in found {
        ensure!(number == orders, "{number} {what}, for {orders} orders");
    }

    let paying = orders.min(customers);
    let changed = count(&format!("{ENTITIES} AND kind = 'wallet' AND record <> ({ORIGINAL})"))?;
    ensure!(changed == paying, "{changed} wallets have changed, but {paying} customers have ordered");
    buyers.for_each("coins", paying, move |client, number| async move {
        let own_orders = (orders - number).div_ceil(customers);
        let expected = u64::from(PLENTY) - PRICE * own_orders;
        let customer = customer(number);
        let coins = client.count(&format!("/wallets/{customer}")).await?;
        ensure!(coins == expected, "{customer} has {coins} coins, and not {expected}");
        Ok(())
    })
}

fn pieces_left(buyers: &Buyers) -> Result<u64> {
    let left = Arc::new(AtomicU64::new(0));
    let sum = left.clone();
    buyers.for_each("pieces", ITEMS, move |client, item| {
        let sum = sum.clone();
        async move {
            sum.fetch_add(client.count(&format!("/stock/item-{item}")).await?, Relaxed);
            Ok(())
        }
    })?;
    Ok(left.load(Relaxed))
}
