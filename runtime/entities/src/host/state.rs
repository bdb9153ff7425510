//! What the processes of one host share.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use regatta::{ClusterNode, NodeName, Pid, Runtime};
use tokio::sync::Notify;

use super::health::blockers::Blockers;
use super::health::concerns::{Concern, Concerns, LASTS};
use super::health::figures::{Count, Figures};
use super::health::outbox_figures::OutboxFigures;
use super::health::stuck::Waiting;
use super::health::usage::Busiest;
use super::outbox::state::Outbox;
use super::settings::Settings;
use super::terms::care::Turns;
use super::terms::term::Term;
use super::terms::waiters::Waiters;
use crate::placement::{Layout, mix, operation_servers_group};
use crate::record::WorkId;
use crate::store::StoreError;
use crate::store::erased::AnyStore;

pub(crate) struct Host {
    pub(crate) kind: &'static str,
    /// The same, for writes.
    pub(crate) shared_kind: Arc<str>,
    pub(crate) layout: Layout,
    pub(crate) settings: Settings,
    pub(crate) node: ClusterNode,
    pub(crate) runtime: Runtime,
    pub(crate) peer_server: OnceLock<Pid>,
    pub(crate) query_server: OnceLock<Pid>,
    pub(crate) figures: Figures,
    pub(crate) concerns: Concerns,
    /// The terms of the shards that take calls.
    pub(crate) open: Mutex<BTreeMap<u32, Weak<Term>>>,
    /// Has the alarm look at once.
    pub(crate) alarm: Notify,
    pub(crate) waiting: Waiting,
    pub(crate) waiters: Waiters,
    pub(crate) blockers: Blockers,
    pub(crate) busiest: Busiest,
    /// The current bound on the rows of a batch. Only the committer changes it.
    pub(crate) batch_rows: Count,
    pub(crate) turns: Turns,
    /// Whether the kind has an outbox in the store. It keeps that if a later build has none.
    pub(crate) has_tables: bool,
    /// Tells that it has got one since this host has started.
    pub(crate) got_tables: Notify,
    pub(crate) outbox: Option<Outbox>,
    pub(crate) outbox_figures: OutboxFigures,
    other_kinds: Mutex<BTreeSet<&'static str>>,
    store_recovered_at: Mutex<Option<Instant>>,
    failure_logged_at: Mutex<Option<Instant>>,
}

impl Host {
    pub(crate) fn new(
        kind: &'static str,
        layout: Layout,
        settings: Settings,
        node: &ClusterNode,
        has_tables: bool,
    ) -> Self {
        let runtime = node.runtime().clone();
        Self {
            kind,
            shared_kind: kind.into(),
            layout,
            batch_rows: Count::default(),
            turns: Turns::default(),
            has_tables,
            got_tables: Notify::new(),
            outbox_figures: OutboxFigures::default(),
            outbox: settings.outbox.is_enabled.then(|| Outbox::new(kind, layout.shards, &settings.outbox)),
            settings,
            node: node.clone(),
            busiest: Busiest::new(runtime.clock().now()),
            runtime,
            peer_server: OnceLock::new(),
            query_server: OnceLock::new(),
            figures: Figures::default(),
            concerns: Concerns::new(kind),
            open: Mutex::default(),
            alarm: Notify::new(),
            waiting: Waiting::default(),
            waiters: Waiters::default(),
            blockers: Blockers::default(),
            other_kinds: Mutex::default(),
            store_recovered_at: Mutex::default(),
            failure_logged_at: Mutex::default(),
        }
    }

    pub(crate) fn store(&self) -> Option<&dyn AnyStore> {
        self.settings.store.as_deref()
    }

    pub(crate) fn now(&self) -> Instant {
        self.runtime.clock().now()
    }

    /// The wall clock.
    pub(crate) fn now_us(&self) -> u64 {
        self.runtime.clock().unix_us()
    }

    /// This time, less a random part of up to one `parts`-th of it, so that what has failed together is not tried together.
    pub(crate) fn jittered(&self, time: Duration, parts: u32) -> Duration {
        let random = mix(self.runtime.incarnation().raw() ^ self.runtime.new_reference().raw());
        time - time.mul_f64(random as f64 / u64::MAX as f64) / parts
    }

