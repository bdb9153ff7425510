//! The key-value service on sqlx, which runs each connection to SQLite on a thread of its own.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::Result;
use async_trait::async_trait;
use sqlx::SqlitePool;
use sqlx::sqlite::{SqliteConnectOptions, SqliteJournalMode, SqlitePoolOptions, SqliteSynchronous};

use crate::routes::{self, Store};

#[tokio::main]
pub async fn run(address: SocketAddr, folder: &Path) -> Result<()> {
    let options = SqliteConnectOptions::new()
        .filename(folder.join("keys.db"))
        .create_if_missing(true)
        .journal_mode(SqliteJournalMode::Wal)
        .synchronous(SqliteSynchronous::Full);
    let pool = SqlitePoolOptions::new().max_connections(4).connect_with(options).await?;

    sqlx::query("CREATE TABLE IF NOT EXISTS keys (key TEXT PRIMARY KEY, value BLOB)").execute(&pool).await?;
    // After a crash, SQLite also recovers a commit that was not synced. The checkpoint syncs it before a client reads it.
    sqlx::query("PRAGMA wal_checkpoint").execute(&pool).await?;

    routes::serve(address, Sqlite(pool)).await
}

struct Sqlite(SqlitePool);

#[async_trait]
impl Store for Sqlite {
    async fn get(&self, key: String) -> Result<Option<Vec<u8>>> {
        let query = sqlx::query_scalar("SELECT value FROM keys WHERE key = ?").bind(key);
        let value: Option<Vec<u8>> = query.fetch_optional(&self.0).await?;
        Ok(value)
    }

    async fn put(&self, key: String, value: Vec<u8>) -> Result<()> {
        sqlx::query("INSERT OR REPLACE INTO keys VALUES (?, ?)")
            .bind(key)
            .bind(value)
            .execute(&self.0)
            .await?;
        Ok(())
    }
}
