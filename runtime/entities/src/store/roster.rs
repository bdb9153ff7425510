//! A store as the [`Roster`] of its cluster, and the mark that keeps nodes which use majorities out of it.

use std::time::{Duration, SystemTime};

#[cfg(doc)]
use regatta::cluster::Roster;
use regatta::cluster::{RosterRow, RosterSummary, RosterWrite};

use super::contract::{Store, StoreError};
use super::outbox::StoreFuture;

/// Keeps the rows of a [`Roster`]. A [`Store`] returns it from [`roster`](Store::roster), and a [`SharedStore`](super::SharedStore)
/// of that store is then a `Roster`.
///
/// A store serves either nodes with a roster or nodes that use majorities. The *mark* tells which.
pub trait RosterStore: Send + Sync {
    /// How the store is used. Once this has returned [`StoreMode::Roster`], the client must be able to claim shards.
    fn mode(&self) -> StoreFuture<'_, StoreMode>;

    /// Marks the store and creates an empty roster, unless it has the mark. From then on, no commit under an earlier epoch takes
    /// effect, and only clients that have seen the mark can claim shards.
    fn mark(&self) -> StoreFuture<'_, ()>;

    /// Removes the mark and the roster, if the store has them. From then on, clients that have seen the mark cannot claim shards.
    fn unmark(&self) -> StoreFuture<'_, ()>;

    /// See [`Roster::read`].
    fn read_roster(&self, known: u64) -> StoreFuture<'_, Vec<RosterRow>>;

    /// See [`Roster::write`].
    fn write_roster(&self, write: RosterWrite) -> StoreFuture<'_, bool>;
}

/// Which nodes a store serves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StoreMode {
    /// It has no mark, and no shard has been claimed. The first node decides.
    Unused,
    /// It has no mark, and shards have been claimed.
    Majorities,
    /// It has the mark.
    Roster,
}

impl StoreMode {
    #[cfg(any(feature = "postgres", feature = "simulated", feature = "sqlite"))]
    pub(super) const fn of(is_marked: bool, has_claims: bool) -> Self {
        match (is_marked, has_claims) {
            (true, _) => Self::Roster,
            (false, true) => Self::Majorities,
            (false, false) => Self::Unused,
        }
    }
}

/// Lets nodes with a roster use a store that nodes with majorities have used, as `regatta-store use roster` does.
///
/// Stop those nodes first. Any that still runs can no longer commit or claim a shard, but its unique processes go on.
///
/// # Errors
/// The store has failed, or keeps no roster. It may have the mark all the same; call this again.
pub async fn use_roster(store: &impl Store) -> Result<(), StoreError> {
    store.roster().ok_or_else(StoreError::no_roster)?.mark().await
}

/// Lets nodes that use majorities, also those of earlier releases, use a store again, as `regatta-store use majorities` does.
///
/// If the roster lists members, this waits for a lease to see that none of them runs. Majorities take their fencing tokens from
/// the wall clock, so use them only from the returned time on. It lies at most a minute ahead, unless a node's clock did.
///
/// # Errors
/// A member still runs, and nothing was changed. Or the store has failed, and may have lost the mark; call this again.
pub async fn use_majorities(store: &impl Store) -> Result<Option<SystemTime>, StoreError> {
    let Some(roster) = store.roster() else { return Ok(None) };
    if roster.mode().await? != StoreMode::Roster {
        return Ok(None);
    }

    // No row has the stamp 0, so all values are read.
    let before = roster.read_roster(0).await?;
    let summary = RosterSummary::of(&before);
    tokio::time::sleep(summary.lease.min(WATCH_MAX)).await;

    let mut written = roster.read_roster(0).await?;
    written.retain(|row| !before.contains(row));
    if !written.is_empty() {
        let members = RosterSummary::of(&written).members.join(", ");
        return Err(StoreError::new(format!(
            "nodes still use the roster ({members}); stop them first. Nothing was changed"
        )));
    }

    roster.unmark().await?;
    Ok(summary.tokens_until)
}

/// Checks that the store serves a node with a roster, or one without. The first node with a roster marks an unused store.
pub(super) async fn admit(store: &dyn RosterStore, has_roster: bool) -> Result<(), StoreError> {
    let refusal = match (store.mode().await?, has_roster) {
        (StoreMode::Roster, true) | (StoreMode::Unused | StoreMode::Majorities, false) => return Ok(()),
        (StoreMode::Unused, true) => return store.mark().await,
        (StoreMode::Majorities, true) => {
            "this node has a roster, but nodes that use majorities have used the store; stop them, and run `regatta-store use roster STORE`"
        }
        (StoreMode::Roster, false) => {
            "the store serves nodes with a roster; give this node the store as its `roster`, or stop those nodes and run \
             `regatta-store use majorities STORE`"
        }
    };
    Err(StoreError::new(refusal).lasting())
}

/// [Admits](admit) a node that is about to host. Its roster retries every error, so this finds those that no wait cures, such as a
/// missing privilege.
pub(crate) async fn admit_host(store: &dyn RosterStore, has_roster: bool) -> Result<(), StoreError> {
    admit(store, has_roster).await?;
    if has_roster {
        // No row has the stamp 0, so nothing changes.
        store
            .write_roster(RosterWrite::Replace {
                expected: 0,
                row: RosterRow { id: 0, stamp: 0, value: Vec::new() },
            })
            .await?;
        store.write_roster(RosterWrite::Delete { expected: 0, id: 0 }).await?;
    }
    Ok(())
}

/// A row may state any lease, and a member renews its row four times in each.
const WATCH_MAX: Duration = Duration::from_secs(60);
