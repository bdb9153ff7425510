//! How far the tables of a projection are: its rows in `regatta_projections`.
//!
//! A projection that is rebuilt in place has one row, such as `cart/orders`. One whose tables the library names has a row for
//! each version and rebuild, such as `cart/orders/2/5`.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Cursor, StoredEvent, keys_from};
use crate::record::trailer::{self, LATER_NOTES, NO_CAUSES};
use crate::record::{self, decode};
use crate::store::{OutboxStore, Span, Sql, SqlRow, SqlStore, SqlValue, StoreError, Table};

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Checkpoint {
    pub(crate) version: u32,
    pub(crate) cursor: Cursor,
    /// In a rebuild, the shard and the key from which the tables lack all entities.
    pub(crate) missing: Option<(u32, Vec<u8>)>,
    #[serde(skip)]
    pub(crate) notes: CheckpointNotes,
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct CheckpointNotes {
    /// Those that the library has named.
    pub(crate) tables: Vec<String>,
    pub(crate) defect: Option<Defect>,
    /// Whether the host that runs it cannot read its next event. The other hosts then try.
    pub(crate) is_stuck: bool,
    /// For tables that are rebuilt in place: how often that has begun.
    pub(crate) resets: u32,
    /// The sum of all shards' [`after_unknown`](crate::record::Owner::after_unknown), which changes when an earlier release has owned one.
    /// `None` if such a release has had the projection too.
    pub(crate) unknown_owners: Option<u64>,
    /// Whether the transaction that has brought the tables here has also written a copy of the checkpoint.
    #[serde(skip)]
    pub(crate) has_copy: bool,
}

/// Why tables may differ from the entities until they are rebuilt. Of two, the later variant counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Defect {
    Bypassed,
    EventSkipped,
    KeyRemoved,
    /// The feed cannot take the tables further: its next events have expired, or a restore has left them at another place.
    Expired,
}

/// A row of `regatta_projections`.
#[derive(Clone)]
pub(crate) struct TableSet {
    pub(crate) id: TableSetId,
    /// As it is stored, for the guard of the next step.
    pub(crate) stored: Vec<u8>,
    /// The error says why it cannot be read.
    pub(crate) checkpoint: Result<Checkpoint, String>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TableSetId {
    pub(crate) projection: String,
    /// `None` for tables that are rebuilt in place.
    pub(crate) build: Option<Build>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Build {
    pub(crate) version: u32,
    /// Counts from 1 within the version.
    pub(crate) rebuild: u32,
}

impl Checkpoint {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let bytes = trailer::append(record::encode(self), NO_CAUSES, &self.notes);
        trailer::append_later(bytes, LATER_NOTES, self.notes.has_copy.then_some(&()))
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, String> {
        let (checkpoint, rest) = record::take(bytes)?;
        let (_, notes, mut later) = trailer::read_with_later::<(), _>(rest);
        let has_copy = later.take::<()>(LATER_NOTES).is_some();
        Ok(Self { notes: CheckpointNotes { has_copy, ..notes }, ..checkpoint })
    }

    /// Whether its rebuild has come to its end.
    pub(crate) const fn is_built(&self) -> bool {
        self.missing.is_none()
    }

    /// Whether it follows another checkpoint of the same tables, which are rebuilt in place.
    pub(crate) fn is_ahead_of(&self, other: &Self) -> bool {
        if self.notes.resets != other.notes.resets {
            return self.notes.resets > other.notes.resets;
        }
        let has_more_states = (self.is_built(), &self.missing) > (other.is_built(), &other.missing);
        has_more_states || !other.cursor.includes(&self.cursor)
    }

    pub(crate) fn add_defect(&mut self, defect: Defect) {
        self.notes.defect = self.notes.defect.max(Some(defect));
    }

    /// Why the tables may differ from the entities, apart from their lag.
    pub(crate) fn trouble(&self) -> Option<String> {
        match &self.missing {
            Some((shard, _)) => {
                Some(format!("its rebuild is at shard {shard} of {}", self.cursor.shard_count))
            }
            None => self.notes.defect.map(|defect| format!("it needs a rebuild, because {defect}")),
        }
    }

    /// The age of the oldest event that the tables lack. A shard that a rebuild has not reached does not count.
    pub(crate) async fn lag_us(
        &self,
        store: &dyn OutboxStore,
        kind: &'static str,
        now_us: u64,
    ) -> Result<u64, StoreError> {
        let reached = self.missing.as_ref().map_or(self.cursor.shard_count, |(shard, _)| *shard);
        let next =
            |shard| Span::new(Table::Events, shard, keys_from(StoredEvent::key(self.cursor.next(shard))), 1);
        let rows = store
            .read(kind, self.cursor.shards().take(reached as usize).map(next).collect(), LAG_BYTES)
            .await?;

        let times =
            rows.iter().flatten().filter_map(|row| Some(decode::<StoredEvent>(&row.value).ok()?.at_us));
        Ok(times.min().map_or(0, |at_us| now_us.saturating_sub(at_us)))
    }
}

impl fmt::Display for Defect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Bypassed => "an import, or a host without this version of it, may have changed entities",
            Self::EventSkipped => "it has skipped an event that no host with it could read",
            Self::KeyRemoved => "an operator has deleted or erased a key",
            Self::Expired => "it is further behind than the feed reaches, or was restored only in part",
        })
    }
}

