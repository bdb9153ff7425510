//! A service of three nodes: `front` takes HTTP requests, `carts` and `wallets` each host one kind of entity.

use std::path::Path;
use std::time::Duration;

use axum::extract;
use axum::http::StatusCode;
use axum::routing::{Router, post};
use regatta::{ClusterNode, NodeSettings};
use regatta_entities::store::SharedStore;
use regatta_entities::{Effect, EffectAttempt, Entities, EntitiesBuilder, Entity, EntityContext};
use regatta_opentelemetry::Telemetry;
use serde::{Deserialize, Serialize};
use tokio::net::TcpListener;

/// Runs a node until its standard input ends. Prints its address, and then where it takes requests.
#[tokio::main(flavor = "current_thread")]
pub(crate) async fn serve(folder: &Path) {
    let telemetry = Telemetry::init("shop").expect("the variables are valid");
    let node = NodeSettings::load().expect("settings").start(telemetry.runtime()).await.expect("it starts");
    tracing::info!("node at {}", node.local_addr().expect("it is bound"));

    match node.name() {
        "carts" => drop(stored::<Cart>(folder).host(&node).await.expect("it hosts")),
        "wallets" => drop(stored::<Wallet>(folder).effect(mail).host(&node).await.expect("it hosts")),
        _ => front(&node, &telemetry).await,
    }
    tokio::task::spawn_blocking(|| std::io::stdin().lines().count()).await.expect("a thread");
}

async fn front(node: &ClusterNode, telemetry: &Telemetry) {
    // Both kinds must have their outbox before the first message.
    let has_owner = |node: &ClusterNode, kind| node.whereis_global(&format!("entities/{kind}/0")).is_some();
    node.settled(|node| has_owner(node, Cart::KIND) && has_owner(node, Wallet::KIND)).await;

    let carts = Entities::<Cart>::new(node.runtime()).with_timeout(Duration::from_secs(60));
    let buy = async move |extract::Path(key): extract::Path<String>, item: String| {
        carts.call(&key, item).await.map_err(|_| StatusCode::INTERNAL_SERVER_ERROR)
    };
    let routes = telemetry.trace(Router::new().route("/carts/{customer}", post(buy)));

    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    tracing::info!("front at {}", listener.local_addr().expect("it is bound"));
    tokio::spawn(axum::serve(listener, routes).into_future());
}

fn stored<E: Entity>(folder: &Path) -> EntitiesBuilder<E> {
    let store = SharedStore::connect(&folder.join("shop.db").to_string_lossy()).expect("a store");
    Entities::builder().store(store).shards(1).outbox()
}

#[derive(Default, Serialize, Deserialize)]
struct Cart;

impl Entity for Cart {
    const KIND: &'static str = "cart";
    type Call = String;
    type Reply = ();

    async fn call(&mut self, item: String, ctx: &mut EntityContext<'_>) {
        tracing::info!("buys {item}");
        assert!(!item.contains("poison"), "we do not sell {item}");
        if item.contains("gift") {
            ctx.set_timer("wrap", Duration::from_millis(1));
        }
        ctx.send::<Wallet>(ctx.key(), item);
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Wallet;

impl Entity for Wallet {
    const KIND: &'static str = "wallet";
    type Call = String;
    type Reply = ();

    async fn call(&mut self, item: String, ctx: &mut EntityContext<'_>) {
        ctx.effect(Receipt(item));
    }
}

#[derive(Serialize, Deserialize)]
struct Receipt(String);

impl Effect for Receipt {
    const NAME: &'static str = "receipt";
    type Output = ();
}

/// The first attempt fails, so the second has its context from a row that was written again.
async fn mail(receipt: Receipt, attempt: EffectAttempt) -> Result<(), String> {
    if attempt.number() == 1 { Err(receipt.0) } else { Ok(()) }
}
