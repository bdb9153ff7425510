//! Searches for other nodes as long as the node runs.
//!
//! The node asks a [`Discovery`] for addresses, dials those that it does not know, and repeats that: often while it has no
//! connection, rarely afterwards, so that two halves of a cluster that started apart find each other eventually. Further
//! members are learnt from connected nodes, and lost members are dialled again without any discovery.
//!
//! Each discovery has a search of its own, so a slow one delays no other. A search remembers nothing about an address:
//! one that has led to the node itself may be a balancer's, and lead to another node next time.

use std::collections::BTreeSet;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use regatta_proto::host::ConnectError;
use regatta_proto::id::NodeName;

use super::discovery::Discovery;
use crate::actor::foreign;
use crate::clock::Clock;
use crate::cluster::core::Core;
use crate::cluster::events::{EventsError, NodeChange, NodeEvents};
use crate::cluster::node::MemberStatus;
use crate::cluster::state::life::Stage;

/// The search with one discovery.
pub(crate) struct Search {
    core: Weak<Core>,
    node: NodeName,
    clock: Arc<dyn Clock>,
    events: NodeEvents,
    discovery: Arc<dyn Discovery>,
    /// Whether the node has no other discovery.
    is_only: bool,
    /// What was logged last, so that a lasting state is logged once.
    logged: Option<Failure>,
    was_slow: bool,
}

/// Why a search found no node.
#[derive(PartialEq, Eq)]
enum Failure {
    /// The discovery returned this error.
    Source(String),
    /// The node is alone, and its dials ended like this.
    Dials(String),
}

impl Search {
    /// The search of a node that has only this discovery.
    pub(crate) fn new(core: &Arc<Core>, discovery: Arc<dyn Discovery>) -> Self {
        Self {
            core: Arc::downgrade(core),
            node: core.id.name.clone(),
            clock: core.runtime.clock().clone(),
            events: core.events.subscribe(),
            discovery,
            is_only: true,
            logged: None,
            was_slow: false,
        }
    }

    /// The searches of a node.
    pub(crate) fn all(core: &Arc<Core>, discoveries: Vec<Arc<dyn Discovery>>) -> impl Iterator<Item = Self> {
        let is_only = discoveries.len() == 1;
        discoveries.into_iter().map(move |discovery| Self { is_only, ..Self::new(core, discovery) })
    }

    pub(crate) async fn run(mut self) {
        let Some(mut life) = self.core.upgrade().map(|core| core.life.subscribe()) else { return };
        tokio::select! {
            biased;
            _ = life.wait_for(|life| *life >= Stage::Closing) => {}
            () = self.repeat() => {}
        }
    }

    async fn repeat(&mut self) {
        let mut pause = ALONE_FIRST;
        let mut misses_member = false;
        let mut is_first = true;
        loop {
            let found = self.ask().await;
            let Some(core) = self.core.upgrade() else { return };
            let failure = match found {
                Ok(addrs) => self.dial(&core, addrs).await.filter(|_| !core.peers.has_member()),
                Err(error) => Some(Failure::Source(error.to_string())),
            };
            self.note(failure);
            if std::mem::take(&mut is_first) {
                core.life.first_searches.fetch_sub(1, Ordering::Relaxed);
                core.changed();
            }

            let next = match (core.peers.has_member(), misses_member) {
                (false, _) => pause.min(ALONE_MAX),
                (true, true) => pause.min(TOGETHER),
                (true, false) => TOGETHER,
            };
            pause = 2 * next;
            // Keeps nodes that were started together from searching at the same moments.
            let jitter =
                fastrand::Rng::with_seed(core.id.incarnation.raw() ^ core.awaited.number()).u32(..256);
            drop(core);

            let clock = self.clock.clone();
            let has_lost = tokio::select! {
                biased;
                () = sleep(&*clock, next - next * jitter / 1_024) => false,
                () = self.member_lost() => true,
            };
            if has_lost {
                misses_member = true;
                pause = AFTER_LOSS;
                // One search stands for all that are lost by then.
                let until_then = async {
                    loop {
                        self.member_lost().await;
                    }
                };
                tokio::select! {
                    biased;
                    () = sleep(&*clock, AFTER_LOSS - AFTER_LOSS * jitter / 1_024) => {}
                    () = until_then => {}
                }
            }
        }
    }

    /// Waits until a member has left or is down. It may be a seed that restarts, and that has no seeds of its own.
    async fn member_lost(&mut self) {
        loop {
            match self.events.next().await.map(|event| event.change) {
                Ok(NodeChange::Left | NodeChange::Down { .. }) | Err(EventsError::Missed(_)) => return,
                Ok(_) => {}
                Err(EventsError::Ended) => std::future::pending().await,
            }
        }
    }