impl TableSet {
    pub(crate) fn new(id: TableSetId, checkpoint: Checkpoint) -> Self {
        Self { id, stored: checkpoint.encode(), checkpoint: Ok(checkpoint) }
    }

    /// All of a kind, in the order of their ids.
    pub(crate) async fn load(store: &dyn SqlStore, kind: &str) -> Result<Vec<Self>, StoreError> {
        let sets = Self::load_under(store, format!("{kind}/")).await?;
        Ok(sets.into_iter().map(|(_, set)| set).collect())
    }

    /// All of the store, each with its kind, in the order of their kinds and ids.
    pub(crate) async fn load_all(store: &dyn SqlStore) -> Result<Vec<(String, Self)>, StoreError> {
        Self::load_under(store, String::new()).await
    }

    async fn load_under(store: &dyn SqlStore, prefix: String) -> Result<Vec<(String, Self)>, StoreError> {
        let read = |mut row: SqlRow| {
            let SqlValue::Text(name) = row.remove("name")? else { return None };
            let SqlValue::Bytes(stored) = row.remove("checkpoint")? else { return None };
            let (kind, id) = name.split_once('/')?;
            let id = TableSetId::parse(id)?;
            Some((kind.to_owned(), Self { id, checkpoint: Checkpoint::decode(&stored), stored }))
        };

        let rows = store.projection_rows(prefix).await?;
        let mut sets: Vec<(String, Self)> = rows.into_iter().filter_map(read).collect();
        sets.sort_by(|one, other| (&one.0, &one.1.id).cmp(&(&other.0, &other.1.id)));
        Ok(sets)
    }

    /// Whether its projection has listed this table, such as `orders`.
    pub(crate) fn has_table(&self, table: &str) -> bool {
        let (Some(build), Ok(checkpoint)) = (self.id.build, &self.checkpoint) else { return false };
        checkpoint.notes.tables.contains(&build.table_name(table))
    }

    /// Of the sets of one version in order, the one that readers use.
    ///
    /// A set is no longer advanced once a later one is built. Readers stay with it until the later one has all its events, so
    /// no reader loses a row that it has seen.
    pub(crate) fn current(sets: &[Self]) -> Option<(&Self, &Checkpoint)> {
        let readable = sets.iter().filter_map(|set| Some((set, set.checkpoint.as_ref().ok()?)));
        readable.filter(|(_, checkpoint)| checkpoint.is_built()).reduce(|earlier, later| {
            let is_void = earlier.1.notes.defect == Some(Defect::Expired);
            if is_void || later.1.cursor.includes(&earlier.1.cursor) { later } else { earlier }
        })
    }

    /// The guard of a transaction that creates this row.
    pub(crate) fn insertion(&self, kind: &str) -> Sql {
        Sql::new(INSERT).bind(self.id.row_name(kind)).bind(&self.stored[..])
    }

    /// The guard of a transaction that replaces this row, unless it has changed.
    pub(crate) fn replacement(&self, kind: &str, next: &Self) -> Sql {
        Sql::new(REPLACE).bind(self.id.row_name(kind)).bind(&next.stored[..]).bind(&self.stored[..])
    }

    /// The guard of a transaction that stores this row, whatever it has become since.
    pub(crate) fn overwriting(&self, kind: &str) -> Sql {
        Sql::new(OVERWRITE).bind(self.id.row_name(kind)).bind(&self.stored[..])
    }

    /// The guard of a transaction that deletes this row, unless it has changed.
    pub(crate) fn deletion(&self, kind: &str) -> Sql {
        Sql::new(DELETE).bind(self.id.row_name(kind)).bind(&self.stored[..])
    }
}

impl TableSetId {
    pub(crate) fn row_name(&self, kind: &str) -> String {
        match self.build {
            Some(Build { version, rebuild }) => format!("{kind}/{}/{version}/{rebuild}", self.projection),
            None => format!("{kind}/{}", self.projection),
        }
    }

    fn parse(text: &str) -> Option<Self> {
        let Some((projection, numbers)) = text.split_once('/') else {
            return Some(Self { projection: text.to_owned(), build: None });
        };
        let (version, rebuild) = numbers.split_once('/')?;
        let build = Build { version: version.parse().ok()?, rebuild: rebuild.parse().ok()? };
        Some(Self { projection: projection.to_owned(), build: Some(build) })
    }
}

impl Build {
    /// The prefix puts it into a backup of all `regatta_*` tables, together with its checkpoint.
    pub(crate) fn table_name(self, table: &str) -> String {
        format!("regatta_{table}_v{}_{}", self.version, self.rebuild)
    }
}

const INSERT: &str = "INSERT INTO regatta_projections VALUES ($1, $2) ON CONFLICT DO NOTHING";
const REPLACE: &str = "UPDATE regatta_projections SET checkpoint = $2 WHERE name = $1 AND checkpoint = $3";
const OVERWRITE: &str = "UPDATE regatta_projections SET checkpoint = $2 WHERE name = $1";
const DELETE: &str = "DELETE FROM regatta_projections WHERE name = $1 AND checkpoint = $2";
/// If large events fill this, the lag is that of the first shards.
const LAG_BYTES: usize = 4 << 20;
