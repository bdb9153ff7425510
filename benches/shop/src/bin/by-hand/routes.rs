//! The routes. Each is one prepared statement, which also stores its reply under the request's idempotency key.

use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use axum::{Json, Router};
use deadpool_postgres::Pool;
use serde::Deserialize;
use tokio_postgres::Row;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::ToSql;

use crate::batches::Batches;
use crate::receipts::{Receipt, Relay};

#[derive(Clone)]
struct App {
    pool: Pool,
    relay: Relay,
    adds: Option<Batches>,
    checkouts: Option<Batches>,
}

pub fn all(pool: Pool, relay: Relay, has_batches: bool) -> Router {
    let adds = has_batches.then(|| Batches::start(&pool, "SELECT * FROM add_all($1, $2, $3, $4)"));
    let checkouts = has_batches.then(|| Batches::start(&pool, "SELECT * FROM checkout_all($1, $2, $3, $4)"));
    Router::new()
        .route("/stock/{item}", post(restock))
        .route("/wallets/{customer}", post(deposit))
        .route("/carts/{customer}", post(add))
        .route("/carts/{customer}/checkout", post(checkout))
        .with_state(App { pool, relay, adds, checkouts })
}

/// A statement that makes a change, which returns `reply` or no row. $1 to $3 are the path, the key and the body of the request.
macro_rules! once {
    ($change:literal) => {
        concat!(
            "WITH changed AS (",
            $change,
            "), stored AS (
                INSERT INTO requests SELECT $1, $2, $3, (SELECT reply FROM changed) WHERE $2::text IS NOT NULL
            ) SELECT (SELECT reply FROM changed)"
        )
    };
}

#[derive(Deserialize)]
struct Restock {
    pieces: u32,
}

async fn restock(
    State(app): State<App>,
    Path(item): Path<String>,
    headers: HeaderMap,
    Json(body): Json<Restock>,
) -> Response {
    const RESTOCK: &str = once!(
        "INSERT INTO stock VALUES ($4, $3::text::bigint) ON CONFLICT (item) DO UPDATE SET pieces = stock.pieces + excluded.pieces
         RETURNING pieces::text AS reply"
    );
    let change = Change { kind: "stock", name: &item, headers: &headers, body: &body.pieces.to_string() };
    respond(StatusCode::OK, app.run(None, RESTOCK, change).await)
}

#[derive(Deserialize)]
struct Deposit {
    coins: u32,
}

async fn deposit(
    State(app): State<App>,
    Path(customer): Path<String>,
    headers: HeaderMap,
    Json(body): Json<Deposit>,
) -> Response {
    const DEPOSIT: &str = once!(
        "INSERT INTO wallets VALUES ($4, $3::text::bigint) ON CONFLICT (customer) DO UPDATE SET coins = wallets.coins + excluded.coins
         RETURNING coins::text AS reply"
    );
    let change = Change { kind: "wallet", name: &customer, headers: &headers, body: &body.coins.to_string() };
    respond(StatusCode::OK, app.run(None, DEPOSIT, change).await)
}

#[derive(Deserialize)]
struct Add {
    item: String,
}

async fn add(
    State(app): State<App>,
    Path(customer): Path<String>,
    headers: HeaderMap,
    Json(body): Json<Add>,
) -> Response {
    const ADD: &str = once!(
        "INSERT INTO carts VALUES ($4, ARRAY[$3::text], now() + interval '7 days')
         ON CONFLICT (customer) DO UPDATE SET items = carts.items || excluded.items, expires_at = excluded.expires_at
         WHERE cardinality(carts.items) < 20 RETURNING to_json(items)::text AS reply"
    );
    let change = Change { kind: "cart", name: &customer, headers: &headers, body: &body.item };
    respond(StatusCode::OK, app.run(app.adds.as_ref(), ADD, change).await)
}

async fn checkout(State(app): State<App>, Path(customer): Path<String>, headers: HeaderMap) -> Response {
    let change = Change { kind: "checkout", name: &customer, headers: &headers, body: "" };
    let alone = "SELECT reply, id::text, price FROM checkout($1, $2, $3, $4)";
    let outcome = app.run(app.checkouts.as_ref(), alone, change).await;

    if let Ok(Outcome::Made(row)) = &outcome
        && let Some(coins) = row.get(2)
    {
        app.relay.send(Receipt { order: row.get(1), customer, coins });
    }
    respond(StatusCode::ACCEPTED, outcome)
}

/// A request that changes something.
struct Change<'a> {
    kind: &'static str,
    name: &'a str,
    headers: &'a HeaderMap,
    body: &'a str,
}

/// The first column of a row is the reply.
enum Outcome {
    Made(Row),
    Repeated(Row),
    /// The key belongs to another request.
    KeyReused,
}

impl App {
    async fn run(
        &self,
        batches: Option<&Batches>,
        statement: &str,
        change: Change<'_>,
    ) -> anyhow::Result<Outcome> {
        let path = format!("{}/{}", change.kind, change.name);
        let key = change.headers.get("Idempotency-Key").map(|key| key.to_str()).transpose()?;
        let values: [&(dyn ToSql + Sync); 4] = [&path, &key, &change.body, &change.name];

        let _under_way;
        if let Some(batches) = batches {
            _under_way = batches.under_way.acquire().await?;
            if let Some(row) = batches.run(&path, key, change.body, change.name).await? {
                return Ok(Outcome::Made(row));
            }
        }

        let client = self.pool.get().await?;
        match client.query_one(&client.prepare_cached(statement).await?, &values).await {
            // The whole statement was rolled back.
            Err(error) if error.code() == Some(&SqlState::UNIQUE_VIOLATION) => {
                let first = "SELECT reply FROM requests WHERE path = $1 AND key = $2 AND request = $3";
                let first = client.query_opt(&client.prepare_cached(first).await?, &values[..3]).await?;
                Ok(first.map_or(Outcome::KeyReused, Outcome::Repeated))
            }
            result => Ok(Outcome::Made(result?)),
        }
    }
}

fn respond(success: StatusCode, outcome: anyhow::Result<Outcome>) -> Response {
    match outcome {
        Ok(Outcome::Made(row) | Outcome::Repeated(row)) => match row.get::<_, Option<String>>(0) {
            Some(reply) => (success, [(header::CONTENT_TYPE, "application/json")], reply).into_response(),
            None => StatusCode::CONFLICT.into_response(),
        },
        Ok(Outcome::KeyReused) => StatusCode::UNPROCESSABLE_ENTITY.into_response(),
        Err(error) => {
            tracing::warn!("a request has failed: {error:#}");
            StatusCode::GATEWAY_TIMEOUT.into_response()
        }
    }
}
