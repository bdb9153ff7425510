//! A service through deploys, rollbacks, restores and an operator's commands: its processes, its audit, and the scenario file of a seed.

use std::collections::BTreeMap;
use std::io::Cursor;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use parking_lot::Mutex;
use regatta::ClusterNode;
use regatta::attach::{EntityAction, GetHealth, OperateEntity};
use regatta_entities::HostError;
use regatta_entities::store::{OutboxStore, SharedStore, Simulated};
use regatta_entities::transfer::{export, import};
use regatta_entities::typed::Service;
use regatta_harness::behaviour::{Behaviours, Inbox, Random, Setup};
use tokio::time::sleep;

use super::rig::jar::{Build, Jar, Order, stored_counts};
use super::rig::{ms, pick};
use crate::kind::Kind;

pub(crate) fn add(behaviours: &mut Behaviours) {
    behaviours.add("jars", host);
    behaviours.add("customer", buy);
    behaviours.add("operator", operate);
    behaviours.add_audit("jars-agree", audit);
    behaviours.add_generator("operations", scenario);
}

/// What outlasts the nodes.
#[derive(Default)]
struct Site {
    store: Mutex<Arc<Simulated>>,
    /// That with which nodes start.
    build: Mutex<Build>,
    /// That of each node.
    builds: Mutex<BTreeMap<String, Build>>,
    nodes: Mutex<BTreeMap<String, Setup>>,
    backup: Mutex<Vec<u8>>,
    /// Whether the next node that starts restores the backup first.
    is_lost: AtomicBool,
    has_operations: AtomicBool,
    is_closed: AtomicBool,
}

impl Site {
    fn store(&self) -> Arc<Simulated> {
        self.store.lock().clone()
    }

    /// Of the nodes that start together, the first to finish its import wins.
    async fn restore(&self) {
        let new = Arc::<Simulated>::default();
        let backup = self.backup.lock().clone();
        while self.is_lost.load(Relaxed) {
            if import(&new, "jar", None, Cursor::new(&backup)).await.is_ok()
                && self.is_lost.swap(false, Relaxed)
            {
                *self.store.lock() = new.clone();
            }
        }
    }
}

/// Hosts, and leaves at its first message.
async fn host(mut inbox: Inbox, setup: Setup) {
    let site = setup.shared::<Site>();
    let node = setup.cluster_node().expect("the node runs");
    let build = *site.build.lock();
    site.builds.lock().insert(setup.node.clone(), build);
    site.nodes.lock().insert(setup.node.clone(), setup.clone());
    site.restore().await;

    let shards = setup.number("shards", 4) as u32;
    let idle = ms(setup.number("idle_ms", 200));
    let service = build.add_to(Service::new()).settings(move |all| all.shards(shards).idle_timeout(idle));
    let hosted = async {
        match service.host(&node, site.store()).await {
            Ok(_) | Err(HostError::Leaving) => std::future::pending().await,
            Err(error) => panic!("{error}"),
        }
    };
    let told = tokio::select! {
        biased;
        told = inbox.next() => told,
        never = hosted => never,
    };
    if told.is_some() {
        node.leave(ms(2_000)).await;
    }
}

async fn buy(inbox: Inbox, setup: Setup) {
    let site = setup.shared::<Site>();
    let runtime = inbox.context.runtime();
    let random = &mut Random::apart(setup.seed, &runtime.incarnation().raw().to_string());
    while !site.is_closed.load(Relaxed) {
        let order = match random.below(3) {
            0 => Order::Add,
            1 => Order::PassOn(any_key(random)),
            _ => Order::Ring(ms(pick(random, &[0, 300, 4_000]))),
        };
        // Whether it has happened, the entity knows.
        let _any_outcome = Kind::<Jar>::new(runtime).call(&any_key(random), order).await;
        sleep(ms(400)).await;
    }
}

