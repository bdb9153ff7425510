//! Measures the shops in turns, over HTTP and on one PostgreSQL. `scripts/compare-shop` builds and runs it.

mod customers;
mod delay;
mod endurance;
mod nodes;
mod open;
mod pooler;
mod postgres;
mod processor;
mod trial;

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use clap::{Parser, Subcommand, ValueEnum, value_parser};
use regatta_scenario::document::{Machine, revision};
use serde::Serialize;
use serde_json::{Value, json};

use postgres::Postgres;
use trial::Plan;

#[derive(Parser)]
struct Options {
    /// The program of the template, with the feature `postgres`.
    #[arg(long)]
    template: PathBuf,
    /// The program of the shop by hand.
    #[arg(long)]
    by_hand: Option<PathBuf>,
    /// An earlier build of the template, for the shop `previous`.
    #[arg(long)]
    previous: Option<PathBuf>,
    /// The program of PgBouncer, for the shop `pooled`.
    #[arg(long, default_value = "/usr/sbin/pgbouncer")]
    pgbouncer: PathBuf,
    #[arg(long, default_value_t = 5)]
    rounds: usize,
    /// How long each rate is measured, after a warm-up.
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
    /// The orders a second of the light load. By default, a fifth of what saturates the shop by hand at each delay.
    #[arg(long, value_parser = value_parser!(u64).range(1..))]
    light_rate: Option<u64>,
    /// Do not count the statements and connections of idle nodes, which takes 22 s for each shop.
    ///
    /// They are counted in the first round at the largest delay, unless that is 0.
    #[arg(long)]
    skip_idle: bool,
    /// Store the run in this file.
    #[arg(long, global = true)]
    json: Option<PathBuf>,
    #[command(subcommand)]
    mode: Option<Mode>,
}

#[derive(Subcommand)]
enum Mode {
    /// Run only the template, for a long time and on a large store, and then check its books.
    Endure(endurance::Options),
}

#[derive(Debug, Clone, Copy, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Shop {
    Template,
    ByHand,
    /// The shop by hand, with requests that share a statement.
    InBatches,
    /// An earlier build of the template.
    Previous,
    /// The template behind PgBouncer in transaction mode.
    Pooled,
}

fn main() -> anyhow::Result<()> {
    let options = Options::parse();
    let postgres = Postgres::start()?;

    let mut run = match &options.mode {
        None => compare(&options, &postgres)?,
        Some(Mode::Endure(endure)) => endurance::run(&options.template, endure, &postgres)?,
    };
    run["revision"] = json!(revision());
    run["machine"] = json!(Machine::this().to_string());
    run["postgres"] = json!(postgres.ask("postgres", "SHOW server_version")?);
    if let Some(file) = options.json {
        fs::write(file, format!("{run:#}\n"))?;
    }
    Ok(())
}

fn compare(options: &Options, postgres: &Postgres) -> anyhow::Result<Value> {
    // By delay. All shops get the same rate, so that their figures compare.
    let mut light_rates = BTreeMap::new();
    for &delay_ms in &options.delays {
        let rate = match options.light_rate {
            Some(rate) => rate,
            None => trial::calibrate(options, postgres, delay_ms)?,
        };
        light_rates.insert(delay_ms, rate);
    }
    let idle_delay_ms =
        options.delays.iter().copied().max().filter(|delay_ms| *delay_ms > 0 && !options.skip_idle);

    let mut shops = options.shops.clone();
    let mut trials = Vec::new();
    for round in 1..=options.rounds {
        // No shop is always the first.
        shops.rotate_left(1);
        for &delay_ms in &options.delays {
            for &shop in &shops {
                // Counts repeat, so one round is enough for them.
                let counts_idle = round == 1 && idle_delay_ms == Some(delay_ms);
                let plan = Plan { shop, delay_ms, light_rate: light_rates[&delay_ms], counts_idle };
                let figures = trial::run(options, postgres, &plan)?;
                let trial = json!({ "round": round, "shop": shop, "delay_ms": delay_ms, "figures": figures });
                println!("{trial}");
                trials.push(trial);
            }
        }
    }

    Ok(json!({
        "schema": "regatta.shop/2",
        "rounds": options.rounds,
        "seconds": options.seconds,
        "in_flight": options.in_flight,
        "light_rates": light_rates,
        "trials": trials,
    }))
}
