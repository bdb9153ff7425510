//! What the processes in `scenarios` do. Each file there is a test.

use std::time::Duration;

use regatta_entities::store::{Simulated, Sqlite};
use regatta_entities::{Entities, HostError};
use regatta_harness::behaviour::{Behaviours, Client, Failure, Inbox, Random, Setup};
use regatta_harness::linear::{self, Keyed};
use regatta_harness::load::allocation::Counting;

use shop::{Cart, Order};

/// Counts allocations, one of the figures of a load.
#[global_allocator]
static ALLOCATOR: Counting = Counting;

fn main() -> std::process::ExitCode {
    let mut behaviours = Behaviours::default();
    behaviours.add("host", host);
    behaviours.add("front", front);
    behaviours.add_client("customer", Keyed(linear::from_fn(Vec::new(), model)), draw, perform);
    regatta_harness::suite(concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios"), behaviours)
}

/// What one cart would answer if nothing ever failed.
fn model(items: &mut Vec<String>, order: &Order) -> Vec<String> {
    match order {
        Order::Show => {}
        Order::Add(item) => items.push(item.clone()),
        Order::Clear => items.clear(),
    }
    items.clone()
}

/// A customer, and what they do next.
fn draw(random: &mut Random) -> (String, Order) {
    let order = match random.below(8) {
        0 => Order::Clear,
        1..4 => Order::Show,
        _ => Order::Add(format!("item {}", random.below(1_000))),
    };
    (format!("customer {}", random.below(8)), order)
}

async fn perform(client: Client, (customer, order): (String, Order)) -> Result<Vec<String>, Failure> {
    let replied = Entities::<Cart>::new(client.context.runtime()).call(&customer, order).await;
    replied.map_err(|error| Failure::new(error.may_have_happened(), &error))
}

/// Hosts carts. Few shards keep runs short, and carts that stop soon are often loaded.
async fn host(_: Inbox, setup: Setup) {
    let node = setup.cluster_node().expect("the node runs");
    loop {
        let carts = Entities::<Cart>::builder().shards(8).idle_timeout(Duration::from_millis(500));
        let carts = match setup.text("store") {
            Some(file) => carts.store(Sqlite::open(setup.shared_path().join(file)).expect("it opens")),
            None => carts.store(setup.shared::<Simulated>()),
        };
        match carts.host(&node).await {
            Ok(_) | Err(HostError::Leaving) => return,
            Err(HostError::Store(_)) => tokio::time::sleep(Duration::from_millis(100)).await,
            Err(error) => panic!("{error}"),
        }
    }
}

/// Changes a cart for each request of a load.
async fn front(mut inbox: Inbox, _: Setup) {
    let carts = Entities::<Cart>::new(inbox.context.runtime());
    while let Some(request) = inbox.next().await {
        let order = if request.number.is_multiple_of(5) { Order::Clear } else { Order::Add("tea".into()) };
        if carts.call(&format!("customer {}", request.number % 16), order).await.is_ok() {
            inbox.send(request.from, request.reply(inbox.context.pid(), None)).await;
        }
    }
}