    /// An id that follows from nothing.
    pub(crate) fn new_work_id(&self) -> WorkId {
        let number = self.runtime.new_reference().raw();
        WorkId::from_number(u128::from(self.runtime.incarnation().raw()) << u64::BITS | u128::from(number))
    }

    pub(crate) fn terms(&self) -> Vec<Arc<Term>> {
        self.open.lock().values().filter_map(Weak::upgrade).collect()
    }

    /// The term of a shard, if it is open here.
    pub(crate) fn term(&self, shard: u32) -> Option<Arc<Term>> {
        self.open.lock().get(&shard)?.upgrade().filter(|term| !term.is_over())
    }

    /// An entity in a sentence.
    pub(crate) fn the(&self, key: &str) -> String {
        format!("the {} `{}`", self.kind, key.escape_debug())
    }

    /// An entity as an argument at the prompt.
    pub(crate) fn argument(&self, key: &str) -> String {
        let entity = format!("{}/{}", self.kind, key.escape_debug());
        let is_plain = entity.chars().all(|char| char.is_alphanumeric() || "/-_.@:".contains(char));
        if is_plain { entity } else { format!("'{entity}'") }
    }

    /// Fails while the node has no lease in its roster. For shards, that is as if it did not reach the store.
    pub(crate) fn require_lease(&self) -> Result<(), StoreError> {
        if self.node.has_lease() {
            Ok(())
        } else {
            Err(StoreError::new("the node has not reached the store for a lease"))
        }
    }

    /// Notes how an operation of the store has ended.
    pub(crate) fn noted<T>(&self, concern: Concern, result: Result<T, StoreError>) -> Result<T, StoreError> {
        let was_failing = self.concerns.set(concern, result.as_ref().err().map(ToString::to_string));
        match &result {
            Ok(_) if was_failing => *self.store_recovered_at.lock() = Some(self.now()),
            Ok(_) => {}
            Err(error) => {
                self.figures.store_errors.add(1);
                let recovered_at = *self.store_recovered_at.lock();
                if !was_failing && recovered_at.is_some_and(|at| self.now() < at + LASTS) {
                    self.occurred(Concern::Unsteady, error.to_string());
                }
            }
        }
        result
    }

    pub(crate) fn occurred(&self, concern: Concern, text: String) {
        self.concerns.occurred(concern, text, self.now());
    }

    /// The advice with which the finding of a timer ends.
    pub(crate) fn timer_remedy(&self, key: &str) -> String {
        format!("see `entity waiting {}`", self.argument(key))
    }

    /// Ends the finding of a timer of this key, which would otherwise last until the timer's next try.
    pub(crate) fn note_timers_changed(&self, key: &str) {
        self.concerns.remedied(Concern::Timer, &self.timer_remedy(key));
    }

    /// Whether another node takes shards of the kind.
    pub(crate) fn has_other_hosts(&self) -> bool {
        let balancers = self.runtime.group_members(self.layout.group(self.kind));
        balancers.iter().any(|balancer| balancer.incarnation() != self.runtime.incarnation())
    }

    /// A host of the kind with release 0.1.3 or an earlier one, which has no operation server.
    pub(crate) fn older_host(&self) -> Option<NodeName> {
        let servers = self.runtime.group_members(operation_servers_group(self.kind));
        let mut balancers = self.runtime.group_members(self.layout.group(self.kind)).into_iter();
        let older = balancers
            .find(|balancer| servers.iter().all(|server| server.incarnation() != balancer.incarnation()))?;
        self.runtime.node_of(older)
    }

    /// Counts what an entity could not handle, and logs one failure a second.
    pub(crate) fn failed(&self, reason: &str) {
        self.figures.failures.add(1);

        let now = self.now();
        let mut logged_at = self.failure_logged_at.lock();
        if logged_at.is_none_or(|at| now >= at + Duration::from_secs(1)) {
            *logged_at = Some(now);
            tracing::warn!(
                kind = self.kind,
                so_far = self.figures.failures.value(),
                "{}",
                reason.escape_debug()
            );
        }
    }
}
