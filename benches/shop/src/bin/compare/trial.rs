//! One trial: a shop on a new database, under each load in turn.

use std::net::SocketAddr;
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde::Serialize;

use crate::customers::{CUSTOMERS, ITEMS, load, order_openly};
use crate::delay::Proxy;
use crate::nodes::Nodes;
use crate::open::Schedule;
use crate::pooler::Pooler;
use crate::postgres::{Postgres, url};
use crate::processor::{connections, time_us};
use crate::{Options, Shop};

const DATABASE: &str = "trial";
/// The requests of a load on the idle shop.
const IDLE_REQUESTS: u64 = 100;
/// A list that lags for longer has no steady backlog.
const LISTED_WITHIN: Duration = Duration::from_secs(30);
/// The light load is this share of saturation, at which requests seldom wait for each other.
const LIGHT_SHARE: f64 = 0.2;
/// The shop is warm already, so only the connections of the load have to open.
const LIGHT_WARMUP_S: u64 = 1;
/// Longer than the 10 s after which the store closes a connection that is unused.
const QUIET_FOR: Duration = Duration::from_secs(12);
/// The longest period of the store's polls, so that each poll is counted.
const COUNT_FOR: Duration = Duration::from_secs(10);

/// What differs between trials.
pub struct Plan {
    pub shop: Shop,
    pub delay_ms: u64,
    /// The orders a second of the light load.
    pub light_rate: u64,
    /// Whether to count what the idle nodes do. That needs a delay, because the proxy counts.
    pub counts_idle: bool,
}

#[derive(Serialize)]
pub struct Figures {
    /// The median time to add an item, one request at a time.
    add_us: f64,
    /// The median time from a checkout to its receipt, one order at a time.
    receipt_us: f64,
    uniform: Orders,
    hot: Orders,
    light: Light,
    #[serde(skip_serializing_if = "Option::is_none")]
    idle: Option<Idle>,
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
    /// The connections of each node to PostgreSQL at the end of the load.
    connections: Vec<usize>,
}

/// Of an open load with uniform keys, far below saturation.
#[derive(Serialize)]
struct Light {
    /// Orders that are begun in a second.
    offered_rate: u64,
    /// The median time from when an order is due until its receipt.
    p50_us: f64,
    /// The 99th percentile of that time.
    p99_us: f64,
    /// The 99th percentile of how late the load has begun an order, which is a part of that time.
    send_delay_p99_us: f64,
    /// The processor time of one order in the nodes, with their polls.
    nodes_us: f64,
    /// The same in PostgreSQL.
    postgres_us: f64,
}

/// Of a shop that has had no request for a while.
#[derive(Serialize)]
struct Idle {
    /// The round trips to PostgreSQL in a second, of all nodes together.
    statements_per_s: f64,
    /// The connections of each node to PostgreSQL.
    connections: Vec<usize>,
}

pub fn run(options: &Options, postgres: &Postgres, plan: &Plan) -> Result<Figures> {
    let trial = Trial::start(options, postgres, plan.shop, plan.delay_ms)?;
    let uniform = trial.saturate("uniform", ITEMS)?;
    let hot = trial.saturate("hot", 1)?;
    let light = trial.load_lightly(plan.light_rate)?;

    // After the other loads, so that each statement is prepared and each connection is open.
    let singly = format!("messages = {IDLE_REQUESTS}, keys.count = {ITEMS}");
    let median_us = |request: &str| {
        load(&trial.nodes, request, request, &singly)?.p50_us.context("the load has no response times")
    };
    let add_us = median_us("add")?;
    let receipt_us = median_us("checkout")?;

    let idle = plan.counts_idle.then(|| trial.count_idle()).transpose()?;
    Ok(Figures { add_us, receipt_us, uniform, hot, light, idle })
}

/// Saturates the plain shop by hand, and returns the rate of the light load for all shops at this delay.
pub fn calibrate(options: &Options, postgres: &Postgres, delay_ms: u64) -> Result<u64> {
    let saturated = Trial::start(options, postgres, Shop::ByHand, delay_ms)?.saturate("uniform", ITEMS)?;
    Ok((saturated.rate * LIGHT_SHARE).ceil() as u64)
}

/// A shop that runs, with full wallets and a full stock.
struct Trial<'a> {
    options: &'a Options,
    postgres: &'a Postgres,
    /// Only with a delay.
    proxy: Option<Proxy>,
    /// Where the nodes reach PostgreSQL.
    address: SocketAddr,
    nodes: Nodes,
    _pooler: Option<Pooler>,
}

/// What a shop has done and used.
struct Usage {
    orders: f64,
    nodes_us: f64,
    postgres_us: f64,
}

