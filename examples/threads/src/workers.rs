//! The key-value service on a tokio runtime with four workers, whose handlers block in place.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::Result;
use async_trait::async_trait;
use tokio::task::block_in_place;

use crate::files::Files;
use crate::routes::{self, Store};

#[tokio::main(worker_threads = 4)]
pub async fn run(address: SocketAddr, folder: &Path) -> Result<()> {
    routes::serve(address, InPlace(Files::open(folder)?)).await
}

struct InPlace(Files);

#[async_trait]
impl Store for InPlace {
    async fn get(&self, key: String) -> Result<Option<Vec<u8>>> {
        Ok(block_in_place(|| self.0.get(&key))?)
    }

    async fn put(&self, key: String, value: Vec<u8>) -> Result<()> {
        Ok(block_in_place(|| self.0.put(&key, &value))?)
    }
}