/// Does `args.does` at each message. An operation that a fault interrupts is not repeated.
async fn operate(mut inbox: Inbox, setup: Setup) {
    let site = setup.shared::<Site>();
    let node = setup.cluster_node().expect("the node runs");
    let random = &mut Random::apart(setup.seed, &node.runtime().incarnation().raw().to_string());
    while inbox.next().await.is_some() {
        site.has_operations.store(true, Relaxed);
        match setup.text("does").expect("it has a job") {
            "erase" => drop(Kind::<Jar>::new(node.runtime()).erase(&any_key(random)).await),
            "cancel" => act(&node, EntityAction::Cancel, &any_key(random), "").await,
            "delete" => act(&node, EntityAction::Delete, &any_key(random), "").await,
            "rebuild" => act(&node, EntityAction::Rebuild, "", pick(random, &["counts", "totals"])).await,
            "back-up" => {
                let mut lines = Vec::new();
                if export(&site.store(), "jar", &mut lines).await.is_ok() {
                    *site.backup.lock() = lines;
                }
            }
            "lose-store" => site.is_lost.store(!site.backup.lock().is_empty(), Relaxed),
            build => *site.build.lock() = BUILDS.iter().find(|(name, _)| *name == build).expect("a build").1,
        }
    }
}

/// Any outcome is possible under faults.
async fn act(node: &ClusterNode, action: EntityAction, key: &str, name: &str) {
    let mut request = OperateEntity::default();
    request.set_action(action);
    request.kind = "jar".to_owned();
    request.key = key.to_owned();
    request.name = name.to_owned();
    let _any_outcome = node.attach().ask(node.name(), &request).await;
}

/// Holds once no node has a finding, nothing waits, and the projections equal the entities.
///
/// After operations, it does what the findings say, and nothing else. So work that waits unreported stays, and so does a finding whose
/// remedy does not clear it.
async fn audit(setup: Setup) -> Result<(), String> {
    let site = setup.shared::<Site>();
    site.is_closed.store(true, Relaxed);
    let node = setup.cluster_node().ok_or("the node has ended")?;

    let findings = findings(&site).await?;
    if site.has_operations.load(Relaxed) {
        follow(&node, &findings).await;
    }
    if !findings.is_empty() {
        return Err(format!("findings stay: {findings}"));
    }

    let store = site.store();
    match store.backlog(99).await.map_err(|error| error.to_string())? {
        0 => {}
        count => return Err(format!("{count} messages and effects wait unreported")),
    }
    let build = site.builds.lock()[&setup.node];
    let stored = stored_counts(node.runtime()).await.map_err(|error| error.to_string())?;
    let projected =
        build.projected(node.runtime(), &SharedStore::new(store)).await.map_err(|error| error.to_string())?;
    match projected.into_iter().find(|counts| *counts != stored) {
        Some(counts) => Err(format!("a projection has {counts:?}, and the entities have {stored:?}")),
        None => Ok(()),
    }
}

async fn findings(site: &Site) -> Result<String, String> {
    let nodes = Vec::from_iter(site.nodes.lock().values().filter_map(Setup::cluster_node));
    let mut texts = Vec::new();
    for node in nodes {
        let health =
            node.attach().ask(node.name(), &GetHealth {}).await.map_err(|error| error.to_string())?.reply;
        texts.extend(
            health
                .concerns
                .into_iter()
                .filter(|concern| concern.kind == "entities")
                .map(|concern| concern.text),
        );
    }
    Ok(texts.join("; "))
}

async fn follow(node: &ClusterNode, findings: &str) {
    if findings.contains("and this build has 1; upgrade this node, or use `entity rebuild jar totals`") {
        act(node, EntityAction::Rebuild, "", "totals").await;
    }
    if findings.contains("`entity cancel jar --effect ring`") {
        for key in 0..KEYS {
            act(node, EntityAction::Cancel, &key.to_string(), "").await;
        }
    }
}

