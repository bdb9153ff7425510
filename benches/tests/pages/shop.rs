//! The tables of the comparison of the shops, from `results/shop.json`.

use std::collections::BTreeMap;

use regatta_benches::{Ratio, geometric_mean};
use serde::Deserialize;
use serde_json::Value;

use crate::run::short;

#[derive(Deserialize)]
pub(crate) struct Shops {
    machine: String,
    postgres: String,
    pub(crate) rounds: usize,
    seconds: u64,
    in_flight: u64,
    /// The orders a second of the light load, by delay.
    light_rates: BTreeMap<u64, u64>,
    trials: Vec<Trial>,
}

#[derive(Deserialize)]
struct Trial {
    shop: String,
    delay_ms: u64,
    figures: Value,
}

/// A row of a table. Its figure is the sum of those at the pointers.
struct Measure {
    title: &'static str,
    pointers: &'static [&'static str],
    is_rate: bool,
}

/// The other shops: their names in the stored run, and on the pages.
const BY_HAND: [(&str, &str); 2] = [("by-hand", "by hand"), ("in-batches", "by hand, in batches")];

const MEASURES: [Measure; 6] = [
    Measure { title: "completed orders, uniform keys", pointers: &["/uniform/rate"], is_rate: true },
    Measure { title: "completed orders, one hot item", pointers: &["/hot/rate"], is_rate: true },
    Measure { title: "adding an item, idle p50", pointers: &["/add_us"], is_rate: false },
    Measure { title: "from a checkout to its receipt, idle p50", pointers: &["/receipt_us"], is_rate: false },
    Measure {
        title: "processor time of an order, uniform keys",
        pointers: &["/uniform/nodes_us", "/uniform/postgres_us"],
        is_rate: false,
    },
    Measure { title: "the part of that in PostgreSQL", pointers: &["/uniform/postgres_us"], is_rate: false },
];

const LIGHT_MEASURES: [Measure; 3] = [
    Measure { title: "a whole order, light load, p99", pointers: &["/light/p99_us"], is_rate: false },
    Measure {
        title: "processor time of an order, light load",
        pointers: &["/light/nodes_us", "/light/postgres_us"],
        is_rate: false,
    },
    Measure { title: "the part of that in PostgreSQL", pointers: &["/light/postgres_us"], is_rate: false },
];

/// A row of counts. Counts repeat, so the row shows the highest count of any trial and node, and no interval.
struct Count {
    title: &'static str,
    pointer: &'static str,
}

const COUNTS: [Count; 3] = [
    Count { title: "statements a second of three idle nodes", pointer: "/idle/statements_per_s" },
    Count { title: "connections of a node, idle", pointer: "/idle/connections" },
    Count { title: "connections of a node, saturated", pointer: "/uniform/connections" },
];

impl Shops {
    pub(crate) fn stored() -> Self {
        serde_json::from_str(&crate::read("results/shop.json")).expect("scripts/compare-shop has written it")
    }

    /// The generated part of a page with this name, if it is about the shops.
    pub(crate) fn named(&self, name: &str) -> Option<String> {
        let Self { machine, postgres, rounds, seconds, in_flight, .. } = self;
        match name {
            "shop-method" => Some(format!(
                "{rounds} rounds, each rate over {seconds} s with {in_flight} orders under way, on {machine}, with PostgreSQL {postgres}.\n"
            )),
            "shop-near" => Some(self.full_table(0)),
            "shop-far" => Some(self.full_table(1)),
            _ => None,
        }
    }

    /// The shop's rows of the README, each beside the better of the shops by hand.
    pub(crate) fn headline(&self) -> String {
        let row = |measure: &Measure| {
            let ours = self.figures("template", 1, measure);
            let others = BY_HAND.map(|(shop, name)| (self.figures(shop, 1, measure), name));
            let merit = |figures: &[f64]| {
                let mean = geometric_mean(figures).expect("there are rounds");
                if measure.is_rate { mean } else { -mean }
            };
            let best = others.iter().max_by(|one, other| merit(&one.0).total_cmp(&merit(&other.0)));
            let (theirs, name) = best.expect("there are shops by hand");
            format!(
                "| shop: {} | {} | {} | {name} |\n",
                measure.title,
                measure.mean(&ours),
                measure.mean(theirs)
            )
        };
        [&MEASURES[0], &MEASURES[2]].map(row).concat()
    }

