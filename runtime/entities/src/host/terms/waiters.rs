//! The nested calls that the entities of a host have not handled yet. The search for cycles reads these lists.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::job::{ActiveEntity, Responder};
use crate::host::Host;
use crate::host::health::findings::Concern;
use crate::protocol::{Answer, Place, RequestId};

tokio::task_local! {
    /// The entity whose handler runs.
    pub(crate) static HANDLING: Arc<ActiveEntity>;
}

/// The nested calls that the entities of a host have not handled yet, by key and by a number of the host.
#[derive(Default)]
pub(crate) struct Waiters(Mutex<BTreeMap<(Arc<str>, u64), Entry>>);

struct Entry {
    waiter: Waiter,
    responder: Responder,
}

/// A handler that waits for an entity.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Waiter {
    pub(crate) from: Place,
    pub(crate) id: RequestId,
    /// Whether the entity has not begun to handle its call.
    pub(crate) is_queued: bool,
}

/// Lists a nested call until it is dropped. The list has its responder.
pub(crate) struct ListedCall {
    host: Arc<Host>,
    index: (Arc<str>, u64),
}

impl Waiters {
    /// Those that still wait for an entity. The call `id` and the entity `to` come first, so that no crowd hides a cycle of two.
    pub(crate) fn of(&self, key: &str, to: &Place, id: RequestId) -> Vec<Waiter> {
        let key = Arc::<str>::from(key);
        let entries = self.0.lock();
        let own = entries.range((key.clone(), 0)..=(key, u64::MAX)).map(|(_, entry)| entry);

        let is_sought = |entry: &&Entry| entry.waiter.id == id || entry.waiter.from == *to;
        let ordered = own.clone().filter(is_sought).chain(own.filter(|entry| !is_sought(entry)));
        ordered
            .filter(|entry| entry.responder.is_awaited())
            .map(|entry| entry.waiter.clone())
            .take(ENTITIES_MAX)
            .collect()
    }
}

/// Fails a call that is still in its queue.
pub(crate) fn withdraw(host: &Host, key: &str, id: RequestId, path: &str) {
    let key = Arc::<str>::from(key);
    let is_meant = |_: &_, entry: &mut Entry| entry.waiter.id == id && entry.waiter.is_queued;
    let found =
        host.terms.waiters.0.lock().extract_if((key.clone(), 0)..=(key.clone(), u64::MAX), is_meant).next();
    let Some((_, entry)) = found else { return };

    let path = &path[..path.floor_char_boundary(PATH_BYTES_MAX)];
    host.health.figures.cycles.add(1);
    host.health.note_incident_of(&key, Concern::Cycle, path.to_owned());
    entry.responder.answer(Answer::Cycle(path.to_owned()));
}

impl ListedCall {
    pub(crate) fn new(entity: &ActiveEntity, from: Place, id: RequestId, responder: Responder) -> Self {
        let host = entity.term.host.clone();
        let index = (entity.key.clone(), host.runtime.new_reference().raw());
        let entry = Entry { waiter: Waiter { from, id, is_queued: true }, responder };
        host.terms.waiters.0.lock().insert(index.clone(), entry);
        Self { host, index }
    }

    /// From now on, the call is not withdrawn. Returns whether its caller still waits, or `None` if it was withdrawn.
    pub(crate) fn begin(&self) -> Option<bool> {
        self.host.terms.waiters.0.lock().get_mut(&self.index).map(|entry| {
            entry.waiter.is_queued = false;
            entry.responder.is_awaited()
        })
    }

    /// Takes the call off the list, and returns its responder.
    pub(crate) fn end(&self) -> Responder {
        self.host
            .terms
            .waiters
            .0
            .lock()
            .remove(&self.index)
            .map_or_else(Responder::none, |entry| entry.responder)
    }
}

impl Drop for ListedCall {
    fn drop(&mut self) {
        drop(self.end());
    }
}

/// That one search visits, and that it learns of from one entity.
pub(crate) const ENTITIES_MAX: usize = 64;
/// The path comes from another node, and goes into the log.
const PATH_BYTES_MAX: usize = 1_024;