fn any_key(random: &mut Random) -> String {
    random.below(KEYS).to_string()
}

fn scenario(seed: u64) -> String {
    let random = &mut Random::apart(seed, "operations");
    let order = pick(random, &["fifo", "seeded"]);
    let fault_points = pick(random, &[0.0, 0.0, 0.02]);
    let shards = pick(random, &[1, 2, 5]);
    let idle_ms = pick(random, &[4, 60_000]);

    let has_operations = random.happens(0.85);
    let count = 2 + random.below(3);
    let steps: Vec<_> = (0..count)
        .map(|_| if has_operations && random.happens(0.8) { operation(random) } else { mishap(random) })
        .collect();
    let steps = steps.join(",\n    ");

    let jobs = COMMANDS.into_iter().chain(["back-up", "lose-store"]).chain(BUILDS.map(|(name, _)| name));
    let operators: String = jobs
        .map(|job| {
            format!(
                "    {{ on = 'n1', behaviour = 'operator', label = '{job}', args = {{ does = '{job}' }} }},\n"
            )
        })
        .collect();
    format!(
        r#"about = "After deploys, restores and an operator's commands, each projection equals its entities, and nothing waits unreported."
worlds = ['sim']
timeout = '20min'
calm = "2min"
process_order = '{order}'
fault_points = {fault_points}
node = [{{ name = "n", count = 3, expect_nodes = 3 }}]
process = [
    {{ on = "n", behaviour = "jars", args = {{ shards = {shards}, idle_ms = {idle_ms} }} }},
    {{ on = "n", behaviour = "customer" }},
{operators}]
step = [
    {{ sleep = "5s" }},
    {steps},
]
expect = [{{ id = "jars-agree", history = "jars-agree" }}, {{ id = "no-panic", history = "no-panic" }}]
"#
    )
}

fn operation(random: &mut Random) -> String {
    match random.below(5) {
        0 | 1 => {
            let (build, _) = pick(random, &BUILDS);
            let restarts =
                if random.happens(0.7) { rolling_restart(random) } else { FULL_RESTART.to_owned() };
            format!("{{ act = '{build}' }}, {{ sleep = '1ms' }}, {restarts}")
        }
        2 => format!(
            "{{ act = 'back-up' }}, {{ sleep = '2s' }}, {{ act = 'lose-store' }}, {{ sleep = '1ms' }}, {FULL_RESTART}"
        ),
        _ => format!(
            "{{ act = '{}' }}, {{ sleep = '{}ms' }}",
            pick(random, &COMMANDS),
            pick(random, &[5, 2_000])
        ),
    }
}

/// What happens to a service without an operator's doing anything to its data or its build.
fn mishap(random: &mut Random) -> String {
    if random.happens(0.3) { rolling_restart(random) } else { super::transfers::strike(random) }
}

fn rolling_restart(random: &mut Random) -> String {
    let restart = |node| {
        let leave = if random.happens(0.7) {
            format!("{{ act = 'jars@{node}' }}, {{ sleep = '2100ms' }}, ")
        } else {
            String::new()
        };
        format!(
            "{leave}{{ stop = {{ node = '{node}' }} }}, {{ start = {{ node = '{node}' }} }}, {{ sleep = '4s' }}"
        )
    };
    ["n1", "n2", "n3"].map(restart).join(",\n    ")
}

const FULL_RESTART: &str = "{ stop = { node = 'n' } }, { start = { node = 'n' } }, { sleep = '5s' }";
const COMMANDS: [&str; 4] = ["erase", "cancel", "delete", "rebuild"];
const BUILDS: [(&str, Build); 4] = [
    ("without-effects", Build::WithoutEffects),
    ("without-projections", Build::WithoutProjections),
    ("first-build", Build::First),
    ("second-build", Build::Second),
];
/// Few, so that an operation meets a key that is in use.
const KEYS: u64 = 6;
