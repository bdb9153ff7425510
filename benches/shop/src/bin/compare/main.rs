//! Measures the shops in turns, over HTTP and on one PostgreSQL. `scripts/compare-shop` builds and runs it.

mod customers;
mod delay;
mod nodes;
mod postgres;
mod processor;
mod trial;

use std::fs;
use std::path::PathBuf;

use clap::{Parser, ValueEnum};
use regatta_scenario::document::{Machine, revision};
use serde::Serialize;
use serde_json::json;

use postgres::Postgres;

#[derive(Parser)]
struct Options {
    /// The program of the template, with the feature `postgres`.
    #[arg(long)]
    template: PathBuf,
    /// The program of the shop by hand.
    #[arg(long)]
    by_hand: PathBuf,
    #[arg(long, default_value_t = 5)]
    rounds: usize,
    /// How long each rate is measured, after a warm-up of two seconds.
    #[arg(long, default_value_t = 4)]
    seconds: u64,
    /// What is added to the round trip to PostgreSQL, in milliseconds.
    #[arg(long, value_delimiter = ',', default_value = "0,1")]
    delays: Vec<u64>,
    #[arg(long, value_delimiter = ',', default_value = "template,by-hand,in-batches")]
    shops: Vec<Shop>,
    /// The orders that are under way at once.
    #[arg(long, default_value_t = 512)]
    in_flight: u64,
    /// Store the run in this file.
    #[arg(long)]
    json: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Shop {
    Template,
    ByHand,
    /// The shop by hand, with requests that share a statement.
    InBatches,
}

fn main() -> anyhow::Result<()> {
    let mut options = Options::parse();
    let postgres = Postgres::start()?;

    let mut trials = Vec::new();
    for round in 1..=options.rounds {
        // No shop is always the first.
        options.shops.rotate_left(1);
        for delay_ms in &options.delays {
            for shop in &options.shops {
                let figures = trial::run(&options, &postgres, *shop, *delay_ms)?;
                let trial = json!({ "round": round, "shop": shop, "delay_ms": delay_ms, "figures": figures });
                println!("{trial}");
                trials.push(trial);
            }
        }
    }

    let run = json!({
        "schema": "regatta.shop/1",
        "revision": revision(),
        "machine": Machine::this().to_string(),
        "postgres": postgres.ask("postgres", "SHOW server_version")?,
        "rounds": options.rounds,
        "seconds": options.seconds,
        "in_flight": options.in_flight,
        "trials": trials,
    });
    if let Some(file) = options.json {
        fs::write(file, format!("{run:#}\n"))?;
    }
    Ok(())
}
