//! A service whose `GET /report` runs several queries at once, on connections from a pool of bb8.
//!
//! In bb8 0.8.1, a task that finds no idle connection releases the pool's lock before it joins the queue. It misses a
//! connection that another thread returns in between (<https://github.com/djc/bb8/issues/122>).

use std::convert::Infallible;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Result;
use async_trait::async_trait;
use axum::extract::State;
use axum::routing::get;
use axum::{Json, Router};
use bb8::{ManageConnection, Pool};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::routes::{Problem, internal_error};

/// `size` is the number of connections, at least 1.
#[tokio::main(worker_threads = 4)]
pub async fn run(address: SocketAddr, size: u32) -> Result<()> {
    let pool = Pool::builder()
        .max_size(size)
        .min_idle(Some(size))
        .connection_timeout(Duration::from_secs(5))
        .build(Manager)
        .await?;

    // With one more query than connections, a query may have to wait.
    let app = App { pool, queries: size + 1 };
    let routes = Router::new().route("/report", get(report)).with_state(app);
    Ok(axum::serve(TcpListener::bind(address).await?, routes).await?)
}

#[derive(Clone)]
struct App {
    pool: Pool<Manager>,
    /// The number of queries in one report.
    queries: u32,
}

/// Stands in for a connection to a database.
struct Connection {
    queries_served: u64,
}

struct Manager;

#[async_trait]
impl ManageConnection for Manager {
    type Connection = Connection;
    type Error = Infallible;

    async fn connect(&self) -> Result<Connection, Infallible> {
        Ok(Connection { queries_served: 0 })
    }

    async fn is_valid(&self, _: &mut Connection) -> Result<(), Infallible> {
        Ok(())
    }

    fn has_broken(&self, _: &mut Connection) -> bool {
        false
    }
}

async fn report(State(app): State<App>) -> Result<Json<Vec<u64>>, Problem> {
    let mut tasks = JoinSet::new();
    for _ in 0..app.queries {
        tasks.spawn(query(app.pool.clone()));
    }

    let mut rows = Vec::new();
    while let Some(joined) = tasks.join_next().await {
        rows.push(joined.map_err(internal_error)?.map_err(internal_error)?);
    }
    Ok(Json(rows))
}

async fn query(pool: Pool<Manager>) -> Result<u64> {
    let mut connection = tokio::select! {
        biased;
        connection = pool.get() => connection?,
        () = stays_idle(&pool) => panic!("a query waits although all connections are idle"),
    };

    connection.queries_served += 1;
    Ok(connection.queries_served)
}

/// Returns when all connections have been idle at 50 checks in a row, 10 ms apart.
///
/// One long timeout would also expire while the machine is paused. A pause uses up only one of these sleeps.
async fn stays_idle(pool: &Pool<Manager>) {
    let mut idle_checks = 0;
    while idle_checks < 50 {
        sleep(Duration::from_millis(10)).await;
        let state = pool.state();
        if state.idle_connections == state.connections {
            idle_checks += 1;
        } else {
            idle_checks = 0;
        }
    }
}
