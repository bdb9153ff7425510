//! Raft's log and vote: in memory, and each change in a journal.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::io;
use std::ops::RangeBounds;
use std::sync::{Arc, Mutex, MutexGuard};

use openraft::storage::{LogFlushed, RaftLogStorage};
use openraft::{Entry, LogId, LogState, RaftLogReader, StorageError, StorageIOError, Vote};
use regatta::disk::{DataFolder, Journal};
use serde::{Deserialize, Serialize};

use crate::{NodeId, Types};

type Stored<T> = Result<T, StorageError<NodeId>>;

pub(crate) struct Log {
    reader: Reader,
    journal: Journal,
}

#[derive(Clone, Default)]
pub(crate) struct Reader(Arc<Mutex<Content>>);

#[derive(Clone, Default, Serialize, Deserialize)]
struct Content {
    vote: Option<Vote<NodeId>>,
    committed: Option<LogId<NodeId>>,
    purged: Option<LogId<NodeId>>,
    entries: BTreeMap<u64, Entry<Types>>,
}

#[derive(Serialize, Deserialize)]
enum Change {
    Vote(Vote<NodeId>),
    Commit(Option<LogId<NodeId>>),
    Append(Vec<Entry<Types>>),
    TruncateFrom(u64),
    Replace(Content),
}

impl Log {
    pub(crate) async fn open(folder: &DataFolder) -> io::Result<Self> {
        let (journal, records) = Journal::open(folder, "log").await?;
        let reader = Reader::default();
        for record in records {
            reader.content().apply(serde_json::from_slice(&record)?);
        }
        Ok(Self { reader, journal })
    }

    /// Returns when the change is durable.
    async fn change(&mut self, change: Change) -> io::Result<()> {
        let record = serde_json::to_vec(&change)?;
        match change {
            // This keeps the journal as small as the log.
            Change::Replace(_) => self.journal.replace([record]).await?,
            _ => self.journal.append([record]).await?,
        }
        self.reader.content().apply(change);
        Ok(())
    }
}

impl Reader {
    fn content(&self) -> MutexGuard<'_, Content> {
        self.0.lock().expect("no holder of the lock panics")
    }
}

impl Content {
    fn apply(&mut self, change: Change) {
        match change {
            Change::Vote(vote) => self.vote = Some(vote),
            Change::Commit(committed) => self.committed = committed,
            Change::Append(entries) => {
                let numbered = entries.into_iter().map(|entry| (entry.log_id.index, entry));
                self.entries.extend(numbered);
            }
            Change::TruncateFrom(first) => self.entries.retain(|index, _| *index < first),
            Change::Replace(content) => *self = content,
        }
    }
}

impl RaftLogReader<Types> for Reader {
    async fn try_get_log_entries<R>(&mut self, range: R) -> Stored<Vec<Entry<Types>>>
    where
        R: RangeBounds<u64> + Clone + Debug + Send,
    {
        let content = self.content();
        let entries = content.entries.range(range);
        Ok(entries.map(|(_, entry)| entry.clone()).collect())
    }
}

impl RaftLogReader<Types> for Log {
    async fn try_get_log_entries<R>(&mut self, range: R) -> Stored<Vec<Entry<Types>>>
    where
        R: RangeBounds<u64> + Clone + Debug + Send,
    {
        self.reader.try_get_log_entries(range).await
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Reader;

    async fn get_log_reader(&mut self) -> Reader {
        self.reader.clone()
    }

    async fn get_log_state(&mut self) -> Stored<LogState<Types>> {
        let content = self.reader.content();
        let last = content.entries.values().next_back();
        Ok(LogState {
            last_purged_log_id: content.purged,
            last_log_id: last.map(|entry| entry.log_id).or(content.purged),
        })
    }

    async fn read_vote(&mut self) -> Stored<Option<Vote<NodeId>>> {
        Ok(self.reader.content().vote)
    }

    async fn save_vote(&mut self, vote: &Vote<NodeId>) -> Stored<()> {
        let saved = self.change(Change::Vote(*vote)).await;
        Ok(saved.map_err(|error| StorageIOError::write_vote(&error))?)
    }

    async fn read_committed(&mut self) -> Stored<Option<LogId<NodeId>>> {
        Ok(self.reader.content().committed)
    }

    /// openraft calls this optional. Without it, a leader that restarts answers reads before it has applied its log again.
    async fn save_committed(&mut self, committed: Option<LogId<NodeId>>) -> Stored<()> {
        let saved = self.change(Change::Commit(committed)).await;
        Ok(saved.map_err(|error| StorageIOError::write(&error))?)
    }

    async fn append<I>(&mut self, entries: I, flushed: LogFlushed<Types>) -> Stored<()>
    where
        I: IntoIterator<Item = Entry<Types>> + Send,
    {
        let change = Change::Append(entries.into_iter().collect());
        flushed.log_io_completed(self.change(change).await);
        Ok(())
    }

    async fn truncate(&mut self, first: LogId<NodeId>) -> Stored<()> {
        let saved = self.change(Change::TruncateFrom(first.index)).await;
        Ok(saved.map_err(|error| StorageIOError::write_logs(&error))?)
    }

    async fn purge(&mut self, last: LogId<NodeId>) -> Stored<()> {
        let mut content = self.reader.content().clone();
        content.purged = Some(last);
        content.entries.retain(|index, _| *index > last.index);

        let saved = self.change(Change::Replace(content)).await;
        Ok(saved.map_err(|error| StorageIOError::write_logs(&error))?)
    }
}