    async fn ask(&mut self) -> io::Result<Vec<SocketAddr>> {
        let discovery = self.discovery.clone();
        let mut answer = pin!(async {
            let found = foreign::catch_async(async { discovery.addresses().await }).await;
            found.unwrap_or_else(|panic| Err(io::Error::other(format!("it panicked: {panic}"))))
        });

        tokio::select! {
            biased;
            found = &mut answer => {
                self.was_slow = false;
                return found;
            }
            () = sleep(&*self.clock, SLOW_AFTER) => {}
        }
        if !std::mem::replace(&mut self.was_slow, true) {
            let source = self.source();
            tracing::warn!(node = %self.node, source, after = ?SLOW_AFTER, "a source of seeds is slow; no other waits for it");
        }

        tokio::select! {
            biased;
            found = answer => found,
            () = sleep(&*self.clock, ANSWER_WITHIN - SLOW_AFTER) => {
                Err(io::Error::other(format!("no answer within {} s", ANSWER_WITHIN.as_secs())))
            }
        }
    }

    /// Dials all addresses that are not known yet, concurrently. Returns why none of them led to a node.
    async fn dial(&self, core: &Arc<Core>, addrs: Vec<SocketAddr>) -> Option<Failure> {
        let mut known: BTreeSet<SocketAddr> = core.read_engine(|engine| {
            let members = engine.members().filter(|member| member.status == MemberStatus::Up);
            let connected = engine.connections().map(|connection| connection.addr);
            connected.chain(members.flat_map(|member| member.addrs)).collect()
        });
        known.insert(core.addresses.bound);
        known.extend(&core.addresses.advertised);
        let wanted: BTreeSet<SocketAddr> =
            addrs.into_iter().take(ADDRS_MAX).filter(|addr| !known.contains(addr)).collect();

        let dials: Vec<_> = wanted.into_iter().map(|addr| (addr, core.dial(addr))).collect();
        let mut is_found = false;
        let mut errors = Vec::new();
        for (addr, dial) in dials {
            match dial.await {
                Ok(_) => is_found = true,
                Err(ConnectError::SelfDial(_)) => {}
                Err(error) => errors.push(format!("{addr}: {error}")),
            }
        }

        // Among several seeds, one is usually the node itself.
        if errors.is_empty() && self.is_only {
            errors.push("discovery returned no address of another node".to_owned());
        }
        errors.truncate(ERRORS_MAX);
        (!is_found && !errors.is_empty()).then(|| Failure::Dials(errors.join("; ")))
    }

    /// Logs why no node was found, if that has changed.
    fn note(&mut self, failure: Option<Failure>) {
        if failure == self.logged {
            return;
        }

        let node = &self.node;
        let source = self.source();
        match &failure {
            Some(Failure::Source(cause)) => {
                tracing::warn!(%node, source, cause, "a source of seeds has failed, and is asked again");
            }
            Some(Failure::Dials(cause)) => {
                let remedy = "none for the first node; otherwise check that a node runs at a discovered address and that \
                              UDP packets reach it";
                tracing::warn!(%node, source, cause, remedy, "the search for other nodes found none and goes on");
            }
            None => {}
        }
        self.logged = failure;
    }

    fn source(&self) -> String {
        foreign::catch(|| self.discovery.describe()).unwrap_or_else(|panic| format!("(it panicked: {panic})"))
    }
}

async fn sleep(clock: &dyn Clock, time: Duration) {
    let mut timer = clock.timer();
    timer.set(clock.now() + time);
    poll_fn(|cx| timer.poll(cx)).await;
}

/// The pause between two searches while the node has no connection. Each is twice as long as the last.
const ALONE_FIRST: Duration = Duration::from_millis(250);
const ALONE_MAX: Duration = Duration::from_secs(5);
/// The pause while it has connections.
const TOGETHER: Duration = Duration::from_secs(30);
/// The first pause after a member has gone. They then double, up to the usual one.
const AFTER_LOSS: Duration = Duration::from_secs(1);
/// When a discovery that has not answered is logged, and when it is given up.
const SLOW_AFTER: Duration = Duration::from_secs(2);
const ANSWER_WITHIN: Duration = Duration::from_secs(60);
/// How many addresses of one result are used.
const ADDRS_MAX: usize = 1_024;
/// How many errors a log line about a search has.
const ERRORS_MAX: usize = 5;
