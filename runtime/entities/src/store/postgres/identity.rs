//! Keeps a client with the store that it has found first, whatever happens to the database.
//!
//! A new session is admitted only if it finds that store complete. The tables can also be replaced under an open session, and a
//! pooler can lead it to another database. So each statement carries a [`Guard`], which fails it unless `regatta_store` is as the
//! session has found it. A restore drops all tables before it creates any, so a statement that passes has met none of the new ones.
//!
//! `regatta_store` has no key, on purpose. A dump that is restored over another store mixes the two, and the second row shows that.

use std::fmt;

use parking_lot::Mutex;
use tokio_postgres::Client;

use super::facts::{Facts, Found};
use super::session::Trouble;
use super::sql::{SYNC_COMMIT, Settings, TABLES};
use crate::store::{StoreError, StoreId};

#[derive(Default)]
pub(super) struct Identity(Mutex<Option<Guard>>);

/// The store as a session has found it. It is shown as an expression of SQL, which is 0 or fails.
///
/// A statement must have it last. A restore in one transaction locks `regatta_store` last too, so the two do not deadlock over it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Guard {
    id: StoreId,
    file: u32,
}

impl Identity {
    /// The id of the store, once a session has been admitted.
    pub(super) fn known(&self) -> Option<StoreId> {
        self.0.lock().map(|guard| guard.id)
    }

    /// Checks what a session has `found`. It creates the store only if none was `known` before the session has looked.
    pub(super) async fn admit(
        &self,
        client: &Client,
        settings: Settings,
        known: Option<StoreId>,
        found: Option<Found>,
    ) -> Result<Guard, Trouble> {
        let found = match (found, known) {
            (Some(found), _) => found,
            (None, Some(known)) => return Err(Trouble::Other(StoreError::store_gone(known))),
            (None, None) => create(client, settings).await?,
        };
        let guard = check(found, known).map_err(Trouble::Other)?;

        // The store's own tables can be complete before those of the projections are.
        let last = *self.0.lock();
        if last.is_some_and(|last| last.file != guard.file) {
            refuse_during_restore(client).await?;
        }

        // Another session may have been the first in the meantime.
        let mut last = self.0.lock();
        if let Some(last) = *last {
            StoreError::unless_same_store(last.id, guard.id).map_err(Trouble::Other)?;
        }
        Ok(*last.insert(guard))
    }
}

impl fmt::Display for Guard {
    /// Plain SQL cannot raise an error, but a cast can.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let id = self.id.0.cast_signed();
        let file = self.file;
        write!(
            f,
            "(CASE WHEN ARRAY(SELECT id FROM regatta_store) = '{{{id}}}' AND pg_relation_filenode('regatta_store') = '{file}' \
             THEN '0' ELSE '{CHANGED}' END::int8)"
        )
    }
}

/// Whether one of the store's own statements has failed at its guard, or earlier for lack of a table or a key. It has had no effect.
pub(super) fn is_changed(trouble: &Trouble) -> bool {
    matches!(trouble.code(), "42P01" | "42P10") || trouble.message().contains(CHANGED)
}

/// Gives such a failure its remedy, and leaves any other as it is.
pub(super) fn explain(trouble: Trouble) -> Trouble {
    if !is_changed(&trouble) {
        return trouble;
    }
    let cause = if trouble.message().contains(CHANGED) { CHANGED } else { trouble.message() };
    Trouble::Other(StoreError::replaced(format!(
        "the tables of the store are not those that this node has found ({cause}); restore the store, or restart the nodes"
    )))
}

async fn create(client: &Client, settings: Settings) -> Result<Found, Trouble> {
    refuse_during_restore(client).await?;
    let begin = settings.as_transaction();
    client.batch_execute(&format!("{begin}; {TABLES}; SELECT {SYNC_COMMIT}; COMMIT")).await?;

    // Nothing is created if one of the other tables exists.
    Facts::read(client)
        .await?
        .store
        .ok_or_else(|| Trouble::Other(StoreError::incomplete_store("`regatta_store` is missing")))
}

fn check(found: Found, known: Option<StoreId>) -> Result<Guard, StoreError> {
    if found.rows > 1 {
        let error = StoreError::mixed_stores(found.rows);
        // A node that starts should end with the remedy. One that runs waits for it.
        return Err(if known.is_some() { error } else { error.lasting() });
    }
    let (Some(id), Some(format)) = (found.id, found.format) else {
        return Err(StoreError::incomplete_store("`regatta_store` is empty"));
    };

    if let Some(known) = known {
        StoreError::unless_same_store(known, id)?;
    }
    StoreError::unless_known_format(format)?;
    match found.incomplete {
        Some(table) => Err(StoreError::incomplete_store(&format!("`{table}` or its primary key is missing"))),
        None => Ok(Guard { id, file: found.file }),
    }
}

async fn refuse_during_restore(client: &Client) -> Result<(), Trouble> {
    match client.query_typed(RESTORES, &[]).await.map_err(Trouble::Server) {
        Ok(sessions) if !sessions.is_empty() => {
            Err(Trouble::Other(StoreError::incomplete_store("pg_restore is connected")))
        }
        // By default, every role may read these columns. A role that may not has the other checks.
        Err(trouble) if trouble.code() != "42501" => Err(trouble),
        _ => Ok(()),
    }
}

/// The server's error repeats this text.
const CHANGED: &str = "regatta_store has changed";
const RESTORES: &str =
    "SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND application_name = 'pg_restore'";
