//! The HTTP front. Any node answers for any cart.

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::{Json, Router, routing::get};
use futures_util::StreamExt;
use regatta::Runtime;
use regatta_entities::{Cause, Entities};

use crate::{Cart, Order, changes};

pub fn routes(carts: Entities<Cart>, runtime: Runtime) -> Router {
    let cart = get(|carts, customer| call(carts, customer, Order::Show))
        .post(|carts, customer, item| call(carts, customer, Order::Add(item)))
        .delete(|carts, customer| call(carts, customer, Order::Clear));
    let feed = get(async move || {
        let events = changes().subscribe(&runtime).map(|change| Event::default().json_data(change));
        Sse::new(events).keep_alive(KeepAlive::default())
    });
    Router::new().route("/carts/{customer}", cart).route("/changes", feed).with_state(carts)
}

async fn call(
    State(carts): State<Entities<Cart>>,
    Path(customer): Path<String>,
    order: Order,
) -> Result<Json<Vec<String>>, (StatusCode, String)> {
    carts.call(&customer, order).await.map(Json).map_err(|error| {
        let status = match error.cause() {
            _ if error.may_have_happened() => StatusCode::GATEWAY_TIMEOUT,
            Cause::BadKey(_) => StatusCode::BAD_REQUEST,
            Cause::Failed(_) | Cause::Call(_) => StatusCode::INTERNAL_SERVER_ERROR,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        };
        (status, format!("{error}\n"))
    })
}
