//! Starting to host a kind of entities.

use std::any::{Any, TypeId};
use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use regatta::ClusterNode;

use crate::caller::call_with_json;
use crate::entity::{AnyEffect, AnyProjection, Durable, Projection, clash_of_forms};
use crate::error::HostError;
use crate::host::{self, Activate, Goodbyes, OutboxSettings, Prepared, Settings};
use crate::placement::{Layout, SHARDS_MAX};
use crate::store::counted::Counted;
use crate::store::roster::admit_host;
use crate::store::{SharedStore, StoreError};
use crate::time::FOREVER;

/// The settings with which a node hosts entities of type `E`. Limits are for this kind, on this node.
///
/// A [`Service`](crate::typed::Service) passes them to the functions of its `settings` and `settings_of`.
#[must_use]
pub struct EntitiesBuilder<E> {
    settings: Settings,
    entity: PhantomData<fn() -> E>,
}

impl<E> EntitiesBuilder<E> {
    /// The number of shards, from 1 to 4,096; the same on all nodes, and for as long as the store exists. Choose ten or more
    /// for each node that the cluster may get. Default 256.
    pub const fn shards(mut self, shards: u32) -> Self {
        self.settings.shards = shards;
        self
    }

    /// An entity stops after this long without a call or timer, and at most a quarter later. Default 2 minutes, at least 4 ms.
    pub fn idle_timeout(mut self, timeout: Duration) -> Self {
        self.settings.idle_timeout = timeout.clamp(Duration::from_millis(4), FOREVER);
        self
    }

    /// Drops a handler that still awaits something after this long. Its call fails and is undone, and a timer fires again after a
    /// minute. What it has done outside of the entity stays. By default there is no limit.
    ///
    /// With or without it, `check` and the log name a handler that has waited for 5 s.
    pub fn handler_timeout(mut self, timeout: Duration) -> Self {
        self.settings.handler_timeout = Some(timeout.min(FOREVER));
        self
    }

    /// How long [`host`](crate::typed::Service::host) waits for a store that is not up yet, and for a projection that stands still. Default 1 minute.
    pub fn start_timeout(mut self, timeout: Duration) -> Self {
        self.settings.start_timeout = timeout.min(FOREVER);
        self
    }

    /// When every worker of the node has been blocked for this long, it gives its shards to other hosts, and they refuse the keys
    /// whose handlers block it. Default 10 s.
    ///
    /// A key that blocks a node again within an hour is refused for ten more minutes. A node that recovers takes shards
    /// again after a pause of 4 s, which doubles up to 64 s if the problem keeps returning.
    pub const fn blocked_timeout(mut self, timeout: Duration) -> Self {
        self.settings.blocked_timeout = timeout;
        self
    }

    /// How many entities are in memory at most, plus one for each shard. With a store, a new one then replaces an idle one of
    /// its shard. Otherwise its call waits. Default 1,000,000.
    pub const fn entities_max(mut self, max: u64) -> Self {
        self.settings.entities_max = max;
        self
    }

    /// The bytes of requests, replies and uncommitted records from which further calls wait. Calls that are already running can
    /// raise the total to twice this. Calls to one entity wait from a sixteenth of it. Default 64 MiB, at least 64 KiB.
    ///
    /// Stored messages in memory may take a quarter of this limit, and further messages wait in the store. An entity
    /// whose handler hangs can fill about 1/64 of that quarter, so set `handler_timeout`.
    pub fn queued_bytes_max(mut self, max: u64) -> Self {
        self.settings.queued_bytes_max = max.max(64 << 10);
        self
    }

    /// The largest stored state, and the largest reply, in CBOR. A call that exceeds it fails, and is undone. Default 1 MiB.
    ///
    /// It also limits the values of an entity's timers together, and the output of an effect. An attempt with a larger output
    /// fails, and is repeated.
    pub const fn state_bytes_max(mut self, max: usize) -> Self {
        self.settings.state_bytes_max = max;
        self
    }

    /// Answers calls that change nothing without asking the store. They are faster, and entities in memory can be read for a
    /// while when the store is away. But after a node was suspended for longer than a lease, they may get old state.
    /// So may the calls on the node that has taken the shard over. If another cluster uses the same store, calls may get old
    /// state for the few seconds until the nodes notice that.
    ///
    /// A node with a roster asks the store again as soon as its lease there has ended.
    pub const fn reads_on_lease(mut self) -> Self {
        self.settings.reads_on_lease = true;
        self
    }

    /// Gives handlers a value, such as a client of another service: see [`Context::extension`](crate::typed::Context::extension).
    pub fn extension(mut self, value: impl Any + Send + Sync) -> Self {
        self.settings.extensions.push(Box::new(value));
        self
    }

