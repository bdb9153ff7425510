//! The routes of a node: for clients, and for the other nodes.
//!
//! A node that does not lead answers clients with 503, and has then done nothing.

use std::collections::BTreeMap;

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::{get, post};
use axum::{Json, Router};
use openraft::ServerState;

use crate::machine::Machine;
use crate::{Put, Raft};

#[derive(Clone)]
struct Node {
    raft: Raft,
    machine: Machine,
}

pub(crate) fn routes(raft: Raft, machine: Machine) -> Router {
    let append =
        async |State(node): State<Node>, Json(request)| Json(node.raft.append_entries(request).await);
    let vote = async |State(node): State<Node>, Json(request)| Json(node.raft.vote(request).await);
    let snapshot =
        async |State(node): State<Node>, Json(request)| Json(node.raft.install_snapshot(request).await);

    Router::new()
        .route("/keys/{key}", get(read).put(write))
        .route("/replica", get(replica))
        .route("/raft/append", post(append))
        .route("/raft/vote", post(vote))
        .route("/raft/snapshot", post(snapshot))
        .with_state(Node { raft, machine })
}

async fn read(State(node): State<Node>, Path(key): Path<String>) -> Result<Json<Option<u64>>, StatusCode> {
    // A leader that was replaced without knowing it must not answer.
    let confirmed = node.raft.ensure_linearizable().await;
    confirmed.map_err(|_| StatusCode::SERVICE_UNAVAILABLE)?;
    Ok(Json(node.machine.get(&key)))
}

async fn write(State(node): State<Node>, Path(key): Path<String>, Json(value): Json<u64>) -> StatusCode {
    if node.raft.metrics().borrow().state != ServerState::Leader {
        return StatusCode::SERVICE_UNAVAILABLE;
    }
    match node.raft.client_write(Put { key, value }).await {
        Ok(_) => StatusCode::NO_CONTENT,
        // The entry may have reached another node, which may still commit it.
        Err(_) => StatusCode::GATEWAY_TIMEOUT,
    }
}

/// What this node has applied, which may be old.
async fn replica(State(node): State<Node>) -> Json<BTreeMap<String, u64>> {
    Json(node.machine.values())
}
