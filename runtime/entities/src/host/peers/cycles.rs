//! Finds handlers that wait for each other, and fails one of their calls.
//!
//! A call from a handler names its entity, and the host of the callee lists it. A handler whose call has no reply soon follows
//! these lists backwards from its own entity: who waits for it, and who for those. If that leads to its own call, there is a
//! cycle. Of its calls that are still in a queue, the youngest is withdrawn, and so has no effect.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use regatta::{CallError, Pid, Runtime, ServerRef};

use super::peer_server::{self, Question, Reply};
use crate::host::Host;
use crate::host::shards::shard::Shard;
use crate::host::terms::job::ActiveEntity;
use crate::host::terms::waiters::{ENTITIES_MAX, HANDLING, Waiter};
use crate::placement::peer_servers_group;
use crate::protocol::{Answer, Ask, Attempt, Place, RequestId};
use crate::time::sleep;

/// A call that a handler is about to make.
pub(crate) struct Nesting {
    caller: Arc<ActiveEntity>,
    kind: &'static str,
    shard: Pid,
    /// That of the shard's host.
    peer_server: Pid,
}

impl Nesting {
    /// `None` outside of a handler, and if the owner of the shard has no known peer server.
    pub(crate) fn current(runtime: &Runtime, kind: &'static str, shard: Pid) -> Option<Self> {
        let caller = HANDLING.try_with(Arc::clone).ok()?;
        if caller.term.host.runtime.incarnation() != runtime.incarnation() {
            return None;
        }
        let mut peer_servers = runtime.group_members(peer_servers_group(kind)).into_iter();
        let peer_server =
            peer_servers.find(|peer_server| peer_server.incarnation() == shard.incarnation())?;
        Some(Self { caller, kind, shard, peer_server })
    }

    pub(crate) async fn call(
        self,
        key: &str,
        attempt: Attempt,
        timeout: Duration,
    ) -> Result<Answer, CallError> {
        let host = &self.caller.term.host;
        let peer_server = *host.servers.peer.get().expect("it starts before any shard");
        let from = Place { peer_server, kind: host.kind.to_owned(), key: self.caller.key.to_string() };
        let to = Place { peer_server: self.peer_server, kind: self.kind.to_owned(), key: key.to_owned() };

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
            peer_server::ask(host, to.peer_server, Question::Withdraw { key: to.key.clone(), id, path })
                .await;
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
    if host.servers.peer.get() == Some(&place.peer_server) {
        return host.terms.waiters.of(&place.key, to, id);
    }
    match peer_server::ask(
        host,
        place.peer_server,
        Question::Waiters { key: place.key.clone(), to: to.clone(), id },
    )
    .await
    {
        Some(Reply::Waiters(waiters)) => waiters,
        _ => Vec::new(),
    }
}

fn name(place: &Place) -> String {
    format!("{}/{}", place.kind, place.key).escape_debug().collect()
}

/// The pause between two searches doubles from the first of these to the second.
const LOOK_FIRST: Duration = Duration::from_millis(20);
const LOOK_EVERY: Duration = Duration::from_secs(1);
