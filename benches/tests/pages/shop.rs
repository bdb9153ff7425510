//! The tables of the comparison of the shops, from `results/shop.json`.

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
            "shop-near" => Some(self.table(0, &MEASURES)),
            "shop-far" => Some(self.table(1, &MEASURES)),
            "shop-headline" => Some(self.table(1, &MEASURES[..4])),
            _ => None,
        }
    }

    fn table(&self, delay_ms: u64, measures: &[Measure]) -> String {
        let row = |measure: &Measure| {
            let ours = self.figures("template", delay_ms, measure);
            let [plain, batched] = ["by-hand", "in-batches"].map(|shop| {
                let theirs = self.figures(shop, delay_ms, measure);
                format!("{}<br>{}", measure.mean(&theirs), ratio(&ours, &theirs))
            });
            format!("| {} | {} | {plain} | {batched} |\n", measure.title, measure.mean(&ours))
        };
        let rows: String = measures.iter().map(row).collect();
        format!("|  | Regatta | by hand | by hand, in batches |\n|---|---:|---:|---:|\n{rows}")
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
