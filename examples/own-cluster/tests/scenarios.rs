//! Every file below `scenarios`, each of its cells, in each of its worlds, as a test.

use std::collections::BTreeMap;
use std::process::ExitCode;

use own_cluster::ledger::Ledger;
use own_cluster::{Office, Order, seller};
use regatta_harness::behaviour::{Behaviours, Client};
use regatta_harness::history::{EventKind, History};
use regatta_harness::linear;
use regatta_harness::load::allocation::Counting;

/// Counts allocations, one of the figures of a load.
#[global_allocator]
static ALLOCATOR: Counting = Counting;

fn main() -> ExitCode {
    let mut behaviours = Behaviours::default();
    // As a `behaviour` of a `[[process]]`, and as a `factory` of a `spawn` step. Each request is an order.
    behaviours.add_server_proxy::<Office>("office", |_| (), |_| Order { tickets: 1 });
    behaviours.add_checker("a-reply-for-each-request", replies);
    add_sales(&mut behaviours);
    regatta_harness::suite(concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios"), behaviours)
}

/// The ledger, the seller, and buyers who check their tickets against a model.
fn add_sales(behaviours: &mut Behaviours) {
    behaviours.add_server::<Ledger>("ledger", |setup| setup.data_path());
    behaviours.add("candidate", |_, setup| async move {
        seller::stand_by(&setup.cluster_node().expect("the node runs"));
    });

    let model = linear::from_fn(0, |sold: &mut u64, _: &Buy| {
        *sold += 1;
        *sold
    });
    let perform = async |client: Client, Buy| Ok(seller::buy(client.context.runtime(), client.id).await);
    behaviours.add_client("buyer", model, |_random| Buy, perform);
}

/// The only operation of a buyer.
#[derive(Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
struct Buy;

/// No request is answered twice, and no reply comes without a request.
fn replies(history: &History) -> Result<(), String> {
    let mut open: BTreeMap<_, u64> = BTreeMap::new();
    for event in &history.events {
        match &event.kind {
            EventKind::Received(message) if message.kind == "request" => {
                *open.entry((message.from, message.number)).or_default() += 1;
            }
            EventKind::Sent(message) if message.kind == "reply" => {
                match open.get_mut(&(message.to, message.number)) {
                    Some(left) if *left > 0 => *left -= 1,
                    _ => return Err(format!("`{}` was answered unasked", history.label(message.to))),
                }
            }
            _ => {}
        }
    }
    Ok(())
}
