//! The nodes and the store of a drill or a test, and what an operator sees of them. `purse`, `pad` and `jar` are their entities.

/// An `always!` that shows both values.
macro_rules! same {
    ($actual:expr, $expected:expr, $promise:literal) => {{
        let actual = &$actual;
        let expected = &$expected;
        regatta::always!(actual == expected, $promise, "{actual:?} instead of {expected:?}");
    }};
}

pub(crate) mod jar;
pub(crate) mod mail;
pub(crate) mod pad;
pub(crate) mod purse;

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use regatta::attach::{EntityReport, EntityView, GetHealth, Health, InspectEntities, Request};
use regatta::{ClusterNode, always};
use regatta_console::{Command, Console};
use regatta_entities::store::Simulated;
use regatta_entities::typed::Durable;
use regatta_entities::{Cause, EntitiesBuilder, EntityError};
use regatta_harness::behaviour::{Behaviours, Inbox, Random, Setup};
use tokio::time::{Instant, sleep};

use super::way::{Faults, Way};
use super::{drills, promises};
use crate::kind::{Hosting, Kind};
use mail::with_effects;
use purse::KIND;

/// A drill or a test.
pub(crate) type Body = fn(Rig) -> BoxFuture<'static, ()>;

/// The nodes that have started.
type Members = Mutex<Vec<Setup>>;

pub(crate) fn add(behaviours: &mut Behaviours) {
    behaviours.add("member", member);
    behaviours.add("drill", run);
    behaviours.add("promise", run);
}

pub(crate) fn pick<T: Clone>(random: &mut Random, all: &[T]) -> T {
    all[random.below(all.len() as u64) as usize].clone()
}

async fn member(_: Inbox, setup: Setup) {
    setup.shared::<Members>().lock().push(setup);
}

/// Runs the drill or test `args.of` at its first message, and then takes the name `done`.
async fn run(mut inbox: Inbox, setup: Setup) {
    inbox.next().await;
    // Files that a345edf7 wrote call each of them a drill.
    let name = setup.text("of").unwrap_or_default();
    let body = drills::find(name).or_else(|| promises::find(name)).expect("`of` names a drill or a test");
    setup.cluster_node().expect("the node runs").ready().await;
    let members = std::mem::take(&mut *setup.shared::<Members>().lock());
    body(Rig::new(members)).await;

    let pid = regatta::actor::current().expect("this is a process");
    setup.cluster_node().expect("the node runs").register_global("done", pid);
    std::future::pending::<()>().await;
}

/// The body runs on node 0.
pub(crate) struct Rig {
    pub(crate) random: Random,
    pub(crate) nodes: Vec<ClusterNode>,
    pub(crate) store: Arc<Simulated>,
    pub(crate) faults: Arc<Faults>,
    pub(crate) shards: u32,
    pub(crate) has_store: bool,
    setups: Vec<Setup>,
}

impl Rig {
    fn new(mut setups: Vec<Setup>) -> Self {
        setups.sort_by(|one, other| one.node.cmp(&other.node));
        let mut random = Random::apart(setups[0].seed, "drill");
        Self {
            shards: pick(&mut random, &[1, 2, 5]),
            random,
            nodes: setups.iter().filter_map(Setup::cluster_node).collect(),
            store: setups[0].shared(),
            faults: setups[0].shared(),
            has_store: true,
            setups,
        }
    }

    pub(crate) fn pick<T: Clone>(&mut self, all: &[T]) -> T {
        pick(&mut self.random, all)
    }

    /// That of the `member` on node 0.
    pub(crate) fn setup(&self) -> &Setup {
        &self.setups[0]
    }

    pub(crate) fn hosting<E: Durable>(&self, node: usize) -> Hosting<E> {
        let setup = self.setups[node].clone();
        let hosting = if self.has_store { Hosting::on(Way::of(&setup)) } else { Hosting::in_memory() };
        with_effects(hosting).shards(self.shards).set(|it| it.extension(setup).direct_messages(true))
    }

    pub(crate) fn caller<E: Durable>(&self) -> Kind<E> {
        Kind::new(self.nodes[0].runtime())
    }

    /// Returns when the node begins to take shards. `host` also waits for their owners, so a test would miss the moves.
    pub(crate) async fn host_on<E: Durable>(&self, node: usize, hosting: Hosting<E>) {
        let node = &self.nodes[node];
        let keeper = format!("entities/{}", E::KIND);
        let mut hosted = pin!(hosting.host(node));
        let error = poll_fn(|context| match hosted.as_mut().poll(context) {
            Poll::Pending if node.runtime().whereis(&keeper).is_some() => Poll::Ready(None),
            poll => poll.map(Result::err),
        });
        same!(error.await, None, "a node that agrees with the others hosts");
    }

    /// Hosts on all nodes with these settings, and waits until the shards are spread.
    pub(crate) async fn host<E: Durable>(
        &self,
        set: impl FnOnce(EntitiesBuilder<E>) -> EntitiesBuilder<E> + Clone + Send + 'static,
    ) -> Kind<E> {
        self.host_with(|it| it.set(set.clone())).await
    }

    /// The same, for effects and projections.
    pub(crate) async fn host_with<E: Durable>(&self, change: impl Fn(Hosting<E>) -> Hosting<E>) -> Kind<E> {
        let all = Vec::from_iter(0..self.nodes.len());
        for node in &all {
            self.host_on(*node, change(self.hosting(*node))).await;
        }
        self.spread(&all, ms(3_000)).await;
        self.caller()
    }

