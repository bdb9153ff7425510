//! A plain axum service that has only a `main.rs`, as `regatta init` may find it.

mod routes;

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Router;
use axum::routing::{get, put};
use tokio::net::TcpListener;
use tokio::sync::Mutex;

type Notes = Arc<Mutex<BTreeMap<u64, String>>>;

#[tokio::main]
async fn main() {
    let routes = Router::new()
        .route("/", get(routes::list))
        .route("/items/{id}", put(routes::write))
        .with_state(Notes::default());
    let listener = TcpListener::bind("0.0.0.0:3000").await.unwrap();
    axum::serve(listener, routes).await.unwrap();
}
