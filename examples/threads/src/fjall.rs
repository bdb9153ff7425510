//! The key-value service on fjall, whose background threads flush and compact its tables.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::Result;
use async_trait::async_trait;
use fjall::{Database, Keyspace, KeyspaceCreateOptions, PersistMode};
use tokio::task::spawn_blocking;

use crate::routes::{self, Store};

pub struct Settings {
    /// The size at which fjall writes its memtable to a table. It applies only to a new database.
    pub memtable_bytes_max: u64,
    /// The number of background threads, at least 1.
    pub workers: usize,
}

#[tokio::main]
pub async fn run(address: SocketAddr, folder: &Path, settings: Settings) -> Result<()> {
    let database = Database::builder(folder).worker_threads(settings.workers).open()?;
    let options = KeyspaceCreateOptions::default().max_memtable_size(settings.memtable_bytes_max);
    let keys = database.keyspace("keys", || options)?;
    routes::serve(address, Fjall { database, keys }).await
}

struct Fjall {
    database: Database,
    keys: Keyspace,
}

#[async_trait]
impl Store for Fjall {
    async fn get(&self, key: String) -> Result<Option<Vec<u8>>> {
        let keys = self.keys.clone();
        let value = spawn_blocking(move || keys.get(key)).await??;
        Ok(value.map(|value| value.to_vec()))
    }

    async fn put(&self, key: String, value: Vec<u8>) -> Result<()> {
        // A batch is synced before reads see it. `Keyspace::insert` would show the value before `persist` has synced it.
        let mut batch = self.database.batch().durability(Some(PersistMode::SyncAll));
        batch.insert(&self.keys, key, value);
        spawn_blocking(move || batch.commit()).await??;
        Ok(())
    }
}
