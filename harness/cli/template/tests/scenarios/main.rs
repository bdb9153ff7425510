//! The suite. Each file in `scenarios` is a test, and names the processes and checks that are here.

mod audits;
mod browser;
mod customer;
mod load;
mod node;
mod page;
mod patient;
mod shown;

use std::process::ExitCode;

use regatta_harness::behaviour::Behaviours;
use regatta_harness::linear::{self, Keyed};
use regatta_harness::load::allocation::Counting;

/// Counts allocations, one of the figures of a load.
#[global_allocator]
static ALLOCATOR: Counting = Counting;

fn main() -> ExitCode {
    let mut behaviours = Behaviours::default();
    behaviours.set_roster(node::store);
    behaviours.add("host", node::host);
    behaviours.add("observer", audits::observer);
    behaviours.add_service("web", node::web);
    behaviours.add("page", page::follow);
    behaviours.add("patient", patient::top_up);
    behaviours.add("waiter", patient::wait_for_result);
    behaviours.add_request("visit", load::connect, load::visit);

    // Each key is a cart of its own, which starts empty.
    let model = || Keyed(linear::from_fn(Vec::new(), customer::model));
    behaviours.add_client("customer", model(), customer::draw, customer::perform);
    behaviours.add_client("browser", model(), customer::draw, browser::perform);

    let text = |error: anyhow::Error| format!("{error:#}");
    behaviours.add_audit("conserved", move |setup| async move {
        audits::conserved(&setup).await.map_err(text)
    });
    behaviours.add_audit("recorded", move |setup| async move {
        audits::recorded(&setup).await.map_err(text)
    });
    behaviours.add_audit("shown", move |setup| async move {
        shown::shown(&setup).await.map_err(text)
    });

    let scenarios = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios");
    regatta_harness::suite(scenarios, behaviours)
}
