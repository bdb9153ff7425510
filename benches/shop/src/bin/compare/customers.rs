//! What customers do, as the functions of loads.

use std::sync::Arc;

use anyhow::{Result, ensure};
use regatta_harness::behaviour::{Behaviours, LoadRequest, Setup};
use regatta_harness::http::{Pool, Request};
use regatta_harness::run::{RunOptions, run};
use regatta_scenario::document::Figures;
use regatta_scenario::{World, load_str};
use serde_json::json;

use crate::nodes::{Nodes, Receipts};
use crate::open::{self, Schedule, Times};

/// Each has one order at a time, so there are several times as many as orders are under way.
pub const CUSTOMERS: u64 = 4_000;
pub const ITEMS: u64 = 1_000;
/// The pieces of each item and the coins of each customer, which no trial uses up.
pub const PLENTY: u32 = 1_000_000_000;

/// Runs one closed load against the nodes. `request` is a function below, and `keys` are further keys of the load.
pub fn load(nodes: &Nodes, id: &str, request: &str, keys: &str) -> Result<Figures> {
    let (fronts, receipts) = (nodes.fronts.clone(), nodes.receipts.clone());
    let connect = move |setup: &Setup| Shop {
        fronts: Pool::new(fronts.clone()),
        receipts: receipts.clone(),
        load: setup.label.as_str().into(),
    };
    let mut behaviours = Behaviours::default();
    behaviours.add_request("supply", connect.clone(), |shop, request| shop.supply(request.into()));
    behaviours.add_request("add", connect.clone(), |shop, request| shop.add(request.into()));
    behaviours.add_request("checkout", connect.clone(), |shop, request| shop.checkout(request.into()));
    behaviours.add_request("order", connect, |shop, request| shop.order(request.into()));
    run_load(behaviours, id, request, keys)
}

/// Runs an open load of orders with uniform keys.
pub fn order_openly(nodes: &Nodes, id: &str, schedule: &Schedule) -> Result<Times> {
    let shop =
        Shop { fronts: Pool::new(nodes.fronts.clone()), receipts: nodes.receipts.clone(), load: id.into() };
    open::run(schedule, |number, key| shop.clone().order(Turn { number, key }))
}

/// Runs one closed load of a function in `behaviours`, and fails if a request is lost.
pub fn run_load(behaviours: Behaviours, id: &str, request: &str, keys: &str) -> Result<Figures> {
    // Each request has a timeout, so the timeout of the scenario only has to outlast the longest load.
    let text = format!(
        r#"about = "One load of the comparison."
        timeout = "1440min"
        node = [{{ name = "customers", cluster = false }}]
        step = [{{ load = "{id}" }}]
        load = [{{ id = "{id}", from = "customers", request = "{request}", model = "closed", {keys} }}]"#
    );
    let mut cells =
        load_str("load.toml", &text, &behaviours.vocabulary()).map_err(|why| anyhow::anyhow!("{why}"))?;
    let mut report =
        run(Arc::new(cells.remove(0)), World::Inproc, &RunOptions { behaviours, ..RunOptions::default() });

    let Some((_, figures)) = report.figures.pop() else { anyhow::bail!("`{id}`: {:?}", report.findings) };
    ensure!(figures.errors == 0, "`{id}` has lost requests: {}", figures.breakdown.failures);
    Ok(figures)
}

/// One request of a load.
#[derive(Clone, Copy)]
struct Turn {
    /// It is unique in the load, and decides the customer.
    number: u64,
    /// It decides the item.
    key: u64,
}

impl From<LoadRequest> for Turn {
    fn from(request: LoadRequest) -> Self {
        Self { number: request.number, key: request.key }
    }
}

#[derive(Clone)]
struct Shop {
    fronts: Pool,
    receipts: Arc<Receipts>,
    /// The id of the load, which keeps its idempotency keys apart from those of other loads.
    load: Arc<str>,
}

impl Shop {
    /// Fills the wallets, and then the stock.
    async fn supply(self, request: Turn) -> Result<()> {
        let post = match request.number.checked_sub(CUSTOMERS) {
            None => Request::new("POST", format!("/wallets/{}", customer(request)))
                .json(&json!({ "coins": PLENTY })),
            Some(item) => {
                Request::new("POST", format!("/stock/item-{item}")).json(&json!({ "pieces": PLENTY }))
            }
        };
        self.send(post, "supply", request).await
    }

    async fn add(self, request: Turn) -> Result<()> {
        let post = Request::new("POST", format!("/carts/{}", customer(request)));
        self.send(post.json(&json!({ "item": format!("item-{}", request.key) })), "add", request).await
    }

    /// Ends when the receipt has been sent.
    async fn checkout(self, request: Turn) -> Result<()> {
        let receipt = self.receipts.next_for(customer(request));
        let post = Request::new("POST", format!("/carts/{}/checkout", customer(request)));
        self.send(post, "checkout", request).await?;
        Ok(receipt.await?)
    }

    async fn order(self, request: Turn) -> Result<()> {
        self.clone().add(request).await?;
        self.checkout(request).await
    }

    async fn send(&self, post: Request, step: &str, request: Turn) -> Result<()> {
        let key = format!("{}-{step}-{}", self.load, request.number);
        let answer = self.fronts.send(&post.header("Idempotency-Key", key)).await?;
        ensure!(answer.status < 300, "status {} to `{step}`", answer.status);
        Ok(())
    }
}

fn customer(request: Turn) -> String {
    format!("customer-{}", request.number % CUSTOMERS)
}