    /// How many messages and effects of all kinds may wait in the store. From then on, calls and timers that would add one
    /// wait. Stored messages are always handled. Default 1,000,000, at least 1.
    ///
    /// A host can take about 14 s to notice what other hosts have added.
    pub fn backlog_max(mut self, max: u64) -> Self {
        self.settings.outbox.backlog_max = max.max(1);
        self
    }

    /// How much one handler may send, request and emit, with about 150 bytes more for each. One commit carries all of it. For
    /// more, have the entity send itself a message for each further page. Default four times [`state_bytes_max`](Self::state_bytes_max),
    /// which is enough for 20,000 short messages.
    pub const fn outbox_bytes_max(mut self, max: usize) -> Self {
        self.settings.outbox.bytes_max = Some(max);
        self
    }

    /// The bytes that the [ids of requests](crate::typed::Client::call_once) may take in each shard, with their requests and replies. Above it, a
    /// call with a new id is refused until older ones expire: to forget an id early would let its repeat take effect. Default 1 GiB.
    pub const fn request_bytes_max(mut self, max: u64) -> Self {
        self.settings.outbox.request_bytes_max = max;
        self
    }

    /// `check` reports a message or an effect that has waited this long, and a projection that lags this much. Default 1 minute.
    ///
    /// With a large backlog, it can take several more minutes until overdue work is reported.
    pub const fn overdue_after(mut self, time: Duration) -> Self {
        self.settings.outbox.overdue_after = time;
        self
    }

    /// How often a message to these entities may fail before it is parked. The pause in between doubles from about a second to
    /// a minute. Default 10, which takes three to four minutes.
    pub const fn message_attempts(mut self, attempts: u32) -> Self {
        self.settings.outbox.message_attempts = attempts;
        self
    }

    /// Whether these entities may handle a message before it is known to be committed, which saves a read and often a commit. If the
    /// message turns out not to be committed, the handler is undone, but not what it has done outside of Regatta.
    ///
    /// By default they may, unless the kind has an [`extension`](Self::extension). Turn it off if a handler of messages or replies
    /// reaches the outside in another way, such as through a `static` or [`Context::runtime`](crate::typed::Context::runtime).
    ///
    /// A message is read from the store anyway if it has more than about 3.5 KiB, if its receiver is busy, or after a failure.
    pub const fn direct_messages(mut self, allows: bool) -> Self {
        self.settings.outbox.direct_messages = Some(allows);
        self
    }

    /// An event of the feed expires when it is this old, or when its shard has this many later ones. Default 7 days and 100,000.
    ///
    /// Only a host of the kind deletes expired events, request ids and the keys of deleted entities. They stay while no host runs.
    pub const fn feed_retention(mut self, age: Duration, events_per_shard: u64) -> Self {
        self.settings.outbox.feed_age_max = age;
        self.settings.outbox.feed_events_max = events_per_shard;
        self
    }
}

/// An [`EntitiesBuilder`] of any type, with what its type declares.
pub(crate) struct AnyKind {
    pub(crate) name: &'static str,
    entity: TypeId,
    /// The types of the effects that need a function, and their names. Two kinds may use one name for different types.
    effects: &'static [TypeId],
    effect_names: &'static [&'static str],
    /// A request that could be taken for one of the entity's earlier form.
    clash: Option<&'static str>,
    activate: Activate,
    settings: Settings,
}

impl AnyKind {
    /// With the default settings, and without a store.
    pub(crate) fn of<E: Durable>() -> Self {
        let settings = Settings {
            store: None,
            store_errors: Arc::default(),
            shards: 256,
            idle_timeout: Duration::from_secs(120),
            handler_timeout: None,
            start_timeout: Duration::from_secs(60),
            blocked_timeout: Duration::from_secs(10),
            entities_max: 1_000_000,
            queued_bytes_max: 64 << 20,
            state_bytes_max: 1 << 20,
            reads_on_lease: false,
            extensions: Vec::new(),
            outbox: OutboxSettings {
                effects: Vec::new(),
                projections: Vec::new(),
                backlog_max: 1_000_000,
                message_attempts: 10,
                feed_age_max: Duration::from_secs(7 * 24 * 3_600),
                feed_events_max: 100_000,
                bytes_max: None,
                request_bytes_max: 1 << 30,
                overdue_after: Duration::from_secs(60),
                direct_messages: None,
            },
            call_with_json: call_with_json::<E>,
        };
        Self {
            name: E::KIND,
            entity: TypeId::of::<E>(),
            effects: E::EFFECTS,
            effect_names: E::EFFECT_NAMES,
            clash: clash_of_forms::<E>(),
            activate: host::activate::<E>,
            settings,
        }
    }

    pub(crate) fn is_of<E: Durable>(&self) -> bool {
        self.entity == TypeId::of::<E>()
    }

