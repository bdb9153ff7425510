//! The value through which the processes of one host reach each other's state.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use regatta::instrument::entities::has_shortcuts;
use regatta::{ClusterNode, Pid, Runtime};
use regatta_text::name_text;

use super::health::Health;
use super::health::findings::argument;
use super::outbox::state::Outbox;
use super::settings::Settings;
use super::siblings::{CommitStatus, Siblings};
use super::terms::Terms;
use super::terms::goodbyes::Goodbyes;
use crate::placement::{Layout, mix};
use crate::record::WorkId;
use crate::store::erased::AnyStore;
use crate::store::{JointStore, StoreError};

/// One kind of entities on one node.
pub(crate) struct Host {
    // These never change.
    pub(crate) kind: &'static str,
    /// The same, for writes.
    pub(crate) shared_kind: Arc<str>,
    pub(crate) layout: Layout,
    pub(crate) settings: Settings,
    pub(crate) node: ClusterNode,
    pub(crate) runtime: Runtime,
    pub(crate) servers: Servers,
    pub(crate) siblings: Arc<Siblings>,
    /// False only in a test. Every message is then read from the store, and new ids belong to any shard.
    pub(crate) has_shortcuts: bool,

    // Each of these belongs to the folder of its type.
    pub(crate) health: Health,
    pub(crate) commits: CommitStatus,
    pub(crate) terms: Terms,
    pub(crate) outbox: Option<Outbox>,
}

/// The servers of a host that other nodes call. Each is set once, when it is spawned.
#[derive(Default)]
pub(crate) struct Servers {
    pub(crate) peer: OnceLock<Pid>,
    pub(crate) query: OnceLock<Pid>,
}

impl Host {
    pub(crate) fn new(
        kind: &'static str,
        layout: Layout,
        settings: Settings,
        node: &ClusterNode,
        goodbyes: Goodbyes,
    ) -> Self {
        let joint = settings.store.as_deref().and_then(AnyStore::joint);
        let siblings = joint.map(|store| store.sharing().of(node.runtime().incarnation().raw()));
        Self {
            kind,
            siblings: siblings.unwrap_or_default(),
            has_shortcuts: has_shortcuts(),
            shared_kind: kind.into(),
            layout,
            outbox: settings.store.is_some().then(|| Outbox::new(kind, layout.shards, &settings.outbox)),
            settings,
            node: node.clone(),
            runtime: node.runtime().clone(),
            servers: Servers::default(),
            health: Health::new(kind, node.runtime()),
            commits: CommitStatus::default(),
            terms: Terms::new(goodbyes),
        }
    }

    pub(crate) fn store(&self) -> Option<&dyn AnyStore> {
        self.settings.store.as_deref()
    }

    pub(crate) fn joint_store(&self) -> Option<&dyn JointStore> {
        self.store()?.joint()
    }

    /// Whether its entities may handle messages that are not read from the store.
    pub(crate) fn takes_direct_messages(&self) -> bool {
        let allows = self.settings.outbox.direct_messages.unwrap_or(self.settings.extensions.is_empty());
        allows && self.has_shortcuts && self.joint_store().is_some()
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

    /// An entity in a sentence.
    pub(crate) fn describe(&self, key: &str) -> String {
        format!("the {} `{}`", self.kind, name_text(key))
    }

    /// An entity as an argument at the prompt.
    pub(crate) fn argument(&self, key: &str) -> String {
        argument(&self.health.findings.target(key))
    }

    /// Fails while the node has no lease in its roster. For shards, that is as if it did not reach the store.
    pub(crate) fn require_lease(&self) -> Result<(), StoreError> {
        if self.node.has_lease() {
            Ok(())
        } else {
            Err(StoreError::new("the node has not reached the store for a lease"))
        }
    }

    /// The advice with which the finding of a timer ends.
    pub(crate) fn timer_remedy(&self, key: &str) -> String {
        format!("see `entity waiting {}`", self.argument(key))
    }

    /// Whether another node takes shards of the kind.
    pub(crate) fn has_other_hosts(&self) -> bool {
        let balancers = self.runtime.group_members(self.layout.group(self.kind));
        balancers.iter().any(|balancer| balancer.incarnation() != self.runtime.incarnation())
    }
}
