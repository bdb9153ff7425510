//! What the processes of one host share.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use regatta::attach::OperateEntity;
use regatta::cluster::{Blocked, Report, Reporter};
use regatta::{ClusterNode, Pid, Runtime};
use tokio::sync::Notify;

use super::blocked::{self, Blockers};
use super::concerns::{Concern, Concerns, LASTS};
use super::cycles::Waiters;
use super::figures::Figures;
use super::job::Term;
use super::outbox::{Outbox, OutboxSettings};
use super::stuck::Waiting;
use super::usage::Busiest;
use crate::entity::Extensions;
use crate::placement::Layout;
use crate::store::StoreError;
use crate::store::erased::AnyStore;

/// What the [builder](crate::EntitiesBuilder) sets.
pub(crate) struct Settings {
    pub(crate) store: Option<Box<dyn AnyStore>>,
    pub(crate) shards: u32,
    pub(crate) idle_timeout: Duration,
    pub(crate) handler_timeout: Option<Duration>,
    pub(crate) start_timeout: Duration,
    pub(crate) blocked_timeout: Duration,
    pub(crate) entities_max: u64,
    pub(crate) queued_bytes_max: u64,
    pub(crate) state_bytes_max: usize,
    pub(crate) reads_on_lease: bool,
    pub(crate) extensions: Extensions,
    pub(crate) outbox: OutboxSettings,
    pub(crate) call_with_json: CallWithJson,
}

type CallWithJson = fn(&Runtime, OperateEntity) -> BoxFuture<'static, Result<Vec<u8>, String>>;

pub(crate) struct Host {
    pub(super) kind: &'static str,
    pub(super) layout: Layout,
    pub(super) settings: Settings,
    pub(super) node: ClusterNode,
    pub(super) runtime: Runtime,
    pub(super) steward: OnceLock<Pid>,
    pub(super) clerk: OnceLock<Pid>,
    pub(super) figures: Figures,
    pub(super) concerns: Concerns,
    /// The terms of the shards that take calls.
    pub(super) open: Mutex<BTreeMap<u32, Weak<Term>>>,
    /// Has the alarm look at once.
    pub(super) alarm: Notify,
    pub(super) waiting: Waiting,
    pub(super) waiters: Waiters,
    pub(super) blockers: Blockers,
    pub(super) busiest: Busiest,
    pub(super) outbox: Option<Outbox>,
    store_recovered_at: Mutex<Option<Instant>>,
    failure_logged_at: Mutex<Option<Instant>>,
}

impl Host {
    pub(super) fn new(kind: &'static str, layout: Layout, settings: Settings, node: &ClusterNode) -> Self {
        let runtime = node.runtime().clone();
        Self {
            kind,
            layout,
            outbox: settings.outbox.is_enabled.then(|| Outbox::new(kind, layout.shards, &settings.outbox)),
            settings,
            node: node.clone(),
            busiest: Busiest::new(runtime.clock().now()),
            runtime,
            steward: OnceLock::new(),
            clerk: OnceLock::new(),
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

    pub(super) fn store(&self) -> Option<&dyn AnyStore> {
        self.settings.store.as_deref()
    }

    pub(super) fn now(&self) -> Instant {
        self.runtime.clock().now()
    }

    pub(super) fn terms(&self) -> Vec<Arc<Term>> {
        self.open.lock().values().filter_map(Weak::upgrade).collect()
    }

    /// The term of a shard, if it is open here.
    pub(super) fn term(&self, shard: u32) -> Option<Arc<Term>> {
        self.open.lock().get(&shard)?.upgrade().filter(|term| !term.is_over())
    }

    /// An entity in a sentence.
    pub(super) fn the(&self, key: &str) -> String {
        format!("the {} `{}`", self.kind, key.escape_debug())
    }

    /// Notes how an operation of the store has ended.
    pub(super) fn noted<T>(&self, concern: Concern, result: Result<T, StoreError>) -> Result<T, StoreError> {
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

    pub(super) fn occurred(&self, concern: Concern, text: String) {
        self.concerns.occurred(concern, text, self.now());
    }

    /// Counts what an entity could not handle, and logs one failure a second.
    pub(super) fn failed(&self, reason: &str) {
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

impl Reporter for Host {
    fn report(&self, report: &mut Report) {
        self.figures.report(report, self.kind, self.open.lock().len());
        self.outbox.iter().for_each(|outbox| outbox.figures.report(report, self.kind));
        let of_store = self.store().map(AnyStore::concerns).unwrap_or_default();
        let of_store = of_store.into_iter().map(|text| format!("the store of `{}`: {text}", self.kind));
        for text in self.concerns.sentences().into_iter().chain(of_store) {
            report.concern("entities", text);
        }
    }

    fn on_blocked(&self, blocked: &Blocked) {
        blocked::give_up(self, blocked);
    }
}
