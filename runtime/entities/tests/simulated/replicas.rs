//! Nodes that meet in the store: what each runs, and a database that comes and goes.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use futures_util::future::join_all;
use regatta::cluster::{FencingToken, NotReady, Quorum};
use regatta::{ClusterNode, always, sometimes};
use regatta_entities::store::{RosterStore, SharedStore, Simulated};
use regatta_entities::{EntitiesBuilder, HostError};
use regatta_harness::behaviour::{Behaviours, Inbox, Setup};
use serde::Deserialize;
use tokio::time::sleep;

use super::environments::{Environment, OTHER_KEYS, copy_roster, lists};
use super::way::{Faults, Way};
use crate::kind::{Hosting, Kind};
use crate::{Counter, KEYS, Operation};

pub(crate) fn add(behaviours: &mut Behaviours) {
    behaviours.set_roster(|setup| {
        Environment::assign(setup);
        SharedStore::new(Way::of(setup))
    });
    behaviours.add("host-and-lead", host_and_lead);
    behaviours.add("database", database);
}

/// Hosts counters, and is a candidate for the name `leader`. Those in the argument `callers` do neither. Leaves when it is told to.
///
/// It has the state `ready` as the node has, `unable` if it says that it cannot use the store, `served` while every key answers,
/// and `leads` while it has the name.
async fn host_and_lead(mut inbox: Inbox, setup: Setup) {
    let node = setup.cluster_node().expect("the node runs");
    if Environment::of(&setup) == Environment::Other {
        return host_apart(&setup, &node).await;
    }
    let is_host = !lists(&setup, "callers");
    if is_host {
        let leading = setup.clone();
        node.run_unique("leader", Quorum::default(), move |_, token| lead(leading.clone(), token))
            .expect("it is a name");
    }

    let mut hosting = hosting(&setup);
    if setup.number("reads_on_lease", 0) == 1 {
        hosting = hosting.set(EntitiesBuilder::reads_on_lease);
    }
    let serve = async {
        let hosted = if is_host { hosting.host(&node).await } else { Ok(Kind::new(node.runtime())) };
        match hosted {
            Ok(counters) => probe(&setup, counters).await,
            Err(HostError::Leaving) => std::future::pending().await,
            Err(error) => panic!("{error}"),
        }
    };

    tokio::select! {
        biased;
        () = serve => {}
        () = report_readiness(&setup, &node) => {}
        _ = inbox.next() => drop(node.leave(Duration::from_secs(2)).await),
    }
}

fn hosting(setup: &Setup) -> Hosting<Counter> {
    Hosting::on(Way::of(setup))
        .shards(setup.number("shards", 6) as u32)
        .set(|it| it.start_timeout(Duration::MAX))
}

/// Hosts the counters of the other environment, and changes them. It has the state `apart` while every key answers.
async fn host_apart(setup: &Setup, node: &ClusterNode) {
    copy_roster(setup).await;
    let Ok(counters) = hosting(setup).host(node).await else { return };

    let keys: Vec<String> = (0..KEYS).map(|key| format!("{OTHER_KEYS}-{key}")).collect();
    loop {
        let replies = join_all(keys.iter().map(|key| counters.call(key, Operation::Add))).await;
        setup.report_state("apart", replies.iter().all(Result::is_ok));
        sleep(Duration::from_millis(500)).await;
    }
}

async fn probe(setup: &Setup, counters: Kind<Counter>) {
    let counters = counters.with_timeout(Duration::from_secs(1));
    let keys: Vec<String> = (0..KEYS).map(|key| format!("key-{key}")).collect();
    loop {
        let replies = join_all(keys.iter().map(|key| counters.call(key, Operation::Read))).await;
        setup.report_state("served", replies.iter().all(Result::is_ok));
        sleep(Duration::from_millis(500)).await;
    }
}

