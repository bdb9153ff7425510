//! The connected peers, for senders. Read on every send without a lock, and replaced as a whole on every
//! change.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use regatta_proto::host::PeerConnectionId;
use regatta_proto::id::{Incarnation, NodeId, NodeName};
use rustc_hash::FxHashMap;

use super::outbox::Outbox;
use crate::actor::SendError;

/// How many past incarnations are remembered, to tell their pids from those of unknown nodes.
const RETIRED_MAX: usize = 4_096;

/// An immutable snapshot.
#[derive(Debug, Default, Clone)]
struct View {
    by_name: FxHashMap<NodeName, Arc<Outbox>>,
    by_incarnation: FxHashMap<Incarnation, Arc<Outbox>>,
}

/// The connected peers of one node.
#[derive(Debug)]
pub(crate) struct Peers {
    view: ArcSwap<View>,
    /// Identifies the current snapshot among those of all nodes, for [`LAST`].
    version: AtomicU64,
    /// Incarnations that were replaced by a later one of the same node, oldest first.
    retired: Mutex<VecDeque<Incarnation>>,
    /// The last incarnation of each node that was ever connected. Above [`RETIRED_MAX`], only of those that
    /// still are.
    seen: Mutex<FxHashMap<NodeName, Incarnation>>,
}

/// The connection that a thread has used last.
struct Last {
    version: u64,
    outbox: Arc<Outbox>,
}

thread_local! {
    static LAST: RefCell<Option<Last>> = const { RefCell::new(None) };
}

/// A version that no snapshot has had.
fn next_version() -> u64 {
    static VERSIONS: AtomicU64 = AtomicU64::new(0);
    VERSIONS.fetch_add(1, Ordering::Relaxed)
}

impl Default for Peers {
    fn default() -> Self {
        Self {
            view: ArcSwap::default(),
            version: AtomicU64::new(next_version()),
            retired: Mutex::default(),
            seen: Mutex::default(),
        }
    }
}

impl Peers {
    fn store(&self, view: View) {
        self.view.store(Arc::new(view));
        if planted!(StaleRoute) {
            return;
        }
        // After the view: a thread that reads this version also reads that view.
        self.version.store(next_version(), Ordering::Release);
    }

    pub(crate) fn up(&self, outbox: Outbox) {
        let (name, incarnation) = (outbox.peer.name.clone(), outbox.peer.incarnation);
        let outbox = Arc::new(outbox);
        let mut view = View::clone(&self.view.load());
        view.by_name.insert(name.clone(), outbox.clone());
        view.by_incarnation.insert(incarnation, outbox);
        self.store(view);
        let before = {
            let mut seen = self.seen.lock();
            let before = seen.insert(name, incarnation);
            let before = before.filter(|before| *before != incarnation || planted!(ReconnectIsRestart));
            if seen.len() > RETIRED_MAX {
                let view = self.view.load();
                seen.retain(|name, _| view.by_name.contains_key(name));
            }
            before
        };
        if let Some(before) = before {
            let mut retired = self.retired.lock();
            retired.push_back(before);
            if retired.len() > RETIRED_MAX {
                retired.pop_front();
            }
        }
    }

    /// Removes exactly this connection. A newer one to the same node stays.
    pub(crate) fn down(&self, connection: PeerConnectionId) -> Option<Arc<Outbox>> {
        let mut view = View::clone(&self.view.load());
        let peer = view.by_name.values().find(|peer| peer.connection == connection)?.clone();
        view.by_name.remove(&peer.peer.name);
        if !planted!(OldPidRouted) {
            view.by_incarnation.remove(&peer.peer.incarnation);
        }
        self.store(view);
        Some(peer)
    }

    /// Closes and removes all connections. From now on, sending fails.
    pub(crate) fn clear(&self) {
        let before = self.view.swap(Arc::default());
        self.version.store(next_version(), Ordering::Release);
        for outbox in before.by_name.values() {
            outbox.close();
        }
    }

