//! The HTTP front. It has no state of its own, so any node answers any request.
//!
//! A request that changes something may have the header `Idempotency-Key`. For 24 hours, the
//! client can then repeat it, on any node, and gets the first answer. A later repeat may take
//! effect again.
//!
//! A checkout with the header `Prefer: wait=5` waits for up to 5 s, and answers with its result.
//!
//! Errors are JSON with a `detail`. Only a path or a body that axum cannot read gets plain text.
//!
//! The front has no authentication, and limits neither the number of connections nor the time
//! for the head of a request. So put a proxy before it.

use std::time::Duration;

use axum::extract::{Path, Request, State};
use axum::http::StatusCode;
use axum::middleware::{self, Next};
use axum::response::{Html, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use regatta_entities::Tables;
use regatta_entities::http::{EventStream, PreferWait, Problem};
use regatta_entities::store::SharedStore;
use regatta_entities::typed::{Client, Durable, IdempotencyKey};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::cart::{Add, Cart, CartIsEmpty, CartIsFull, CheckedOut, Checkout, Clear, ListItems};
use crate::name::Name;
use crate::order::{Details, Order, ShowDetails};
use crate::order_list::{self, Listed, OrderList};
use crate::stock::{CountPieces, Restock, Stock};
use crate::wallet::{CountCoins, Deposit, Wallet};

/// The list has only the latest orders, and no further pages.
pub const ORDERS_LISTED: u32 = 100;
/// A call to an entity gives up after 10 s, and its own error tells more.
const ANSWER_WITHIN: Duration = Duration::from_secs(12);
/// Less than that, so that a client which waits in vain still gets the id of its order.
const WAIT_MAX: Duration = Duration::from_secs(10);

/// The answer to a checkout.
#[derive(Debug, Serialize, Deserialize)]
pub struct Purchase {
    pub order: String,
    /// Only if the client has waited, and the order has ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub details: Option<Details>,
}

#[derive(Clone)]
struct App {
    client: Client,
    orders: Tables<OrderList>,
}

pub fn routes(client: Client, store: SharedStore) -> Router {
    let orders = client.kind::<Order>().tables(store);
    Router::new()
        .route("/", get(Html(include_str!("page.html"))))
        .route("/stock/{item}", get(count_pieces).post(restock))
        .route("/wallets/{customer}", get(count_coins).post(deposit))
        .route("/carts/{customer}", get(list_items).post(add).delete(clear))
        .route("/carts/{customer}/checkout", post(checkout))
        .route("/orders", get(list_orders))
        .route("/orders/{id}", get(show_order))
        .route("/changes", get(follow_orders))
        .fallback(async || Problem::new(StatusCode::NOT_FOUND, "no such route"))
        .method_not_allowed_fallback(async || {
            Problem::new(StatusCode::METHOD_NOT_ALLOWED, "no such method")
        })
        .layer(middleware::from_fn(answer_in_time))
        .with_state(App { client, orders })
}

/// Ends a request whose upload stalls. The body of a response has no limit, so `/changes` goes on.
async fn answer_in_time(request: Request, next: Next) -> Result<Response, Problem> {
    let detail = "the request has taken too long, and may have taken effect";
    tokio::time::timeout(ANSWER_WITHIN, next.run(request))
        .await
        .map_err(|_| Problem::new(StatusCode::GATEWAY_TIMEOUT, detail))
}

async fn count_pieces(
    State(app): State<App>,
    Path(item): Path<Name>,
) -> Result<Json<u64>, Problem> {
    let stock = Stock::at(item.as_str());
    Ok(Json(app.client.call(stock, CountPieces).await?))
}

/// The body is the entity's request, so a client sets all of its fields. If a request gets a field
/// that clients must not choose, such as a price, give the route a type of its own.
async fn restock(
    State(app): State<App>,
    Path(item): Path<Name>,
    key: IdempotencyKey,
    Json(restock): Json<Restock>,
) -> Result<Json<u64>, Problem> {
    let stock = Stock::at(item.as_str());
    Ok(Json(app.client.call_once(stock, key, restock).await?))
}

async fn count_coins(
    State(app): State<App>,
    Path(customer): Path<Name>,
) -> Result<Json<u64>, Problem> {
    let wallet = Wallet::at(customer.as_str());
    Ok(Json(app.client.call(wallet, CountCoins).await?))
}

async fn deposit(
    State(app): State<App>,
    Path(customer): Path<Name>,
    key: IdempotencyKey,
    Json(deposit): Json<Deposit>,
) -> Result<Json<u64>, Problem> {
    let wallet = Wallet::at(customer.as_str());
    Ok(Json(app.client.call_once(wallet, key, deposit).await?))
}

async fn list_items(
    State(app): State<App>,
    Path(customer): Path<Name>,
) -> Result<Json<Vec<Name>>, Problem> {
    let cart = Cart::at(customer.as_str());
    Ok(Json(app.client.call(cart, ListItems).await?))
}

async fn add(
    State(app): State<App>,
    Path(customer): Path<Name>,
    key: IdempotencyKey,
    Json(add): Json<Add>,
) -> Result<Json<Vec<Name>>, Problem> {
    let cart = Cart::at(customer.as_str());
    Ok(Json(app.client.call_once(cart, key, add).await?))
}

async fn clear(
    State(app): State<App>,
    Path(customer): Path<Name>,
    key: IdempotencyKey,
) -> Result<StatusCode, Problem> {
    let cart = Cart::at(customer.as_str());
    app.client.call_once(cart, key, Clear).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// The status is 200 with the result of the order, and 202 while the order goes on.
async fn checkout(
    State(app): State<App>,
    Path(customer): Path<Name>,
    key: IdempotencyKey,
    PreferWait(wait): PreferWait,
) -> Result<(StatusCode, Json<Purchase>), Problem> {
    let begun = Instant::now();
    let cart = Cart::at(customer.as_str());
    let CheckedOut { order } = app.client.call_once(cart, key, Checkout).await?;

    let time_left = wait.map(|wait| wait.min(WAIT_MAX).saturating_sub(begun.elapsed()));
    let details = match time_left {
        Some(time) => result_of(&order, app.client.with_timeout(time)).await,
        None => None,
    };
    let status = match details {
        Some(_) => StatusCode::OK,
        None => StatusCode::ACCEPTED,
    };
    Ok((status, Json(Purchase { order, details })))
}

/// The checkout is committed, so a wait that fails is no error for the client.
async fn result_of(order: &str, client: Client) -> Option<Details> {
    match client.wait_until(Order::at(order), Order::has_ended).await {
        Ok(ended) => ended.details,
        Err(error) => {
            tracing::info!(order, %error, "a checkout is answered without its result");
            None
        }
    }
}

async fn list_orders(State(app): State<App>) -> Result<Json<Vec<Listed>>, Problem> {
    Ok(Json(order_list::latest(&app.orders, ORDERS_LISTED).await?))
}

/// An order is there a moment after its checkout, when it has got the cart's message.
async fn show_order(
    State(app): State<App>,
    Path(id): Path<String>,
) -> Result<Json<Details>, Problem> {
    match app.client.call(Order::at(&id), ShowDetails).await? {
        Some(details) => Ok(Json(details)),
        None => Err(Problem::new(StatusCode::NOT_FOUND, "no such order")),
    }
}

/// The latest orders, and then each change, as server-sent events.
async fn follow_orders(State(app): State<App>, stream: EventStream) -> Response {
    stream.of_kind(app.client.kind::<Order>(), async move |cursor| {
        // The changes begin at this cursor, so the list must have all that came before it.
        app.orders.wait_for(&cursor).await?;
        order_list::latest(&app.orders, ORDERS_LISTED).await
    })
}

impl From<CartIsFull> for Problem {
    fn from(error: CartIsFull) -> Self {
        Self::new(StatusCode::CONFLICT, error)
    }
}

impl From<CartIsEmpty> for Problem {
    fn from(error: CartIsEmpty) -> Self {
        Self::new(StatusCode::CONFLICT, error)
    }
}
