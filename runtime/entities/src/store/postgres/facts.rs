//! What a new session finds out about its server and the store, in one round trip.

use std::pin::pin;
use std::str::FromStr;

use futures_util::TryStreamExt;
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, SimpleQueryMessage, SimpleQueryRow};

use super::session::Trouble;
use crate::store::{StoreError, StoreId, Table};

pub(super) struct Facts {
    /// Whether the session has got the settings that it was started with.
    pub(super) has_settings: bool,
    /// Whether large values should be compressed with lz4. A session that has its settings does so from now on.
    pub(super) wants_lz4: bool,
    /// `None` if there is no table `regatta_store`.
    pub(super) store: Option<Found>,
}

/// The tables of a store, in any condition.
pub(super) struct Found {
    /// The number of rows in `regatta_store`.
    pub(super) rows: u64,
    /// That of one of these rows, as is the format.
    pub(super) id: Option<StoreId>,
    pub(super) format: Option<i32>,
    /// The number of the file of `regatta_store`. It changes when the table is created again, truncated or rewritten.
    pub(super) file: u32,
    /// A table of that format that is missing or lacks its key. A restore adds the key of a table after all its rows.
    pub(super) incomplete: Option<String>,
}

impl Facts {
    /// Fails if the server only reads.
    pub(super) async fn read(client: &Client) -> Result<Self, Trouble> {
        let mut rows = Vec::new();
        let mut messages = pin!(client.simple_query_raw(&query()).await?);
        loop {
            match messages.try_next().await {
                Ok(Some(SimpleQueryMessage::Row(row))) => rows.push(row),
                Ok(Some(_)) => {}
                Ok(None) => break,
                Err(error) if error.code() == Some(&SqlState::UNDEFINED_TABLE) => break,
                Err(error) => return Err(error.into()),
            }
        }

        let failed = |why| Trouble::Other(StoreError::new(why));
        let session = rows.first().ok_or_else(|| failed("the server has returned no row"))?;
        if session.try_get(0)? != Some("off") {
            return Err(failed("the database does not allow writes"));
        }
        Ok(Self {
            has_settings: session.try_get(1)? == Some("client"),
            wants_lz4: session.try_get(2)?.is_some(),
            store: rows.get(1).map(Found::of),
        })
    }
}

impl Found {
    fn of(row: &SimpleQueryRow) -> Self {
        Self {
            rows: column(row, 0).unwrap_or_default(),
            id: column(row, 1).map(|id: i64| StoreId(id.cast_unsigned())),
            format: column(row, 2),
            file: column(row, 3).unwrap_or_default(),
            incomplete: column(row, 4),
        }
    }
}

/// `None` for NULL.
fn column<T: FromStr>(row: &SimpleQueryRow, index: usize) -> Option<T> {
    row.try_get(index).ok()??.parse().ok()
}

/// The statements are one transaction, so a pooler keeps no setting. The first row arrives even if the last statement fails.
///
/// lz4 writes a large record about three times as fast as the default method. It needs PostgreSQL 14, and is not chosen over a method
/// that an administrator has set.
fn query() -> String {
    let of_outbox: String =
        Table::OF_OUTBOX.iter().map(|table| format!("('{}', 2), ", table.name())).collect();
    format!(
        "SELECT current_setting('transaction_read_only'), origin, (
             SELECT set_config(name, 'lz4', origin <> 'client') FROM pg_settings
             WHERE name = 'default_toast_compression' AND source = 'default' AND 'lz4' = ANY (enumvals)
         ) FROM (SELECT source AS origin FROM pg_settings WHERE name = 'enable_seqscan') AS own;
         SET LOCAL lock_timeout = '1s';
         SELECT count, id, format, pg_relation_filenode('regatta_store'), (
             SELECT min(name) FROM (
                 VALUES ('regatta_kinds', 1), ('regatta_shards', 1), ('regatta_entities', 1), {of_outbox}
                     ('regatta_outboxes', 2), ('regatta_projections', 2), ('regatta_roster', 3)
             ) AS needed (name, since)
             WHERE since <= format AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = to_regclass(name) AND indisunique)
         ) FROM (SELECT count(*), min(id) AS id, max(format) AS format FROM regatta_store) AS store"
    )
}
