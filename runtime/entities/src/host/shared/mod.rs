//! What the processes of one host share.

pub(crate) mod alarm;
pub(crate) mod blockers;
pub(crate) mod concerns;
pub(crate) mod failure;
pub(crate) mod figures;
pub(crate) mod heads;
pub(crate) mod job;
pub(crate) mod outbox;
pub(crate) mod outbox_figures;
pub(crate) mod settings;
pub(crate) mod spans;
pub(crate) mod stuck;
pub(crate) mod term;
pub(crate) mod usage;
pub(crate) mod waiters;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use regatta::{ClusterNode, Pid, Runtime};
use tokio::sync::Notify;

use self::blockers::Blockers;
use self::concerns::{Concern, Concerns, LASTS};
use self::figures::Figures;
use self::outbox::Outbox;
use self::settings::Settings;
use self::stuck::Waiting;
use self::term::Term;
use self::usage::Busiest;
use self::waiters::Waiters;
use crate::placement::Layout;
use crate::store::StoreError;
use crate::store::erased::AnyStore;

pub(crate) struct Host {
    pub(crate) kind: &'static str,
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
    pub(crate) outbox: Option<Outbox>,
    store_recovered_at: Mutex<Option<Instant>>,
    failure_logged_at: Mutex<Option<Instant>>,
}

impl Host {
    pub(crate) fn new(kind: &'static str, layout: Layout, settings: Settings, node: &ClusterNode) -> Self {
        let runtime = node.runtime().clone();
        Self {
            kind,
            layout,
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