    /// With the light load, and with the counts if the run has them at this delay.
    fn full_table(&self, delay_ms: u64) -> String {
        let table = self.table(delay_ms, &MEASURES);
        let rate = self.light_rates[&delay_ms];
        let light = self.rows(delay_ms, &LIGHT_MEASURES);
        let counts: String = COUNTS.iter().filter_map(|count| self.count_row(delay_ms, count)).collect();
        format!("{table}{light}{counts}\nThe light load is {rate} orders a second for each shop.\n")
    }

    fn table(&self, delay_ms: u64, measures: &[Measure]) -> String {
        let rows = self.rows(delay_ms, measures);
        format!("|  | Regatta | by hand | by hand, in batches |\n|---|---:|---:|---:|\n{rows}")
    }

    fn rows(&self, delay_ms: u64, measures: &[Measure]) -> String {
        let row = |measure: &Measure| {
            let ours = self.figures("template", delay_ms, measure);
            let [plain, batched] = BY_HAND.map(|(shop, _)| {
                let theirs = self.figures(shop, delay_ms, measure);
                format!("{}<br>{}", measure.mean(&theirs), ratio(&ours, &theirs))
            });
            format!("| {} | {} | {plain} | {batched} |\n", measure.title, measure.mean(&ours))
        };
        measures.iter().map(row).collect()
    }

    /// `None` if no trial at this delay has the count.
    fn count_row(&self, delay_ms: u64, count: &Count) -> Option<String> {
        let highest = |shop: &str| {
            let trials = self.trials.iter().filter(|trial| trial.shop == shop && trial.delay_ms == delay_ms);
            let figures = trials.filter_map(|trial| trial.figures.pointer(count.pointer));
            figures.flat_map(numbers).reduce(f64::max)
        };
        let ours = highest("template")?;
        let plain = highest("by-hand")?;
        let batched = highest("in-batches")?;
        Some(format!("| {} | {ours:.0} | {plain:.0} | {batched:.0} |\n", count.title))
    }

    /// One for each round.
    fn figures(&self, shop: &str, delay_ms: u64, measure: &Measure) -> Vec<f64> {
        let trials = self.trials.iter().filter(|trial| trial.shop == shop && trial.delay_ms == delay_ms);
        let figure = |trial: &Trial, pointer: &str| {
            trial.figures.pointer(pointer).and_then(Value::as_f64).expect("a figure")
        };
        trials.map(|trial| measure.pointers.iter().map(|pointer| figure(trial, pointer)).sum()).collect()
    }
}

impl Measure {
    fn mean(&self, figures: &[f64]) -> String {
        let mean = geometric_mean(figures).expect("there are rounds");
        if self.is_rate {
            format!("{:.0}/s", (mean / 10.0).round() * 10.0)
        } else {
            format!("{} ms", short(mean / 1e3))
        }
    }
}

/// A figure is one number, or a list with a number for each node.
fn numbers(figure: &Value) -> Vec<f64> {
    match figure {
        Value::Array(of_nodes) => of_nodes.iter().flat_map(numbers).collect(),
        _ => vec![figure.as_f64().expect("a count")],
    }
}

fn ratio(ours: &[f64], theirs: &[f64]) -> String {
    let known = |figures: &[f64]| figures.iter().copied().map(Some).collect::<Vec<_>>();
    let ratio = Ratio::of(&known(ours), &known(theirs)).expect("there are rounds");
    let [low, high] = ratio.interval.expect("there are several rounds");
    let (mean, interval) = (short(ratio.mean), format!("({} to {})", short(low), short(high)));
    if (low..=high).contains(&1.0) {
        format!("{mean} {interval}, undecided")
    } else {
        format!("**{mean}** {interval}")
    }
}
