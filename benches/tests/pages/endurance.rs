//! The table of the shop's endurance run, from `results/shop-endurance.json`.

use serde::Deserialize;

#[derive(Deserialize)]
pub(crate) struct Endurance {
    machine: String,
    entities: u64,
    offered_rate: u64,
    pub(crate) seconds: u64,
    orders: u64,
    slices: Vec<Slice>,
}

#[derive(Deserialize)]
struct Slice {
    until_s: u64,
    orders: Times,
    processor_us: f64,
    resident_bytes: Vec<u64>,
    messages_bytes: u64,
    effects_bytes: u64,
}

#[derive(Deserialize)]
struct Times {
    rate: f64,
    p50_us: f64,
    p99_us: f64,
}

impl Endurance {
    pub(crate) fn stored() -> Self {
        let text = crate::read("results/shop-endurance.json");
        serde_json::from_str(&text).expect("`scripts/compare-shop endure` has written it")
    }

    pub(crate) fn table(&self) -> String {
        let Self { machine, entities, offered_rate, orders, slices, .. } = self;
        let rows: String = slices.iter().map(Slice::row).collect();
        format!(
            "{orders} orders at {offered_rate} a second, on a store that began with {entities} entities, on {machine}.\n\n\
             | Until | Orders | p50 | p99 | Processor time of an order | Memory of the largest node | Tables of messages and effects |\n\
             |---:|---:|---:|---:|---:|---:|---:|\n{rows}"
        )
    }
}

impl Slice {
    fn row(&self) -> String {
        let mib = |bytes: u64| bytes as f64 / f64::from(1 << 20);
        let largest = self.resident_bytes.iter().copied().max().expect("there are nodes");
        format!(
            "| {} min | {:.0}/s | {:.0} ms | {:.0} ms | {:.1} ms | {:.0} MiB | {:.1} MiB |\n",
            self.until_s / 60,
            self.orders.rate,
            self.orders.p50_us / 1e3,
            self.orders.p99_us / 1e3,
            self.processor_us / 1e3,
            mib(largest),
            mib(self.messages_bytes + self.effects_bytes),
        )
    }
}