async fn report_readiness(setup: &Setup, node: &ClusterNode) {
    loop {
        let readiness = node.readiness();
        setup.report_state("ready", readiness.is_ready());
        let names_store = || readiness.to_string().contains("`counter`");
        setup.report_state("unable", readiness.reasons().contains(&NotReady::Unable) && names_store());
        sleep(TICK).await;
    }
}

/// A resource that refuses tokens below the highest that it has seen.
#[derive(Default)]
struct Fence(AtomicU64);

/// Writes to the fence until it is killed.
async fn lead(setup: Setup, token: FencingToken) {
    let Some(node) = setup.cluster_node() else { return };
    let fence = setup.shared::<Fence>();
    let _leads = Leads::begin(&setup);

    let before = fence.0.fetch_max(token.raw(), Relaxed);
    always!(token.raw() > before || !node.has_lease(), "a new holder has a higher token");
    sometimes!(before > 0, "a name has a second holder");

    let mut had_lease = true;
    loop {
        sleep(TICK).await;
        let has_lease = node.has_lease();
        always!(fence.0.load(Relaxed) == token.raw() || !has_lease, "a holder with a lease has no successor");
        // After a pause, the process may run once before its node's timers do.
        always!(has_lease || had_lease, "a unique process ends with the lease of its node");
        had_lease = has_lease;
    }
}

/// The state `leads`, which also ends when the process is killed.
struct Leads<'a>(&'a Setup);

impl<'a> Leads<'a> {
    fn begin(setup: &'a Setup) -> Self {
        setup.report_state("leads", true);
        Self(setup)
    }
}

impl Drop for Leads<'_> {
    fn drop(&mut self) {
        self.0.report_state("leads", false);
    }
}

/// What the database does at a message.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Outage {
    hold_ms: u64,
    /// Those that do not reach it.
    nodes: Vec<String>,
    /// Whether they get an error only after 5 s.
    is_silent: bool,
    /// The nodes that may not write records.
    may_not_write: Vec<String>,
    /// How many more connections it takes.
    free_connections: Option<usize>,
    /// What each operation takes.
    delay_ms: u64,
}

impl Outage {
    fn apply(&self, setup: &Setup) {
        let faults = setup.shared::<Faults>();
        faults.is_silent.store(self.is_silent, Relaxed);
        *faults.cut.lock() = self.nodes.iter().cloned().collect();
        *faults.may_not_write.lock() = self.may_not_write.iter().cloned().collect();
        setup.shared::<Simulated>().set_delay(Duration::from_millis(self.delay_ms));

        let mut connections = faults.connections.lock();
        connections.max = self.free_connections.map(|free| connections.open + free);
    }
}

/// At each message, begins the next of the argument `outages`.
///
/// It has the state `rows-N` while the roster has N rows, and `idle` if the last 3 s have seen at most four writes for each of them.
async fn database(mut inbox: Inbox, setup: Setup) {
    let faults = setup.shared::<Faults>();
    // A crash of this node must not make an outage last for ever.
    Outage::default().apply(&setup);
    let outages: Option<Vec<Outage>> =
        serde_json::from_value(setup.args["outages"].clone()).expect("a list of outages");

    let fail = async {
        for outage in outages.unwrap_or_default() {
            inbox.next().await;
            outage.apply(&setup);
            sleep(Duration::from_millis(outage.hold_ms)).await;
            Outage::default().apply(&setup);
        }
    };
    tokio::join!(fail, watch_roster(&setup, &faults));
}

async fn watch_roster(setup: &Setup, faults: &Faults) {
    let store = setup.shared::<Simulated>();
    let mut count = 0;
    loop {
        sleep(Duration::from_secs(3)).await;
        let Ok(rows) = store.read_roster(0).await else { continue };

        setup.report_state(&format!("rows-{count}"), count == rows.len());
        count = rows.len();
        setup.report_state(&format!("rows-{count}"), true);
        setup.report_state("idle", faults.roster_writes.swap(0, Relaxed) <= 4 * count as u64);
    }
}

/// Short against a lease, and against the time in which a name changes hands.
const TICK: Duration = Duration::from_millis(50);
