//! The shop of `regatta new`, as one would write it without Regatta: axum, a pool, and one statement for each request.
//!
//! It has the routes that the comparison uses, and writes all that the other routes of the template would read. As in the
//! template, an answer follows a durable commit, a repeated `Idempotency-Key` gets the first answer, and each paid order gets a
//! receipt at least once. It reads `LISTEN` and `DATABASE`. With `BATCHES` set, requests that wait together share a statement.

mod batches;
mod receipts;
mod routes;

use std::env;
use std::time::Duration;

use deadpool_postgres::{Manager, Pool};
use mimalloc::MiMalloc;
use tokio::net::TcpListener;
use tokio_postgres::NoTls;

/// The allocator of the template, so that neither shop has an advantage.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

/// Of each node.
const CONNECTIONS: usize = 8;
const EXPIRE_EVERY: Duration = Duration::from_secs(60);

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    tracing_subscriber::fmt::init();
    let manager = Manager::new(env::var("DATABASE")?.parse()?, NoTls);
    let pool = Pool::builder(manager).max_size(CONNECTIONS).build()?;
    pool.get().await?.batch_execute(concat!(include_str!("schema.sql"), include_str!("batches.sql"))).await?;

    tokio::spawn(expire(pool.clone()));
    let relay = receipts::Relay::start(&pool);
    let listener = TcpListener::bind(env::var("LISTEN")?).await?;
    Ok(axum::serve(listener, routes::all(pool, relay, env::var_os("BATCHES").is_some())).await?)
}

/// Deletes abandoned carts, and what is older than a day.
async fn expire(pool: Pool) {
    const EXPIRE: &str = "
        DELETE FROM carts WHERE expires_at < now();
        DELETE FROM requests WHERE made_at < now() - interval '1 day'";
    loop {
        tokio::time::sleep(EXPIRE_EVERY).await;
        let expired = async { anyhow::Ok(pool.get().await?.batch_execute(EXPIRE).await?) };
        if let Err(error) = expired.await {
            tracing::warn!(%error, "cannot delete what has expired");
        }
    }
}
