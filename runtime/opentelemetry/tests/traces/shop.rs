//! A service of three nodes: `front` takes HTTP requests, `carts` and `wallets` each host one kind of entity.

use std::path::Path;
use std::time::Duration;

use axum::extract;
use axum::http::StatusCode;
use axum::routing::{Router, post};
use regatta::{ClusterNode, NodeSettings};
use regatta_entities::store::SharedStore;
use regatta_entities::typed::{
    Client, Context, Durable, Failure, Handle, Never, OnEffect, OnMessage, OnTimer, Service, Stop, handlers,
};
use regatta_entities::{Effect, EffectAttempt, EffectError};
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
        "carts" => host(Service::new().entity::<Cart>(), &node, folder).await,
        "wallets" => host(Service::new().entity::<Wallet>().effect(mail), &node, folder).await,
        _ => front(&node, &telemetry).await,
    }
    tokio::task::spawn_blocking(|| std::io::stdin().lines().count()).await.expect("a thread");
}

async fn front(node: &ClusterNode, telemetry: &Telemetry) {
    // Both kinds must have their outbox before the first message.
    let has_owner = |node: &ClusterNode, kind| node.whereis_global(&format!("entities/{kind}/0")).is_some();
    node.settled(|node| has_owner(node, Cart::KIND) && has_owner(node, Wallet::KIND)).await;

    let carts = Client::new(node.runtime()).with_timeout(Duration::from_secs(60));
    let buy = async move |extract::Path(key): extract::Path<String>, item: String| {
        carts.call(Cart::at(&key), Buy(item)).await.map_err(|_| StatusCode::INTERNAL_SERVER_ERROR)
    };
    let routes = telemetry.trace(Router::new().route("/carts/{customer}", post(buy)));

    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    tracing::info!("front at {}", listener.local_addr().expect("it is bound"));
    tokio::spawn(axum::serve(listener, routes).into_future());
}

async fn host(service: Service, node: &ClusterNode, folder: &Path) {
    let store = SharedStore::connect(&folder.join("shop.db").to_string_lossy()).expect("a store");
    service.settings(|all| all.shards(1)).host(node, store).await.expect("it hosts");
}

#[derive(Default, Serialize, Deserialize)]
struct Cart;

#[derive(Serialize, Deserialize)]
struct Buy(String);

#[derive(Serialize, Deserialize)]
struct Wrap;

impl Durable for Cart {
    const KIND: &str = "cart";
    type Event = Never;
}

handlers! {
    Cart {
        calls { Buy = "buy" }
        timers { Wrap = "wrap" }
    }
}

impl Handle<Buy> for Cart {
    type Reply = ();
    type Error = Never;

    async fn handle(&mut self, Buy(item): Buy, ctx: &mut Context<'_, Self>) -> Result<(), Stop<Never>> {
        tracing::info!("buys {item}");
        assert!(!item.contains("poison"), "we do not sell {item}");
        if item.contains("gift") {
            ctx.set_timer(Duration::from_millis(1), Wrap);
        }
        ctx.send(Wallet::at(ctx.key()), Buy(item));
        Ok(())
    }
}

impl OnTimer<Wrap> for Cart {
    async fn on_timer(&mut self, _: Wrap, _: &mut Context<'_, Self>) -> Result<(), Failure> {
        Ok(())
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Wallet;

impl Durable for Wallet {
    const KIND: &str = "wallet";
    type Event = Never;
}

handlers! {
    Wallet {
        messages { Buy = "buy" }
        effects { Receipt }
    }
}

impl OnMessage<Buy> for Wallet {
    async fn on_message(&mut self, Buy(item): Buy, ctx: &mut Context<'_, Self>) -> Result<(), Failure> {
        ctx.effect(Receipt(item));
        Ok(())
    }
}

impl OnEffect<Receipt> for Wallet {
    async fn on_effect(
        &mut self,
        _: Receipt,
        _: Result<(), EffectError>,
        _: &mut Context<'_, Self>,
    ) -> Result<(), Failure> {
        Ok(())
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
