//! The course of a run, and the figures of each slice of its time.

use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::thread;
use std::time::Instant;

use anyhow::{Result, ensure};
use clap::{Args, value_parser};
use serde::Serialize;
use serde_json::{Value, json};

use super::buyers::Buyers;
use super::{DATABASE, books, faults, fill};
use crate::Shop;
use crate::nodes::Nodes;
use crate::open::{ORDER_WITHIN_S, Times};
use crate::postgres::{Postgres, url};
use crate::processor::{resident_bytes, time_us};

#[derive(Args)]
pub struct Options {
    /// The wallets that the store has at the start. Their customers order in turn.
    #[arg(long, default_value_t = 1_000_000)]
    pub entities: u64,
    /// The orders that are begun in a second.
    #[arg(long, default_value_t = 200, value_parser = value_parser!(u64).range(1..))]
    pub rate: u64,
    /// How long the load lasts.
    #[arg(long, default_value_t = 3_600, value_parser = value_parser!(u64).range(1..))]
    pub seconds: u64,
    /// The time that each line of figures covers.
    #[arg(long, value_name = "SECONDS", default_value_t = 300, value_parser = value_parser!(u64).range(1..))]
    pub slice: u64,
    /// Kill a node with SIGKILL at this interval, and start it again. The nodes take turns.
    #[arg(long, value_name = "SECONDS", value_parser = value_parser!(u64).range(1..))]
    pub kill_every: Option<u64>,
    /// Start with this older build. The template replaces it node by node after a third of the time, and is rolled back
    /// after two thirds.
    #[arg(long, value_name = "PROGRAM")]
    pub previous: Option<PathBuf>,
}

#[derive(Serialize)]
struct Slice {
    /// The seconds of load up to the end of this slice.
    until_s: u64,
    orders: Times,
    /// How often a request was sent again.
    repeats: u64,
    /// The processor time of the nodes and PostgreSQL for each order. It is unknown if a node was replaced.
    processor_us: Option<f64>,
    /// The resident memory of each node at the end of the slice.
    resident_bytes: Vec<u64>,
    /// The size of the table `regatta_messages` with its indexes.
    messages_bytes: u64,
    /// The same for `regatta_effects`.
    effects_bytes: u64,
}

pub fn run(template: &Path, options: &Options, postgres: &Postgres) -> Result<Value> {
    // Two orders of one customer would share a cart. The factor leaves room for random arrivals.
    let entities_min = 2 * options.rate * ORDER_WITHIN_S;
    ensure!(options.entities >= entities_min, "this rate needs `--entities {entities_min}` or more");

    postgres.ask("postgres", &format!("CREATE DATABASE {DATABASE}"))?;
    let first = options.previous.as_deref().unwrap_or(template);
    let nodes = Nodes::start(first, Shop::Template, &url(postgres.address, DATABASE))?;
    let buyers = Buyers::new(&nodes, options.entities);
    fill::run(postgres, &buyers)?;

    let begun = Instant::now();
    let (slices, faults) = thread::scope(|scope| {
        let (loading, load_has_ended) = mpsc::channel();
        let faults = scope.spawn(|| faults::run(template, options, &nodes, begun, load_has_ended));
        let slices = measure(options, postgres, &nodes, &buyers);
        drop(loading);
        (slices, faults.join().expect("it does not panic"))
    });
    // A node that has not come back explains lost orders, so that error goes first.
    let faults = faults?;
    nodes.ensure_running()?;
    let slices = slices?;

    books::check(postgres, &nodes, &buyers)?;
    println!("The books balance after {} orders.", buyers.orders());
    ensure!(
        options.previous.is_none() || faults::has_rolled_back(&faults),
        "the load has ended before the rollback; raise `--seconds`"
    );

    let autovacuums = "SELECT json_object_agg(relname, autovacuum_count) FROM pg_stat_user_tables";
    let autovacuums: Value = serde_json::from_str(&postgres.ask(DATABASE, autovacuums)?)?;
    Ok(json!({
        "schema": "regatta.shop-endurance/1",
        "entities": options.entities,
        "offered_rate": options.rate,
        "seconds": options.seconds,
        "orders": buyers.orders(),
        "faults": faults,
        "autovacuums": autovacuums,
        "slices": slices,
    }))
}

fn measure(options: &Options, postgres: &Postgres, nodes: &Nodes, buyers: &Buyers) -> Result<Vec<Slice>> {
    let size = |table: &str| -> Result<u64> {
        Ok(postgres.ask(DATABASE, &format!("SELECT pg_total_relation_size('{table}')"))?.parse()?)
    };

    let mut slices = Vec::new();
    let mut until_s = 0;
    while until_s < options.seconds {
        let seconds = options.slice.min(options.seconds - until_s);
        until_s += seconds;
        let repeats_before = buyers.repeats();
        let orders_before = buyers.orders();
        let pids = nodes.pids();
        let used_us = || pids.iter().copied().map(time_us).sum::<f64>() + time_us(postgres.pid());
        let used_before_us = used_us();

        let orders = buyers.buy(options.rate, seconds)?;
        let processor_us = (used_us() - used_before_us) / (buyers.orders() - orders_before) as f64;

        let slice = Slice {
            until_s,
            orders,
            repeats: buyers.repeats() - repeats_before,
            processor_us: (nodes.pids() == pids).then_some(processor_us),
            resident_bytes: nodes.pids().into_iter().map(resident_bytes).collect(),
            messages_bytes: size("regatta_messages")?,
            effects_bytes: size("regatta_effects")?,
        };
        slice.print();
        slices.push(slice);
    }
    Ok(slices)
}

impl Slice {
    fn print(&self) {
        let mib = |bytes: u64| format!("{:.1}", bytes as f64 / f64::from(1 << 20));
        let resident: Vec<_> = self.resident_bytes.iter().copied().map(mib).collect();
        println!(
            "{:>5} s: {:.0} orders/s, p50 {:.1} ms, p99 {:.1} ms (send delay {:.1}), processor {} ms, {} repeats, nodes {} MiB, messages {} MiB, effects {} MiB",
            self.until_s,
            self.orders.rate,
            self.orders.p50_us / 1e3,
            self.orders.p99_us / 1e3,
            self.orders.send_delay_p99_us / 1e3,
            self.processor_us.map_or("?".to_owned(), |time_us| format!("{:.2}", time_us / 1e3)),
            self.repeats,
            resident.join(" + "),
            mib(self.messages_bytes),
            mib(self.effects_bytes),
        );
    }
}
