//! What the processes in `scenarios` do. Each file there is a test.

mod books;

use std::time::Duration;

use regatta_entities::store::{SharedStore, Simulated, Sqlite};
use regatta_entities::{Entities, EntitiesBuilder, Entity, HostError};
use regatta_harness::behaviour::{Behaviours, Client, Failure, Inbox, Random, Setup};
use regatta_harness::linear::{self, Keyed};
use regatta_harness::load::allocation::Counting;

use shop::{Action, Cart, Orders, Stock, Wallet};

/// Counts allocations, one of the figures of a load.
#[global_allocator]
static ALLOCATOR: Counting = Counting;

fn main() -> std::process::ExitCode {
    let mut behaviours = Behaviours::default();
    behaviours.add("host", host);
    behaviours.add("front", front);
    behaviours.add("clerk", books::clerk);
    behaviours.add_client("customer", Keyed(linear::from_fn(Vec::new(), model)), draw, perform);
    behaviours.add_audit("conserved", async |setup| books::conserved(setup).await.map_err(|error| error.to_string()));
    behaviours.add_audit("recorded", async |setup| books::recorded(setup).await.map_err(|error| error.to_string()));
    regatta_harness::suite(concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios"), behaviours)
}

/// What one cart would answer if nothing ever failed.
fn model(items: &mut Vec<String>, action: &Action) -> Vec<String> {
    match action {
        Action::Show => {}
        Action::Add(item) => items.push(item.clone()),
        Action::Clear | Action::Checkout => items.clear(),
    }
    items.clone()
}

/// A customer, and what they do next.
fn draw(random: &mut Random) -> (String, Action) {
    let action = match random.below(10) {
        0 => Action::Clear,
        1..3 => Action::Checkout,
        3..6 => Action::Show,
        _ => Action::Add(format!("item {}", random.below(books::ITEMS))),
    };
    (format!("customer {}", random.below(books::CUSTOMERS)), action)
}

async fn perform(client: Client, (customer, action): (String, Action)) -> Result<Vec<String>, Failure> {
    let replied = Entities::<Cart>::new(client.context.runtime()).call(&customer, action).await;
    replied.map_err(|error| Failure::new(error.may_have_happened(), &error))
}

/// Hosts all kinds. Few shards keep runs short.
async fn host(_: Inbox, setup: Setup) {
    let store = match setup.text("store") {
        Some(file) => SharedStore::new(Sqlite::open(setup.shared_path().join(file)).expect("it opens")),
        None => SharedStore::new(setup.shared::<Simulated>()),
    };
    let hosted = host_on(store, &setup).await;
    assert!(matches!(hosted, Ok(()) | Err(HostError::Leaving)), "{hosted:?}");
}

async fn host_on(store: SharedStore, setup: &Setup) -> Result<(), HostError> {
    let node = setup.cluster_node().ok_or(HostError::Leaving)?;
    let post = setup.shared::<books::Post>();
    let mail = move |receipt, attempt| books::mail(post.clone(), receipt, attempt);

    stored::<Stock>(store.clone()).shards(2).host(&node).await?;
    stored::<Wallet>(store.clone()).shards(2).host(&node).await?;
    stored::<Cart>(store).shards(8).effect(mail).projection::<Orders>().host(&node).await?;
    Ok(())
}

/// Entities that stop soon are often loaded.
fn stored<E: Entity>(store: SharedStore) -> EntitiesBuilder<E> {
    Entities::builder().store(store).outbox().idle_timeout(Duration::from_millis(500)).start_timeout(Duration::MAX)
}

/// Changes a cart for each request of a load.
async fn front(mut inbox: Inbox, _: Setup) {
    let carts = Entities::<Cart>::new(inbox.context.runtime());
    while let Some(request) = inbox.next().await {
        let action = if request.number.is_multiple_of(5) { Action::Clear } else { Action::Add("tea".into()) };
        if carts.call(&format!("customer {}", request.number % 16), action).await.is_ok() {
            inbox.send(request.from, request.reply(inbox.context.pid(), None)).await;
        }
    }
}
