//! Finds handlers that wait for each other, and fails one of their calls.
//!
//! A call from a handler names its entity, and the host of the callee lists it. A handler whose call has no reply soon follows
//! these lists backwards from its own entity: who waits for it, and who for those. If that leads to its own call, there is a
//! cycle. Of its calls that are still in a queue, the youngest is withdrawn, and so has no effect.

use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use regatta::{CallError, Pid, Runtime, ServerRef};
use serde::{Deserialize, Serialize};

use super::concerns::Concern;
use super::job::{Resident, Responder};
use super::shard::Shard;
use super::shared::Host;
use super::steward::{self, Question, Reply};
use crate::placement::stewards_group;
use crate::protocol::{Answer, Ask, Attempt, Place, RequestId};
use crate::time::sleep;

tokio::task_local! {
    /// The entity whose handler runs.
    pub(super) static HANDLING: Arc<Resident>;
}

/// A call that a handler is about to make.
pub(crate) struct Nesting {
    caller: Arc<Resident>,
    kind: &'static str,
    shard: Pid,
    /// That of the shard's host.
    steward: Pid,
}

/// The nested calls that the entities of a host have not handled yet, by key and by a number of the host.
#[derive(Default)]
pub(super) struct Waiters(Mutex<BTreeMap<(Arc<str>, u64), Entry>>);

struct Entry {
    waiter: Waiter,
    responder: Responder,
}

/// A handler that waits for an entity.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Waiter {
    from: Place,
    id: RequestId,
    /// Whether the entity has not begun to handle its call.
    is_queued: bool,
}

/// Lists a nested call until it is dropped. The list has its responder.
pub(crate) struct Listed {
    host: Arc<Host>,
    index: (Arc<str>, u64),
}

impl Nesting {
    /// `None` outside of a handler, and if the owner of the shard is unknown or of a release without stewards.
    pub(crate) fn current(runtime: &Runtime, kind: &'static str, shard: impl Fn() -> String) -> Option<Self> {
        let caller = HANDLING.try_with(Arc::clone).ok()?;
        let host =
            Some(&caller.term.host).filter(|host| host.runtime.incarnation() == runtime.incarnation())?;
        let shard = host.node.whereis_global_pid(&shard())?;
        let mut stewards = runtime.group_members(stewards_group(kind)).into_iter();
        let steward = stewards.find(|steward| steward.incarnation() == shard.incarnation())?;
        Some(Self { caller, kind, shard, steward })
    }

    pub(crate) async fn call(
        self,
        key: &str,
        attempt: Attempt,
        timeout: Duration,
    ) -> Result<Answer, CallError> {
        let host = &self.caller.term.host;
        let steward = *host.steward.get().expect("it starts before any shard");
        let from = Place { steward, kind: host.kind.to_owned(), key: self.caller.key.to_string() };
        let to = Place { steward: self.steward, kind: self.kind.to_owned(), key: key.to_owned() };

        let id = attempt.id;
        let ask = Ask::Nested { key: key.to_owned(), attempt, from: Box::new(from.clone()) };
        let shard = ServerRef::<Shard>::from_pid(self.shard);
        tokio::select! {
            biased;
            answer = host.runtime.call_timeout(&shard, ask, timeout) => answer,
            never = watch(host, &from, &to, id) => match never {},
        }
    }
}

/// Has the call withdrawn if it closes a cycle. The callee's host then answers it.
async fn watch(host: &Host, from: &Place, to: &Place, id: RequestId) -> Infallible {
    let mut pause = LOOK_FIRST;
    loop {
        sleep(&host.runtime, pause).await;
        pause = LOOK_EVERY.min(2 * pause);

        if let Some(path) = find(host, from, to, id).await {
            steward::ask(host, to.steward, Question::Withdraw { key: to.key.clone(), id, path }).await;
        }
    }
}

/// The entities of a cycle in which the call `id` is the one to fail.
async fn find(host: &Host, from: &Place, to: &Place, id: RequestId) -> Option<String> {
    let mut seen = vec![from.clone()];
    // Each entity that waits for `from`, with the way from it to there.
    let mut next = VecDeque::from([(from.clone(), name(from))]);

    while let Some((place, path)) = next.pop_front() {
        for waiter in waiters_of(host, &place, to, id).await {
            if waiter.id == id && waiter.is_queued && place == *to {
                return Some(format!("{} -> {path}", name(from)));
            }
            let is_younger = waiter.is_queued && waiter.id > id;
            if !is_younger && !seen.contains(&waiter.from) && seen.len() < ENTITIES_MAX {
                seen.push(waiter.from.clone());
                next.push_back((waiter.from.clone(), format!("{} -> {path}", name(&waiter.from))));
            }
        }
    }
    None
}

async fn waiters_of(host: &Host, place: &Place, to: &Place, id: RequestId) -> Vec<Waiter> {
    if host.steward.get() == Some(&place.steward) {
        return host.waiters.of(&place.key, to, id);
    }
    match steward::ask(host, place.steward, Question::Waiters { key: place.key.clone(), to: to.clone(), id })
        .await
    {
        Some(Reply::Waiters(waiters)) => waiters,
        _ => Vec::new(),
    }
}

fn name(place: &Place) -> String {
    format!("{}/{}", place.kind, place.key).escape_debug().collect()
}

impl Waiters {
    /// Those that still wait for an entity. The call `id` and the entity `to` come first, so that no crowd hides a cycle of two.
    pub(super) fn of(&self, key: &str, to: &Place, id: RequestId) -> Vec<Waiter> {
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
pub(super) fn withdraw(host: &Host, key: &str, id: RequestId, path: &str) {
    let key = Arc::<str>::from(key);
    let is_meant = |_: &_, entry: &mut Entry| entry.waiter.id == id && entry.waiter.is_queued;
    let found = host.waiters.0.lock().extract_if((key.clone(), 0)..=(key, u64::MAX), is_meant).next();
    let Some((_, entry)) = found else { return };

    let path = &path[..path.floor_char_boundary(PATH_BYTES_MAX)];
    host.figures.cycles.add(1);
    host.occurred(Concern::Cycle, path.replace(char::is_control, " "));
    entry.responder.answer(Answer::Cycle(path.to_owned()));
}

impl Listed {
    pub(super) fn new(resident: &Resident, from: Place, id: RequestId, responder: Responder) -> Self {
        let host = resident.term.host.clone();
        let index = (resident.key.clone(), host.runtime.new_reference().raw());
        let entry = Entry { waiter: Waiter { from, id, is_queued: true }, responder };
        host.waiters.0.lock().insert(index.clone(), entry);
        Self { host, index }
    }

    /// From now on, the call is not withdrawn. Returns whether its caller still waits, or `None` if it was withdrawn.
    pub(super) fn begin(&self) -> Option<bool> {
        self.host.waiters.0.lock().get_mut(&self.index).map(|entry| {
            entry.waiter.is_queued = false;
            entry.responder.is_awaited()
        })
    }

    /// Takes the call off the list, and returns its responder.
    pub(super) fn end(&self) -> Responder {
        self.host.waiters.0.lock().remove(&self.index).map_or_else(Responder::none, |entry| entry.responder)
    }
}

impl Drop for Listed {
    fn drop(&mut self) {
        drop(self.end());
    }
}

/// The pause between two searches doubles from the first of these to the second.
const LOOK_FIRST: Duration = Duration::from_millis(20);
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// That one search visits, and that it learns of from one entity.
const ENTITIES_MAX: usize = 64;
const PATH_BYTES_MAX: usize = 1_024;