    /// Waits until these hosts have all shards, each within a tenth of the mean or next to it.
    pub(crate) async fn spread(&self, hosts: &[usize], within: Duration) {
        let deadline = Instant::now() + within;
        let shards = u64::from(self.shards);
        let count = hosts.len() as u64;
        let is_fair = |load: &u64| (load * count).abs_diff(shards) <= (shards / 10).max(count - 1);
        loop {
            sleep(ms(100)).await;
            let mut loads = Vec::new();
            for host in hosts {
                loads.push(self.gauge_of(*host, "shards").await);
            }

            let is_spread = loads.iter().sum::<u64>() == shards && loads.iter().all(is_fair);
            if is_spread || Instant::now() >= deadline {
                always!(is_spread, "shards spread evenly in time", "{loads:?} of {shards} after {within:?}");
                return;
            }
        }
    }

    pub(crate) fn owners(&self) -> Vec<Option<String>> {
        self.owners_of(KIND)
    }

    pub(crate) fn owners_of(&self, kind: &str) -> Vec<Option<String>> {
        (0..self.shards)
            .map(|shard| self.nodes[0].whereis_global(&format!("entities/{kind}/{shard}")))
            .collect()
    }

    /// The sum over all nodes.
    pub(crate) async fn gauge(&self, name: &str) -> u64 {
        let mut sum = 0;
        for node in 0..self.nodes.len() {
            sum += self.gauge_of(node, name).await;
        }
        sum
    }

    /// Demands that some node has a concern with this text.
    pub(crate) async fn reports(&self, text: &str) {
        let concerns = self.concerns().await;
        always!(concerns.contains(text), "trouble is reported", "`{text}` is not in `{concerns}`");

        for node in 0..self.nodes.len() {
            let concerns = self.health(node).await.concerns;
            for command in concerns.into_iter().filter_map(|concern| concern.command) {
                same!(Command::parse(&command).err(), None, "the prompt takes the command of a finding");
            }
        }
    }

    /// Demands that there is no concern, and nothing under way.
    pub(crate) async fn is_at_rest(&self) {
        same!(self.concerns().await, "", "trouble is reported only while it lasts");
        same!(self.gauge("queued_bytes").await, 0, "calls that have ended hold no bytes");
    }

    pub(crate) async fn concerns(&self) -> String {
        let mut texts = Vec::new();
        for node in 0..self.nodes.len() {
            let concerns = self.health(node).await.concerns.into_iter();
            texts.extend(concerns.filter(|concern| concern.kind == "entities").map(|concern| concern.text));
        }
        texts.join("; ")
    }

    /// What the prompt on node 0 shows for a command, with single spaces.
    pub(crate) async fn prompt(&self, command: &str) -> String {
        let node = &self.nodes[0];
        let shown =
            Console::new(node.attach(), node.name()).run(&Command::parse(command).expect("a command")).await;
        shown.to_string().split_whitespace().collect::<Vec<_>>().join(" ")
    }

    /// Demands that the prompt shows these texts.
    pub(crate) async fn shows(&self, command: &str, texts: &[&str]) {
        let shown = self.prompt(command).await;
        let missing = texts.iter().find(|text| !shown.contains(**text));
        always!(missing.is_none(), "the prompt tells what is so", "`{command}` lacks {missing:?}: {shown}");
    }

    /// A gauge of the outbox, summed over all nodes.
    pub(crate) async fn outbox_gauge(&self, name: &str) -> u64 {
        let mut sum = 0;
        for node in 0..self.nodes.len() {
            sum += self
                .health(node)
                .await
                .gauges
                .get(&format!("regatta_outbox_{name}"))
                .copied()
                .unwrap_or_default();
        }
        sum
    }

    /// What the owner of a key says about it.
    pub(crate) async fn show(&self, key: &str) -> EntityReport {
        let request = inspect(EntityView::Entity, key);
        let owner = self.ask(0, &request).await.owner;
        let node = self.nodes.iter().position(|node| Some(node.name()) == owner.as_deref());
        self.ask(node.expect("the shard has an owner"), &request).await
    }

    pub(crate) async fn ask<R: Request>(&self, node: usize, request: &R) -> R::Reply {
        let node = &self.nodes[node];
        node.attach().ask(node.name(), request).await.expect("a node answers itself").reply
    }

    async fn gauge_of(&self, node: usize, name: &str) -> u64 {
        self.health(node).await.gauges.get(&format!("regatta_entities_{name}")).copied().unwrap_or_default()
    }

    async fn health(&self, node: usize) -> Health {
        self.ask(node, &GetHealth {}).await
    }
}

pub(crate) fn inspect(view: EntityView, key: &str) -> InspectEntities {
    let mut request = InspectEntities::default();
    request.set_view(view);
    request.kind = KIND.to_owned();
    request.key = key.to_owned();
    request
}

/// The cause of a failure, and whether the call may have happened.
pub(crate) fn failure(result: Result<u64, EntityError>) -> Option<(Cause, bool)> {
    result.err().map(|error| (error.cause().clone(), error.may_have_happened()))
}

/// Demands a failure with this text.
pub(crate) fn fails_with(result: &Result<u64, EntityError>, text: &str) {
    let has_text = result.as_ref().is_err_and(|error| error.to_string().contains(text));
    always!(has_text, "a call fails with its reason", "`{text}` is not in {result:?}");
}

pub(crate) const fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}
