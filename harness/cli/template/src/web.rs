//! The HTTP front. Any node answers any request.

use std::{collections::HashMap, fmt::Display};

use axum::response::{ErrorResponse, IntoResponse, Response, Result, Sse, sse::Event, sse::KeepAlive};
use axum::routing::{Router, get, post};
use axum::{Extension, Json, extract::Path, extract::State, http::HeaderMap, http::StatusCode};
use futures_util::{StreamExt, stream};
use regatta::{ClusterNode, cluster::NotReady};
use regatta_entities::{Entities, Entity, Start, store::SharedStore, store::Sql};

use crate::{Action, Cart, Stock, Wallet};

pub fn routes(carts: Entities<Cart>, stock: Entities<Stock>, wallets: Entities<Wallet>, db: SharedStore) -> Router {
    let cart = get(|to| call(to, Action::Show)).post(|to, item| call(to, Action::Add(item)));
    let deposit = |Json(amount): Json<u32>| (amount.into(), "deposit".into());
    Router::new()
        .route("/carts/{customer}", cart.delete(|to| call(to, Action::Clear)))
        .route("/carts/{customer}/checkout", post(|to| call(to, Action::Checkout)))
        .route("/stock/{item}", post(move |to, pieces| call::<Stock>(to, deposit(pieces))).with_state(stock))
        .route("/wallets/{customer}", post(move |to, coins| call::<Wallet>(to, deposit(coins))).with_state(wallets))
        .route("/changes", get(changes))
        .route("/orders", get(|| orders(db)))
        .with_state(carts)
}

type Target<E> = (State<Entities<E>>, Path<String>, HeaderMap);

async fn call<E: Entity>((entities, key, headers): Target<E>, call: E::Call) -> Result<Json<E::Reply>> {
    let reply = match headers.get("Idempotency-Key") {
        Some(id) => entities.call_once(&key, id.to_str().unwrap_or_default(), call).await,
        None => entities.call(&key, call).await,
    };
    reply.map(Json).map_err(|error| failure(error.http_status(), error))
}

async fn changes(carts: State<Entities<Cart>>, node: Extension<ClusterNode>, headers: HeaderMap) -> Result<Response> {
    let last = headers.get("Last-Event-ID").map(|id| id.to_str().unwrap_or_default());
    let feed = async { carts.feed(Start::resume(last)?).await };
    let feed = feed.await.map_err(|error| failure(error.http_status(), error))?;

    // An id comes first, so that a browser also resumes if it has not had an event yet.
    let start = stream::iter([Ok::<_, axum::BoxError>(Event::default().id(feed.cursor().to_string()))]);
    let events = feed.into_stream().map(|next| {
        let (change, cursor) = next?;
        Ok(Event::default().id(cursor.to_string()).json_data((change.key, change.event))?)
    });
    let leaves = async move { node.settled(|node| node.readiness().reasons() == [NotReady::Leaving]).await };
    Ok(Sse::new(start.chain(events).take_until(leaves)).keep_alive(KeepAlive::default()).into_response())
}

async fn orders(db: SharedStore) -> Result<String> {
    let query = Sql::new("SELECT customer, item FROM orders ORDER BY customer, item LIMIT 1000");
    let rows: Vec<HashMap<String, String>> = query.fetch(&db).await.map_err(|error| failure(503, error))?;
    Ok(rows.iter().map(|row| format!("{:?} bought {:?}\n", row["customer"], row["item"])).collect())
}

fn failure(status: u16, error: impl Display) -> ErrorResponse {
    (StatusCode::from_u16(status).expect("it is a status"), format!("{error}\n")).into()
}
