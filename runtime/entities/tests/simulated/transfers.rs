//! The bank under faults: its processes, and the scenario file of a seed.

use std::time::Duration;

use regatta_entities::HostError;
use regatta_entities::store::Simulated;
use regatta_entities::typed::Durable;
use regatta_harness::behaviour::{Behaviours, Client, Failure, Inbox, Random, Setup};
use regatta_harness::linear::{self, Keyed};

use super::rig::pick;
use super::way::Way;
use crate::bank::{self, Giro, Order, Readers, Savings};
use crate::kind::{Hosting, Kind};

pub(crate) fn add(behaviours: &mut Behaviours) {
    let transfers = linear::from_fn(0, |count: &mut u64, _: &Order| {
        *count += 1;
        *count
    });
    behaviours.add("bank", host);
    behaviours.add("reader", read);
    behaviours.add("rebuilder", rebuild);
    behaviours.add_client("payer", Keyed(transfers), draw, perform);
    behaviours.add_audit("books", async |setup| {
        let node = setup.cluster_node().ok_or("the node has ended")?;
        let audit = bank::audit(node.runtime(), &setup.shared::<Simulated>(), &setup.shared()).await;
        match audit.map_err(|error| error.to_string())? {
            0 => Err("no transfer has been made".to_owned()),
            _ => Ok(()),
        }
    });
    behaviours.add_generator("transfers", scenario);
}

/// Hosts, and leaves at its first message.
async fn host(mut inbox: Inbox, setup: Setup) {
    let node = setup.cluster_node().expect("the node runs");
    match bank::host(&node, hosting(&setup, 0), hosting(&setup, setup.number("more_shards", 1) as u32)).await
    {
        Ok(()) | Err(HostError::Leaving) => {}
        Err(error) => panic!("{error}"),
    }
    if inbox.next().await.is_some() {
        node.leave(Duration::from_secs(2)).await;
    }
}

fn hosting<E: Durable>(setup: &Setup, more_shards: u32) -> Hosting<E> {
    let setup = setup.clone();
    Hosting::on(Way::of(&setup)).set(move |it| {
        it.shards(setup.number("shards", 4) as u32 + more_shards)
            .idle_timeout(Duration::from_millis(setup.number("idle_ms", 200)))
            .entities_max(setup.number("entities_max", u64::MAX))
            .backlog_max(setup.number("backlog_max", u64::MAX))
    })
}

async fn read(inbox: Inbox, setup: Setup) {
    let readers = setup.shared::<Readers>();
    bank::read(
        inbox.context.runtime(),
        &readers.0[setup.number("index", 0) as usize],
        setup.number("events", 7),
    )
    .await;
}

async fn rebuild(mut inbox: Inbox, setup: Setup) {
    while inbox.next().await.is_some() {
        bank::rebuild(&setup.shared::<Simulated>()).await;
    }
}

fn draw(random: &mut Random) -> (String, Order) {
    let from = format!("{}/{}", pick(random, &[Giro::KIND, Savings::KIND]), random.below(4));
    let to = random.below(4).to_string();
    (from, Order::Transfer { to, is_savings: random.happens(0.5), cents: 2 + random.below(1 << 40) as i64 })
}

/// Calls to savings accounts have ids.
async fn perform(client: Client, (from, order): (String, Order)) -> Result<u64, Failure> {
    let runtime = client.context.runtime();
    let replied = match from.split_once('/').expect("it has a kind") {
        (Giro::KIND, key) => Kind::<Giro>::new(runtime).call(key, order).await,
        (_, key) => {
            let id = format!("{}-{}", runtime.incarnation().raw(), runtime.new_reference().raw());
            Kind::<Savings>::new(runtime).call_once(key, &id, order).await
        }
    };
    replied.map_err(|error| Failure::new(error.may_have_happened(), &error))
}

fn scenario(seed: u64) -> String {
    let random = &mut Random::apart(seed, "transfers");
    let order = pick(random, &["fifo", "seeded"]);
    let fault_points = pick(random, &[0.0, 0.02, 0.02, 0.1]);
    let shards = pick(random, &[1, 2, 4]);
    let idle_ms = pick(random, &[4, 200, 60_000]);
    let entities_max = pick(random, &[1, 1_000, 1_000]);
    let backlog_max = pick(random, &[10, 1_000, 1_000]);
    let every_ms = pick(random, &[100, 300]);
    let events = pick(random, &[1, 7, 1_000]);
    let more_shards = pick(&mut Random::apart(seed, "layout"), &[0, 1]);
    let joint = pick(&mut Random::apart(seed, "joint"), &[0, 1, 1, 1, 1, 1]);

    let mut steps: Vec<String> = (0..2 + random.below(2)).map(|_| strike(random)).collect();
    for step in [JOIN, LEAVE, REBUILD] {
        if random.happens(0.5) {
            steps.insert(random.below(steps.len() as u64 + 1) as usize, step.to_owned());
        }
    }
    let steps = steps.join(",\n    ");
    // Most runs keep the shortcuts, which have the most rules to break.
    let has_shortcuts = random.happens(0.85);

    format!(
        r#"about = "Under faults, money is conserved, and each message and event counts once and in order."
worlds = ['sim']
timeout = '20min'
calm = "2min"
process_order = '{order}'
entity_shortcuts = {has_shortcuts}
fault_points = {fault_points}
node = [{{ name = "n", count = 3, expect_nodes = 3 }}, {{ name = "late", expect_nodes = 3, start = "manual" }}]
process = [
    {{ on = ["n", "late"], behaviour = "bank", args = {{ shards = {shards}, idle_ms = {idle_ms}, entities_max = {entities_max}, backlog_max = {backlog_max}, joint = {joint}, more_shards = {more_shards} }} }},
    {{ on = "n", behaviour = "payer", args = {{ every_ms = {every_ms}, timeout_ms = 12000 }} }},
    {{ on = "n1", behaviour = "reader", args = {{ index = 0, events = {events} }} }},
    {{ on = "n2", behaviour = "reader", label = "key-reader", args = {{ index = 1, events = {events} }} }},
    {{ on = "n3", behaviour = "rebuilder" }},
]
step = [
    {{ sleep = "5s" }},
    {steps},
]
expect = [{{ id = "linearizable", history = "payer" }}, {{ id = "books", history = "books" }}]
"#
    )
}

pub(super) fn strike(random: &mut Random) -> String {
    let fault = pick(
        random,
        &[
            "crash = 'one'",
            "pause = 'one'",
            "isolate = 'one'",
            "partition = [['n1'], ['n2']]",
            "partition = [['n2'], ['rest']]",
            "offset = '1h', clock = 'one'",
        ],
    );
    let hold_ms = 1 + random.below(6_000);
    let sleep_ms = hold_ms + 1 + random.below(1_000);
    format!("{{ fault = {{ {fault}, hold = '{hold_ms}ms' }} }}, {{ sleep = '{sleep_ms}ms' }}")
}

const JOIN: &str = "{ start = { node = 'late' } }, { sleep = '1s' }";
const LEAVE: &str =
    "{ act = 'bank@n1' }, { sleep = '2500ms' }, { stop = { node = 'n1' } }, { start = { node = 'n1' } }";
const REBUILD: &str = "{ act = 'rebuilder' }";
