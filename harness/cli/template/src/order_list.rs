//! An SQL table of all orders. An entity knows only itself, so a list needs a projection.

use regatta_entities::store::{Json, Sql, Upsert};
use regatta_entities::{Projection, QueryError, Tables};
use serde::{Deserialize, Serialize};

use crate::order::{Details, Order};

pub struct OrderList;

impl Projection for OrderList {
    const NAME: &str = "list";
    /// Raise this with each change of the table or of `Details`. The table is then built anew,
    /// beside the old one.
    const VERSION: u32 = 1;
    const TABLES: &[&str] = &["orders"];
    type Entity = Order;

    fn reset() -> Vec<Sql> {
        let table = "CREATE TABLE {orders} (
            id text PRIMARY KEY,
            placed_ms bigint NOT NULL,
            details jsonb NOT NULL
        )";
        let index = "CREATE INDEX {orders}_by_time ON {orders} (placed_ms, id)";
        vec![Sql::new(table), Sql::new(index)]
    }

    fn state(id: &str, order: Order) -> Vec<Sql> {
        match order.details {
            Some(details) => Self::event(id, details),
            None => Vec::new(),
        }
    }

    fn event(id: &str, details: Details) -> Vec<Sql> {
        // The upserts of many events become one statement.
        let row = Upsert::new("{orders}")
            .key("id", id)
            .set("placed_ms", details.placed_ms)
            .set("details", serde_json::json!(details));
        vec![row.into()]
    }

    fn erase(id: &str) -> Option<Vec<Sql>> {
        let delete = Sql::new("DELETE FROM {orders} WHERE id = $1");
        Some(vec![delete.bind(id)])
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Listed {
    pub id: String,
    pub details: Json<Details>,
}

/// The latest orders, the newest first. The table is a moment behind the entities.
pub async fn latest(tables: &Tables<OrderList>, count: u32) -> Result<Vec<Listed>, QueryError> {
    let query = "SELECT id, details FROM {orders} ORDER BY placed_ms DESC, id DESC LIMIT $1";
    tables.fetch(Sql::new(query).bind(count)).await
}
