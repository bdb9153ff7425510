//! What the database of a roster must do.

use std::error::Error;
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;

use crate::actor::foreign;

/// A small table in a database, in which the nodes of a cluster meet. It decides which nodes are members, and which process holds
/// each confirmed name. So one node can serve alone, and any number of nodes can crash or join at once.
///
/// Pass it to [`ClusterNodeBuilder::roster`](crate::cluster::ClusterNodeBuilder::roster). `SharedStore` of `regatta-entities`
/// implements it for PostgreSQL and SQLite. An idle node reads and writes it once in each quarter of a
/// [lease](crate::Limits::lease).
///
/// # Implementing it
/// Each operation must take effect at one instant, be durable when it returns, and end within 5 s. One that fails or is dropped
/// may still take effect, at any later time. Ids and stamps are below 2<sup>63</sup>.
///
/// ```
/// use std::collections::BTreeMap;
/// use std::sync::{Arc, Mutex};
/// use regatta::cluster::{Roster, RosterFuture, RosterRow, RosterWrite};
/// # use regatta::{ClusterNode, Identity, Runtime};
///
/// /// A roster for the nodes of one program.
/// #[derive(Clone, Default)]
/// struct InMemory(Arc<Mutex<BTreeMap<u64, RosterRow>>>);
///
/// impl Roster for InMemory {
///     fn read(&self, _known: u64) -> RosterFuture<'_, Vec<RosterRow>> {
///         Box::pin(async { Ok(self.0.lock().unwrap().values().cloned().collect()) })
///     }
///
///     fn write(&self, write: RosterWrite) -> RosterFuture<'_, bool> {
///         Box::pin(async { Ok(write.apply(&mut self.0.lock().unwrap())) })
///     }
/// }
///
/// # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let identity = Identity::generate()?;
/// # let anywhere = "127.0.0.1:0".parse()?;
/// let roster = InMemory::default();
/// let london = ClusterNode::builder("london", Runtime::new(), &identity).roster(roster.clone()).bind(anywhere)?;
/// london.ready().await;
///
/// let tokyo = ClusterNode::builder("tokyo", Runtime::new(), &identity).roster(roster).bind(anywhere)?;
/// tokyo.ready().await;
/// assert_eq!(tokyo.peers(), ["london"]);
/// # Ok(()) }
/// ```
pub trait Roster: Send + Sync + 'static {
    /// Returns all rows as of one instant, in any order. The value of a row with the stamp `known` may be left empty, because the
    /// caller has it.
    fn read(&self, known: u64) -> RosterFuture<'_, Vec<RosterRow>>;

    /// Changes one row if the condition of the write holds. Returns whether it has.
    fn write(&self, write: RosterWrite) -> RosterFuture<'_, bool>;
}

/// What the operations of a [`Roster`] return. The node logs an error, and tries again.
pub type RosterFuture<'a, T> =
    Pin<Box<dyn Future<Output = Result<T, Box<dyn Error + Send + Sync>>> + Send + 'a>>;

/// A row of a [`Roster`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RosterRow {
    /// The primary key.
    pub id: u64,
    /// A random number that each write replaces.
    pub stamp: u64,
    /// Bytes that only nodes read.
    pub value: Vec<u8>,
}

/// A change to one row of a [`Roster`], with its condition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RosterWrite {
    /// Adds the row, if no row has its id.
    Insert(RosterRow),
    /// Replaces the row with the same id, if that has the expected stamp.
    Replace {
        /// The stamp that the row must have.
        expected: u64,
        /// The new row.
        row: RosterRow,
    },
    /// Deletes a row, if it has the expected stamp.
    Delete {
        /// The stamp that the row must have.
        expected: u64,
        /// The id of the row.
        id: u64,
    },
}

impl RosterWrite {
    /// Applies it to rows in memory, by their ids. Returns whether its condition held.
    pub fn apply(self, rows: &mut std::collections::BTreeMap<u64, RosterRow>) -> bool {
        let (id, expected, row) = match self {
            Self::Insert(row) => (row.id, None, Some(row)),
            Self::Replace { expected, row } => (row.id, Some(expected), Some(row)),
            Self::Delete { expected, id } => (id, Some(expected), None),
        };
        if rows.get(&id).map(|row| row.stamp) != expected {
            return false;
        }

        match row {
            Some(row) => rows.insert(id, row),
            None => rows.remove(&id),
        };
        true
    }
}

/// A roster of any type. A panic in it is an error.
#[derive(Clone)]
pub(in crate::cluster) struct AnyRoster(Arc<dyn Roster>);

/// Why a round has not reached its end.
#[derive(Debug, thiserror::Error)]
pub(super) enum RoundError {
    #[error("{0}")]
    Database(Box<dyn Error + Send + Sync>),
    #[error("it panicked: {0}")]
    Panic(Arc<str>),
    #[error("its row of names is damaged; stop all nodes, and delete its rows")]
    Damaged,
    #[error("its row of names has format {0}, which a later release has written; upgrade this node")]
    LaterFormat(u32),
    #[error("it has {0} members, which is its limit; stop some")]
    Full(usize),
}

impl AnyRoster {
    pub(in crate::cluster) fn new(roster: impl Roster) -> Self {
        Self(Arc::new(roster))
    }

    pub(super) async fn read(&self, known: u64) -> Result<Vec<RosterRow>, RoundError> {
        let read = foreign::catch_async(async { self.0.read(known).await }).await;
        read.map_err(RoundError::Panic)?.map_err(RoundError::Database)
    }

    pub(super) async fn write(&self, write: RosterWrite) -> Result<bool, RoundError> {
        let written = foreign::catch_async(async { self.0.write(write).await }).await;
        written.map_err(RoundError::Panic)?.map_err(RoundError::Database)
    }
}

impl fmt::Debug for AnyRoster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Roster")
    }
}
