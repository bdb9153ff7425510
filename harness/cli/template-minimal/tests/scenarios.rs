//! The suite. Each file in `scenarios` is a test, and names the code that is registered here.

use std::process::ExitCode;

use anyhow::Context;
use regatta_entities::store::{SharedStore, Simulated};
use regatta_harness::behaviour::{Behaviours, Client, Failure, Random, Setup};
use regatta_harness::http::Request;
use regatta_harness::linear::{self, Keyed};

use shop::{serve, service};

const PORT: u16 = 3000;

fn main() -> ExitCode {
    let mut behaviours = Behaviours::default();
    behaviours.set_roster(store);
    behaviours.add_service("web", web);
    // Each key is a counter of its own, which starts at 0.
    behaviours.add_client("user", Keyed(linear::from_fn(0, model)), draw, perform);

    let scenarios = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios");
    regatta_harness::suite(scenarios, behaviours)
}

/// The database of all nodes. It survives their crashes.
fn store(setup: &Setup) -> SharedStore {
    SharedStore::new(setup.shared::<Simulated>())
}

/// What `main` runs. Few shards keep a run short.
async fn web(setup: Setup) -> anyhow::Result<()> {
    let node = setup.cluster_node().context("the node has ended")?;
    let service = service().settings(|all| all.shards(3));
    let address = setup.host().port(PORT).to_string();
    serve(&node, service, store(&setup), &address).await
}

/// What one counter would answer if nothing ever failed.
fn model(value: &mut u64, _increment: &()) -> u64 {
    *value += 1;
    *value
}

/// The key of a counter, and what to do with it. There are so few keys that requests meet.
fn draw(random: &mut Random) -> (String, ()) {
    (format!("key-{}", random.below(8)), ())
}

/// The check must know whether a request without an answer may have taken effect.
async fn perform(client: Client, (key, ()): (String, ())) -> Result<u64, Failure> {
    let request = Request::new("POST", format!("/counters/{key}"));
    let response = request.send(client.setup.host().port(PORT)).await?;
    match response.status() {
        200 => response.json().await,
        500 | 503 => Err(Failure::NoEffect(response.text().await?)),
        _ => Err(Failure::Unknown(response.text().await?)),
    }
}
