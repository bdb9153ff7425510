//! The key-value service with a checksum before each value, which a pool of rayon computes in parallel.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use anyhow::Result;
use async_trait::async_trait;
use rayon::prelude::*;
use rayon::{ThreadPool, ThreadPoolBuilder};
use tokio::task::spawn_blocking;

use crate::files::Files;
use crate::routes::{self, Store};

#[tokio::main]
pub async fn run(address: SocketAddr, folder: &Path) -> Result<()> {
    // rayon's global pool is a `static`, which all simulated nodes would share.
    let pool = ThreadPoolBuilder::new().num_threads(3).build()?;
    let store = Checksummed { files: Arc::new(Files::open(folder)?), pool: Arc::new(pool) };
    routes::serve(address, store).await
}

#[derive(Clone)]
struct Checksummed {
    files: Arc<Files>,
    pool: Arc<ThreadPool>,
}

impl Checksummed {
    fn read(&self, key: &str) -> Result<Option<Vec<u8>>> {
        let Some(content) = self.files.get(key)? else { return Ok(None) };
        let (checksum, value) = content.split_first_chunk::<8>().expect("a file begins with a checksum");
        assert_eq!(u64::from_le_bytes(*checksum), self.checksum(value), "the value of {key} is damaged");
        Ok(Some(value.to_vec()))
    }

    fn write(&self, key: &str, value: &[u8]) -> Result<()> {
        let checksum = self.checksum(value).to_le_bytes();
        Ok(self.files.put(key, &[checksum.as_slice(), value].concat())?)
    }

    /// The sum of the bytes, each multiplied by its position.
    fn checksum(&self, value: &[u8]) -> u64 {
        let terms = value.par_iter().enumerate().map(|(index, &byte)| (index as u64 + 1) * u64::from(byte));
        self.pool.install(|| terms.sum::<u64>())
    }
}

#[async_trait]
impl Store for Checksummed {
    async fn get(&self, key: String) -> Result<Option<Vec<u8>>> {
        let store = self.clone();
        spawn_blocking(move || store.read(&key)).await?
    }

    async fn put(&self, key: String, value: Vec<u8>) -> Result<()> {
        let store = self.clone();
        spawn_blocking(move || store.write(&key, &value)).await?
    }
}