impl<'a> Trial<'a> {
    fn start(options: &'a Options, postgres: &'a Postgres, shop: Shop, delay_ms: u64) -> Result<Self> {
        postgres.ask("postgres", &format!("DROP DATABASE IF EXISTS {DATABASE} WITH (FORCE)"))?;
        postgres.ask("postgres", &format!("CREATE DATABASE {DATABASE}"))?;
        let pooler =
            matches!(shop, Shop::Pooled).then(|| Pooler::start(&options.pgbouncer, postgres)).transpose()?;
        let server = pooler.as_ref().map_or(postgres.address, |pooler| pooler.address);
        let proxy = match delay_ms {
            0 => None,
            _ => Some(Proxy::start(server, Duration::from_millis(delay_ms))?),
        };
        let address = proxy.as_ref().map_or(server, |proxy| proxy.address);

        let program = match shop {
            Shop::Template | Shop::Pooled => &options.template,
            Shop::Previous => options.previous.as_ref().context("name a program with `--previous`")?,
            Shop::ByHand | Shop::InBatches => {
                options.by_hand.as_ref().context("name a program with `--by-hand`")?
            }
        };
        let nodes = Nodes::start(program, shop, &url(address, DATABASE))?;
        let keys = format!("in_flight = 64, messages = {}", CUSTOMERS + ITEMS);
        load(&nodes, "supply", "supply", &keys)?;
        Ok(Self { options, postgres, proxy, address, nodes, _pooler: pooler })
    }

    /// An order is complete when its receipt is sent and the list has it as paid. So the time of a list that lags counts too.
    fn saturate(&self, id: &str, items: u64) -> Result<Orders> {
        let Options { in_flight, seconds, .. } = self.options;
        let keys =
            format!("in_flight = {in_flight}, warmup = '2s', duration = '{seconds}s', keys.count = {items}");
        let before = self.usage();
        let figures = load(&self.nodes, id, "order", &keys)?;
        let list_lag_s = wait_for_list(self.postgres, self.nodes.receipts.count())?.as_secs_f64();
        let used = self.usage().since(&before);

        Ok(Orders {
            // The lag has built up over the warm-up too, so it counts for all orders.
            rate: 1.0 / (1.0 / figures.rate + list_lag_s / used.orders),
            nodes_us: used.nodes_us / used.orders,
            postgres_us: used.postgres_us / used.orders,
            list_lag_s,
            connections: self.connections()?,
        })
    }

    fn load_lightly(&self, rate: u64) -> Result<Light> {
        let schedule = Schedule { rate, warmup_s: LIGHT_WARMUP_S, seconds: self.options.seconds };
        let before = self.usage();
        let figures = order_openly(&self.nodes, "light", &schedule)?;
        // The list hardly lags at this rate, while a look at it would add to the time of these few orders.
        let used = self.usage().since(&before);
        wait_for_list(self.postgres, self.nodes.receipts.count())?;

        Ok(Light {
            offered_rate: rate,
            p50_us: figures.p50_us,
            p99_us: figures.p99_us,
            send_delay_p99_us: figures.send_delay_p99_us,
            nodes_us: used.nodes_us / used.orders,
            postgres_us: used.postgres_us / used.orders,
        })
    }

    fn count_idle(&self) -> Result<Idle> {
        let proxy = self.proxy.as_ref().context("only a trial with a delay counts statements")?;
        sleep(QUIET_FOR);

        let before = proxy.round_trips();
        sleep(COUNT_FOR);
        let statements_per_s = (proxy.round_trips() - before) as f64 / COUNT_FOR.as_secs_f64();
        Ok(Idle { statements_per_s, connections: self.connections()? })
    }

    fn usage(&self) -> Usage {
        Usage {
            orders: self.nodes.receipts.count() as f64,
            nodes_us: self.nodes.pids().into_iter().map(time_us).sum(),
            postgres_us: time_us(self.postgres.pid()),
        }
    }

    fn connections(&self) -> Result<Vec<usize>> {
        self.nodes.pids().into_iter().map(|pid| Ok(connections(pid, self.address.port())?)).collect()
    }
}

impl Usage {
    fn since(&self, before: &Self) -> Self {
        Self {
            orders: self.orders - before.orders,
            nodes_us: self.nodes_us - before.nodes_us,
            postgres_us: self.postgres_us - before.postgres_us,
        }
    }
}

/// The time until the first look that finds the list complete.
fn wait_for_list(postgres: &Postgres, receipts: u64) -> Result<Duration> {
    let list = postgres.list_of_orders(DATABASE)?;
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
