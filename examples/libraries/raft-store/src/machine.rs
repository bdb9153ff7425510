//! The values: in memory, and as the latest snapshot in a file. After a restart, Raft applies the later entries again.

use std::collections::BTreeMap;
use std::io::{self, Cursor};
use std::sync::{Arc, Mutex, MutexGuard};

use openraft::storage::RaftStateMachine;
use openraft::{
    BasicNode, Entry, EntryPayload, LogId, RaftSnapshotBuilder, Snapshot, SnapshotMeta, StorageError,
    StorageIOError, StoredMembership,
};
use regatta::disk::DataFolder;
use serde::{Deserialize, Serialize};

use crate::{NodeId, Put, Types};

type Stored<T> = Result<T, StorageError<NodeId>>;
type Meta = SnapshotMeta<NodeId, BasicNode>;

const FILE: &str = "snapshot";

#[derive(Clone)]
pub(crate) struct Machine {
    applied: Arc<Mutex<State>>,
    /// What the file has. Its lock is held while the file is written.
    saved: Arc<tokio::sync::Mutex<Option<State>>>,
    folder: DataFolder,
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct State {
    meta: Meta,
    values: BTreeMap<String, u64>,
}

impl Machine {
    pub(crate) async fn open(folder: DataFolder) -> io::Result<Self> {
        let file = folder.read(FILE).await?;
        let saved: Option<State> = file.as_deref().map(serde_json::from_slice).transpose()?;
        Ok(Self {
            applied: Arc::new(saved.clone().unwrap_or_default().into()),
            saved: Arc::new(saved.into()),
            folder,
        })
    }

    pub(crate) fn get(&self, key: &str) -> Option<u64> {
        self.applied().values.get(key).copied()
    }

    pub(crate) fn values(&self) -> BTreeMap<String, u64> {
        self.applied().values.clone()
    }

    fn applied(&self) -> MutexGuard<'_, State> {
        self.applied.lock().expect("no holder of the lock panics")
    }

    async fn save(&self, state: &State) -> io::Result<()> {
        let mut saved = self.saved.lock().await;
        // A snapshot from the leader can overtake one that this node is still building.
        let is_later = |saved: &State| saved.meta.last_log_id > state.meta.last_log_id;
        if !saved.as_ref().is_some_and(is_later) {
            self.folder.replace(FILE, serde_json::to_vec(state)?).await?;
            *saved = Some(state.clone());
        }
        Ok(())
    }
}

impl State {
    fn into_snapshot(self) -> Snapshot<Types> {
        let data = serde_json::to_vec(&self.values).expect("the keys are texts");
        Snapshot { meta: self.meta, snapshot: Box::new(Cursor::new(data)) }
    }
}

impl RaftSnapshotBuilder<Types> for Machine {
    async fn build_snapshot(&mut self) -> Stored<Snapshot<Types>> {
        let mut state = self.applied().clone();
        state.meta.snapshot_id = format!("{:?}", state.meta.last_log_id);
        let saved = self.save(&state).await;
        saved.map_err(|error| StorageIOError::write_snapshot(None, &error))?;
        Ok(state.into_snapshot())
    }
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotBuilder = Self;

    async fn applied_state(
        &mut self,
    ) -> Stored<(Option<LogId<NodeId>>, StoredMembership<NodeId, BasicNode>)> {
        let meta = self.applied().meta.clone();
        Ok((meta.last_log_id, meta.last_membership))
    }

    async fn apply<I>(&mut self, entries: I) -> Stored<Vec<()>>
    where
        I: IntoIterator<Item = Entry<Types>> + Send,
    {
        let mut state = self.applied();
        let mut replies = Vec::new();
        for Entry { log_id, payload } in entries {
            state.meta.last_log_id = Some(log_id);
            match payload {
                EntryPayload::Normal(Put { key, value }) => {
                    state.values.insert(key, value);
                }
                EntryPayload::Membership(members) => {
                    state.meta.last_membership = StoredMembership::new(Some(log_id), members);
                }
                EntryPayload::Blank => {}
            }
            replies.push(());
        }
        Ok(replies)
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn begin_receiving_snapshot(&mut self) -> Stored<Box<Cursor<Vec<u8>>>> {
        Ok(Box::default())
    }

    async fn install_snapshot(&mut self, meta: &Meta, data: Box<Cursor<Vec<u8>>>) -> Stored<()> {
        let values = serde_json::from_slice(data.get_ref());
        let state = State {
            meta: meta.clone(),
            values: values.map_err(|error| StorageIOError::read_snapshot(None, &error))?,
        };
        let saved = self.save(&state).await;
        saved.map_err(|error| StorageIOError::write_snapshot(None, &error))?;
        *self.applied() = state;
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Stored<Option<Snapshot<Types>>> {
        Ok(self.saved.lock().await.clone().map(State::into_snapshot))
    }
}