    pub(crate) fn by_name(&self, name: &str) -> Option<Arc<Outbox>> {
        self.view.load().by_name.get(name).cloned()
    }

    /// Calls `act` with the queue to a node, if it is connected. Each thread caches the last one that it
    /// used, because busy senders mostly send to one node.
    pub(crate) fn with<T>(&self, name: &str, act: impl FnOnce(&Arc<Outbox>) -> T) -> Option<T> {
        self.cached(|peer| peer.name.as_str() == name, || self.by_name(name).ok_or(()), act).ok()
    }

    #[inline]
    fn cached<T, E>(
        &self,
        is_it: impl FnOnce(&NodeId) -> bool,
        find: impl FnOnce() -> Result<Arc<Outbox>, E>,
        act: impl FnOnce(&Arc<Outbox>) -> T,
    ) -> Result<T, E> {
        // Read before the view, so that a cached queue is never older than its version.
        let version = self.version.load(Ordering::Acquire);
        // A reply may be sent while the thread's locals are destroyed.
        if LAST.try_with(|_| ()).is_err() {
            return find().map(|outbox| act(&outbox));
        }
        LAST.with(|place| {
            if let Ok(last) = place.try_borrow()
                && let Some(Last { version: seen, outbox }) = &*last
                && *seen == version
                && is_it(&outbox.peer)
            {
                return Ok(act(outbox));
            }
            let outbox = find()?;
            let result = act(&outbox);
            if let Ok(mut last) = place.try_borrow_mut() {
                *last = Some(Last { version, outbox });
            }
            Ok(result)
        })
    }

    pub(crate) fn by_connection(&self, connection: PeerConnectionId) -> Option<Arc<Outbox>> {
        self.view.load().by_name.values().find(|peer| peer.connection == connection).cloned()
    }

    /// The queue to the node with this incarnation.
    ///
    /// # Errors
    /// [`SendError::StaleIncarnation`] if the node has been restarted since, otherwise
    /// [`SendError::NoConnection`].
    #[inline(always)]
    pub(crate) fn find(&self, incarnation: Incarnation) -> Result<Arc<Outbox>, SendError> {
        self.last_used(incarnation).map_or_else(|| self.look_up(incarnation), Ok)
    }

    /// The queue that this thread has used last, if it leads to this incarnation. Small enough to be inlined.
    #[inline]
    fn last_used(&self, incarnation: Incarnation) -> Option<Arc<Outbox>> {
        let version = self.version.load(Ordering::Acquire);
        let read = |place: &RefCell<Option<Last>>| {
            let last = place.try_borrow().ok()?;
            let Last { version: seen, outbox } = last.as_ref()?;
            (*seen == version && outbox.peer.incarnation == incarnation).then(|| Arc::clone(outbox))
        };
        LAST.try_with(read).ok()?
    }

    #[inline(never)]
    fn look_up(&self, incarnation: Incarnation) -> Result<Arc<Outbox>, SendError> {
        let find = || match self.view.load().by_incarnation.get(&incarnation) {
            Some(outbox) => Ok(outbox.clone()),
            None if self.retired.lock().contains(&incarnation) => Err(SendError::StaleIncarnation),
            None => Err(SendError::NoConnection),
        };
        self.cached(|peer| peer.incarnation == incarnation, find, Arc::clone)
    }

    /// Whether a node is connected that is no client.
    pub(crate) fn has_member(&self) -> bool {
        self.all().iter().any(|outbox| !outbox.peer.is_client())
    }

    pub(crate) fn count(&self) -> usize {
        self.view.load().by_name.len()
    }

    /// All queues, sorted by the peer's name.
    pub(crate) fn all(&self) -> Vec<Arc<Outbox>> {
        let mut all: Vec<_> = self.view.load().by_name.values().cloned().collect();
        all.sort_by(|a, b| a.peer.name.cmp(&b.peer.name));
        all
    }
}
