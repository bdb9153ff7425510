//! Customers who order in turn, and who repeat each request until a node answers it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use anyhow::{Result, ensure};
use regatta_harness::behaviour::{Behaviours, LoadRequest, Setup};
use regatta_harness::http::{Pool, Request};
use serde_json::json;

use crate::customers::run_load;
use crate::nodes::{Nodes, Receipts};
use crate::open::{self, ORDER_WITHIN_S, Schedule, Times};

/// Short against a takeover, and long enough that repeats do not crowd out other requests.
const REPEAT_AFTER: Duration = Duration::from_millis(200);
/// Enough for the nodes to load and commit in batches.
const IN_FLIGHT: u64 = 256;

pub struct Buyers<'a> {
    /// How many there are. Order `n` is that of customer `n % customers`.
    pub customers: u64,
    nodes: &'a Nodes,
    counts: Arc<Counts>,
}

/// The connections of one load.
#[derive(Clone)]
pub struct Client {
    fronts: Pool,
    receipts: Arc<Receipts>,
    counts: Arc<Counts>,
}

#[derive(Default)]
struct Counts {
    /// The orders that were begun.
    orders: AtomicU64,
    /// How often a request was sent again.
    repeats: AtomicU64,
}

impl<'a> Buyers<'a> {
    pub fn new(nodes: &'a Nodes, customers: u64) -> Self {
        Self { customers, nodes, counts: Arc::default() }
    }

    pub fn orders(&self) -> u64 {
        self.counts.orders.load(Relaxed)
    }

    pub fn repeats(&self) -> u64 {
        self.counts.repeats.load(Relaxed)
    }

    /// Runs an open load of orders, and returns when each has its receipt.
    pub fn buy(&self, rate: u64, seconds: u64) -> Result<Times> {
        let client = self.client();
        let schedule = Schedule { rate, warmup_s: 0, seconds };
        open::run(&schedule, |_, item| client.clone().order(self.customers, item))
    }

    /// Runs `request` for each number below `count`, many at once.
    pub fn for_each<F, R>(&self, id: &str, count: u64, request: F) -> Result<()>
    where
        F: Fn(Client, u64) -> R + Send + Sync + 'static,
        R: Future<Output = Result<()>> + Send + 'static,
    {
        let client = self.client();
        let mut behaviours = Behaviours::default();
        behaviours.add_request(
            id,
            move |_: &Setup| client.clone(),
            move |client, each: LoadRequest| request(client, each.number),
        );
        let in_flight = IN_FLIGHT.min(count);
        run_load(
            behaviours,
            id,
            id,
            &format!("in_flight = {in_flight}, messages = {count}, timeout = '{ORDER_WITHIN_S}s'"),
        )?;
        Ok(())
    }

    fn client(&self) -> Client {
        Client {
            fronts: Pool::new(self.nodes.fronts.clone()),
            receipts: self.nodes.receipts.clone(),
            counts: self.counts.clone(),
        }
    }
}

impl Client {
    /// Reads the coins of a wallet or the pieces of an item.
    pub async fn count(&self, path: &str) -> Result<u64> {
        Ok(serde_json::from_slice(&self.send(&Request::new("GET", path)).await?)?)
    }

    /// Returns the body of the answer. A request that changes something needs an idempotency key.
    pub async fn send(&self, request: &Request) -> Result<Vec<u8>> {
        loop {
            if let Ok(answer) = self.fronts.send(request).await
                && answer.status < 500
            {
                ensure!(
                    answer.status < 300,
                    "status {}: {}",
                    answer.status,
                    String::from_utf8_lossy(&answer.body)
                );
                return Ok(answer.body);
            }
            self.counts.repeats.fetch_add(1, Relaxed);
            tokio::time::sleep(REPEAT_AFTER).await;
        }
    }

    async fn order(self, customers: u64, item: u64) -> Result<()> {
        let number = self.counts.orders.fetch_add(1, Relaxed);
        let customer = customer(number % customers);
        let add = Request::new("POST", format!("/carts/{customer}"))
            .json(&json!({ "item": format!("item-{item}") }));
        self.send(&add.header("Idempotency-Key", format!("add-{number}"))).await?;

        let checkout = Request::new("POST", format!("/carts/{customer}/checkout"));
        let receipt = self.receipts.next_for(customer);
        self.send(&checkout.header("Idempotency-Key", format!("checkout-{number}"))).await?;
        Ok(receipt.await?)
    }
}

pub fn customer(number: u64) -> String {
    format!("customer-{number}")
}
