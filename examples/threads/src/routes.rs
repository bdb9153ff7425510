//! The routes of the key-value services that use axum.

use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::Result;
use async_trait::async_trait;
use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::get;
use tokio::net::TcpListener;

/// Where the values are kept.
#[async_trait]
pub trait Store: Send + Sync + 'static {
    async fn get(&self, key: String) -> Result<Option<Vec<u8>>>;

    /// The service confirms the request when this returns.
    async fn put(&self, key: String, value: Vec<u8>) -> Result<()>;
}

/// The status and the text of a response that reports an error.
pub type Problem = (StatusCode, String);

pub async fn serve(address: SocketAddr, store: impl Store) -> Result<()> {
    let store: Arc<dyn Store> = Arc::new(store);
    let routes = Router::new().route("/keys/{key}", get(read).put(write)).with_state(store);
    Ok(axum::serve(TcpListener::bind(address).await?, routes).await?)
}

pub fn internal_error(error: impl Into<anyhow::Error>) -> Problem {
    (StatusCode::INTERNAL_SERVER_ERROR, format!("{:#}", error.into()))
}

async fn read(State(store): State<Arc<dyn Store>>, Path(key): Path<String>) -> Result<Vec<u8>, Problem> {
    let value = store.get(key).await.map_err(internal_error)?;
    value.ok_or((StatusCode::NOT_FOUND, "there is no such key".to_owned()))
}

async fn write(
    State(store): State<Arc<dyn Store>>,
    Path(key): Path<String>,
    value: Bytes,
) -> Result<StatusCode, Problem> {
    store.put(key, value.to_vec()).await.map_err(internal_error)?;
    Ok(StatusCode::NO_CONTENT)
}
