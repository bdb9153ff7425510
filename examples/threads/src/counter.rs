//! A counter in memory: `POST /add` adds the number in the body of the request, and returns the new total.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use anyhow::Result;
use axum::extract::State;
use axum::routing::post;
use axum::{Json, Router};
use tokio::net::TcpListener;

/// How often a request locks the counter.
pub enum Locking {
    /// The correct version.
    Once,
    /// The version that can lose an update.
    Twice,
}

#[tokio::main(worker_threads = 4)]
pub async fn run(address: SocketAddr, locking: Locking) -> Result<()> {
    let add = match locking {
        Locking::Once => post(add_locking_once),
        Locking::Twice => post(add_locking_twice),
    };
    let routes = Router::new().route("/add", add).with_state(Counter::default());
    Ok(axum::serve(TcpListener::bind(address).await?, routes).await?)
}

type Counter = Arc<Mutex<u64>>;

async fn add_locking_once(State(counter): State<Counter>, Json(amount): Json<u64>) -> Json<u64> {
    let mut total = counter.lock().unwrap();
    *total += amount;
    Json(*total)
}

/// No await separates the two locks, so only another thread can come between them.
async fn add_locking_twice(State(counter): State<Counter>, Json(amount): Json<u64>) -> Json<u64> {
    let total = *counter.lock().unwrap() + amount;
    *counter.lock().unwrap() = total;
    Json(total)
}
