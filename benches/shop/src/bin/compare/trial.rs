//! One trial: a shop on a new database, under each load in turn.

use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use serde::Serialize;

use crate::customers::{CUSTOMERS, ITEMS, load};
use crate::nodes::Nodes;
use crate::postgres::{Postgres, url};
use crate::processor::time_us;
use crate::{Options, Shop, delay};

const DATABASE: &str = "trial";
/// The requests of a load on the idle shop.
const IDLE_REQUESTS: u64 = 100;
/// A list that lags for longer has no steady backlog.
const LISTED_WITHIN: Duration = Duration::from_secs(30);

#[derive(Serialize)]
pub struct Figures {
    /// The median time to add an item, one request at a time.
    add_us: f64,
    /// The median time from a checkout to its receipt, one order at a time.
    receipt_us: f64,
    uniform: Orders,
    hot: Orders,
}

/// Of a shop that is saturated.
#[derive(Serialize)]
struct Orders {
    /// Completed orders a second.
    rate: f64,
    /// The processor time of one order in the nodes.
    nodes_us: f64,
    /// The same in PostgreSQL.
    postgres_us: f64,
    /// How long after the last receipt the list of orders was complete.
    list_lag_s: f64,
}

pub fn run(options: &Options, postgres: &Postgres, shop: Shop, delay_ms: u64) -> Result<Figures> {
    postgres.ask("postgres", &format!("DROP DATABASE IF EXISTS {DATABASE} WITH (FORCE)"))?;
    postgres.ask("postgres", &format!("CREATE DATABASE {DATABASE}"))?;
    let address = match delay_ms {
        0 => postgres.address,
        _ => delay::start(postgres.address, Duration::from_millis(delay_ms))?,
    };
    let program = match shop {
        Shop::Template => &options.template,
        Shop::ByHand | Shop::InBatches => &options.by_hand,
    };
    let nodes = Nodes::start(program, shop, &url(address, DATABASE))?;
    load(&nodes, "supply", "supply", &format!("in_flight = 64, messages = {}", CUSTOMERS + ITEMS))?;

    let uniform = orders(options, postgres, &nodes, "uniform", ITEMS)?;
    let hot = orders(options, postgres, &nodes, "hot", 1)?;

    // Last, so that each statement is prepared and each connection is open.
    let idle = format!("messages = {IDLE_REQUESTS}, keys.count = {ITEMS}");
    let add_us = load(&nodes, "add", "add", &idle)?.p50_us;
    let receipt_us = load(&nodes, "checkout", "checkout", &idle)?.p50_us;
    Ok(Figures { add_us, receipt_us, uniform, hot })
}

/// An order is complete when its receipt is sent and the list has it as paid. So the time of a list that lags counts too.
fn orders(options: &Options, postgres: &Postgres, nodes: &Nodes, id: &str, items: u64) -> Result<Orders> {
    let Options { in_flight, seconds, .. } = options;
    let used = || [nodes.pids().map(time_us).sum(), time_us(postgres.pid())];
    let (before, receipts_before) = (used(), nodes.receipts.count());

    let keys =
        format!("in_flight = {in_flight}, warmup = '2s', duration = '{seconds}s', keys.count = {items}");
    let figures = load(nodes, id, "order", &keys)?;
    let list_lag_s = wait_for_list(postgres, nodes.receipts.count())?.as_secs_f64();

    let after = used();
    let orders = (nodes.receipts.count() - receipts_before) as f64;
    let [nodes_us, postgres_us] = [0, 1].map(|index| (after[index] - before[index]) / orders);
    // The lag has built up over the warm-up too, so it counts for all orders.
    let rate = 1.0 / (1.0 / figures.rate + list_lag_s / orders);
    Ok(Orders { rate, nodes_us, postgres_us, list_lag_s })
}

/// The time until the first look that finds the list complete.
fn wait_for_list(postgres: &Postgres, receipts: u64) -> Result<Duration> {
    // The template's projection has a new table each time that it is built.
    let newest = "SELECT relname FROM pg_class WHERE relkind = 'r' AND relname LIKE '%orders%' ORDER BY oid DESC LIMIT 1";
    let list = postgres.ask(DATABASE, newest)?;
    let count = format!("SELECT count(*) FROM {list} WHERE details->>'status' = 'paid'");
    let begun = Instant::now();
    loop {
        let lag = begun.elapsed();
        let paid: u64 = postgres.ask(DATABASE, &count)?.parse()?;
        ensure!(
            paid <= receipts && lag < LISTED_WITHIN,
            "{paid} orders are listed as paid, for {receipts} receipts"
        );
        if paid == receipts {
            return Ok(lag);
        }
        sleep(Duration::from_millis(100));
    }
}
