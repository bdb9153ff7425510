//! The handlers. `small-crates` plants its bugs in the line that tells a client that its note is saved.

use std::time::Duration;

use axum::Json;
use axum::extract::{Path, State};
use tokio::sync::oneshot;

pub async fn list(State(notes): State<crate::Notes>) -> Json<Vec<String>> {
    Json(notes.lock().await.values().cloned().collect())
}

pub async fn write(State(notes): State<crate::Notes>, Path(id): Path<u64>, text: String) {
    let (saved, is_saved) = oneshot::channel();
    // A task of its own goes on if the client hangs up.
    tokio::spawn(async move {
        let mut notes = notes.lock().await;
        tokio::time::sleep(Duration::from_millis(20)).await;
        notes.insert(id, text);
        let _ = saved.send(());
    });
    is_saved.await.unwrap();
}
