//! The states of a kind in pages, and the migration of all of them.

use futures_util::future::join_all;

use super::client::{QueryClient, wrong_answer};
use crate::caller::Entities;
use crate::entity::{Durable, StoredState};
use crate::error::{Cause, QueryError};
use crate::protocol::{Found, KEY_BYTES_MAX, Query, State, StatePage};

/// A page of a [scan](Entities::scan).
#[derive(Debug)]
#[non_exhaustive]
pub struct ScanPage<E> {
    /// Each key with its state, or with the reason why this build cannot read that.
    pub entities: Vec<(String, Result<E, QueryError>)>,
    /// The `after` of the next page. `None` at the end.
    pub next: Option<String>,
}

impl<E: Durable> Entities<E> {
    /// Reads a page of the committed states that are not the default. It starts no entity.
    ///
    /// Begin with an empty `after`. A page has at most `max` entities, from 1 to 1,000, and about 256 KiB; it may be empty
    /// although more follow. The order is by shard, and then by key. A scan is no snapshot, but has each entity once that
    /// exists from its beginning to its end.
    ///
    /// On a node that does not host the kind, each state must fit into a message between nodes.
    ///
    /// A host serves four scans of one kind at a time. A further scan tries the other hosts until its timeout.
    ///
    /// ```
    /// # use regatta_entities::{Entities, QueryError, typed::Durable};
    /// async fn count<E: Durable>(entities: &Entities<E>) -> Result<usize, QueryError> {
    ///     let mut count = 0;
    ///     let mut next = Some(String::new());
    ///     while let Some(after) = next {
    ///         let page = entities.scan(&after, 1_000).await?;
    ///         count += page.entities.len();
    ///         next = page.next;
    ///     }
    ///     Ok(count)
    /// }
    /// ```
    ///
    /// # Errors
    /// [`QueryError`]: no host with a store could serve the scan in time, or `after` is too long for a key.
    pub async fn scan(&self, after: &str, max: u32) -> Result<ScanPage<E>, QueryError> {
        let read = |(key, state): (String, Result<State, String>)| {
            let state =
                state.and_then(|State { version, bytes }| StoredState { version, bytes: &bytes }.read());
            let state = state.map_err(|why| QueryError::Entity(about::<E>(&key, &why)));
            (key, state)
        };
        let page = page(&mut QueryClient::of(self), after, max).await?;
        Ok(ScanPage { entities: page.states.into_iter().map(read).collect(), next: page.next })
    }

    /// Has every entity with state of an earlier [version](Durable::VERSION) store it in the current one, and returns their
    /// number. Call it once all hosts run this build. After that, [`Durable::migrate`] can forget those versions.
    ///
    /// A build with [`Durable::to_previous_version`] still writes the previous version. It migrates only the states that are older
    /// than that, and logs a warning, because `migrate` must go on reading the previous version.
    ///
    /// The entities go on taking calls. If this fails or is dropped, it can be called again.
    ///
    /// # Errors
    /// [`QueryError::Entity`] counts the entities that cannot be migrated, and names the first. All others were migrated.
    pub async fn migrate_all(&self) -> Result<u64, QueryError> {
        let version = oldest_written::<E>();
        if version < E::VERSION {
            tracing::warn!(
                kind = E::KIND,
                "`migrate_all` leaves states in version {version}, because this build has `to_previous_version`"
            );
        }

        let mut client = QueryClient::of(self);
        let mut migrated = 0;
        let mut failed = 0_u64;
        let mut first_reason = None;

        let mut next = Some(String::new());
        while let Some(after) = next {
            let mut page = page(&mut client, &after, MIGRATIONS_MAX).await?;
            page.states.retain(|(_, state)| !state.as_ref().is_ok_and(|state| state.version >= version));
            next = page.next;

            for result in join_all(page.states.iter().map(|(key, _)| self.migrate(key, version))).await {
                match result.map_err(|error| error.cause) {
                    Ok(()) => migrated += 1,
                    Err(Cause::Failed(reason)) => {
                        failed += 1;
                        first_reason.get_or_insert(reason);
                    }
                    Err(cause) => return Err(QueryError::Unavailable(cause.to_string())),
                }
            }
        }

        match first_reason {
            Some(reason) => Err(QueryError::Entity(format!(
                "{failed} of {} migrations failed: {reason}",
                failed + migrated
            ))),
            None => Ok(migrated),
        }
    }
}

/// The oldest version in which this build stores a state.
fn oldest_written<E: Durable>() -> u32 {
    let is_preparing = E::default().to_previous_version().is_some();
    if is_preparing { E::VERSION.saturating_sub(1) } else { E::VERSION }
}

async fn page(client: &mut QueryClient, after: &str, max: u32) -> Result<StatePage, QueryError> {
    if after.len() > KEY_BYTES_MAX {
        return Err(QueryError::BadKey(after.len()));
    }
    match client.ask(&Query::Scan { after: after.to_owned(), max }).await? {
        Found::States(page) => Ok(page),
        _ => Err(wrong_answer()),
    }
}

fn about<E: Durable>(key: &str, what: &str) -> String {
    format!("the {} `{}` {what}", E::KIND, key.escape_debug())
}

/// How many entities are migrated at a time.
const MIGRATIONS_MAX: u32 = 128;
