//! The suite. Each file in `scenarios` is a test, and names the processes and checks that are here.

mod audits;
mod customer;
mod node;

use std::process::ExitCode;

use regatta_harness::behaviour::Behaviours;
use regatta_harness::linear::{self, Keyed};
use regatta_harness::load::allocation::Counting;

/// Counts allocations, one of the figures of a load.
#[global_allocator]
static ALLOCATOR: Counting = Counting;

fn main() -> ExitCode {
    let mut behaviours = Behaviours::default();
    behaviours.add("host", node::host);
    behaviours.add("load", customer::serve_load);
    behaviours.add("observer", audits::observer);

    // Each key is a cart of its own, which starts empty.
    let model = Keyed(linear::from_fn(Vec::new(), customer::model));
    behaviours.add_client("customer", model, customer::draw, customer::perform);

    behaviours.add_audit("conserved", async |setup| {
        audits::conserved(&setup)
            .await
            .map_err(|error| format!("{error:#}"))
    });
    behaviours.add_audit("recorded", async |setup| {
        audits::recorded(&setup)
            .await
            .map_err(|error| format!("{error:#}"))
    });

    let scenarios = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios");
    regatta_harness::suite(scenarios, behaviours)
}