    /// Lets a builder change its settings.
    pub(crate) fn changed<E>(self, change: impl FnOnce(EntitiesBuilder<E>) -> EntitiesBuilder<E>) -> Self {
        Self {
            settings: change(EntitiesBuilder { settings: self.settings, entity: PhantomData }).settings,
            ..self
        }
    }

    pub(crate) fn with_store(mut self, store: Option<&SharedStore>) -> Self {
        let errors = &self.settings.store_errors;
        self.settings.store = store.map(|store| Box::new(Counted::new(store.clone(), errors.clone())) as _);
        self
    }

    pub(crate) fn with_projection<P: Projection>(mut self) -> Self {
        let projections = &mut self.settings.outbox.projections;
        projections.retain(|projection| projection.name != P::NAME);
        projections.push(AnyProjection::of::<P>());
        self
    }

    /// Takes the function of an effect, if the entity lists that.
    pub(crate) fn with_listed_effect(mut self, of_type: TypeId, effect: AnyEffect) -> Self {
        if self.effects.contains(&of_type) {
            let effects = &mut self.settings.outbox.effects;
            effects.retain(|earlier| earlier.name != effect.name);
            effects.push(effect);
        }
        self
    }

    /// Finds the mistakes that need no look at the store or the cluster.
    pub(crate) fn check(&self) -> Result<(), HostError> {
        let Settings { shards, store, outbox, .. } = &self.settings;
        if !(1..=SHARDS_MAX).contains(shards) {
            return Err(HostError::BadShards(*shards));
        }

        let store = store.as_deref();
        if store.is_some_and(|store| store.outbox().is_none()) {
            return Err(StoreError::no_outbox().into());
        }
        if !outbox.projections.is_empty() && store.and_then(|store| store.sql()).is_none() {
            return Err(StoreError::no_sql().into());
        }
        self.mistake().map_or(Ok(()), |text| Err(HostError::Declaration(text)))
    }

    /// Refuses a table that two projections of these kinds list.
    pub(crate) fn check_tables(kinds: &[Self]) -> Result<(), HostError> {
        let mut owners: BTreeMap<&str, String> = BTreeMap::new();
        for kind in kinds {
            for projection in &kind.settings.outbox.projections {
                let name = format!("{}/{}", kind.name, projection.name);
                for &table in projection.tables {
                    let owner = owners.entry(table).or_insert_with(|| name.clone());
                    if *owner != name {
                        return Err(HostError::Declaration(projection.table_taken(kind.name, table, owner)));
                    }
                }
            }
        }
        Ok(())
    }

    /// Opens the store, and waits until the node is ready.
    ///
    /// Goodbyes are noted from this call on, or an owner that leaves during the wait would count as crashed.
    pub(crate) fn prepare(self, node: &ClusterNode) -> impl Future<Output = Result<Prepared, HostError>> {
        self.prepare_with(node, Goodbyes::new(node))
    }

    async fn prepare_with(self, node: &ClusterNode, goodbyes: Goodbyes) -> Result<Prepared, HostError> {
        if !node.knows_cluster_size() {
            return Err(HostError::UnknownSize);
        }

        let kind = self.name;
        let shards = self.settings.shards;
        let mut layout = Layout { shards, store: None };
        if let Some(store) = &self.settings.store {
            if let Some(roster) = store.roster() {
                host::wait_for_store(node, kind, &self.settings, || {
                    Box::pin(admit_host(roster, node.has_roster()))
                })
                .await?;
            }

            let opened =
                host::wait_for_store(node, kind, &self.settings, || store.open(kind, shards)).await?;
            if opened.shards != shards {
                return Err(HostError::OtherShards { kind, stored: opened.shards, given: shards });
            }
            layout.store = Some(opened.id);
        }

        // Before the wait, or a member that hosts nothing could keep this one from becoming ready.
        node.mark_hosting();
        if !host::wait_for_node(node).await {
            return Err(HostError::Leaving);
        }
        if let Some(text) = layout.disagreement(node.runtime(), kind) {
            return Err(HostError::Disagreement(text));
        }
        Prepared::new(node, kind, layout, self.settings, self.activate, goodbyes).await
    }

    fn mistake(&self) -> Option<String> {
        let kind = self.name;
        let outbox = &self.settings.outbox;
        if let Some(name) = self.effect_names.iter().find(|name| outbox.effect(name).is_none()) {
            return Some(format!(
                "`{kind}` lists the effect `{name}`, which has no function; call `effect` on its `Service`"
            ));
        }
        self.clash.map(|name| {
            format!("the request `{name}` of `{kind}` could be taken for its earlier form; choose a name that this lacks, \
                 and first deploy `deny_unknown_fields` if it is a struct of optional fields")
        })
    }
}

impl<E> fmt::Debug for EntitiesBuilder<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EntitiesBuilder").finish_non_exhaustive()
    }
}
