//! Exactly one, and always one: a unique process under random partitions, restarts and first starts.
//!
//! Each seed writes a scenario and runs it in `sim`. Every path between two nodes can be cut on its own, also in one
//! direction, so that all shapes of partitions occur.

#![expect(clippy::print_stdout, reason = "the test shows how much happened")]

use std::fmt::Write as _;
use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;
use regatta::cluster::{FencingToken, Quorum};
use regatta_harness::behaviour::Behaviours;
use regatta_harness::run::{self, RunOptions};
use regatta_scenario::World;
use regatta_scenario::document::Outcome;

/// Shapes of the network in one run.
const PHASES: usize = 4;

#[test]
fn one_node_runs_the_unique_process_whenever_a_candidate_reaches_a_majority() {
    try_seeds(0..12);
}

#[test]
#[ignore = "takes minutes even with `--release`; `.ci/run unique` runs it"]
fn one_node_runs_the_unique_process_in_a_thousand_runs() {
    try_seeds(0..1_000);
}

fn try_seeds(seeds: Range<u64>) {
    let runs = seeds.clone().count();
    let take_overs: usize = seeds.map(|seed| run_seed(seed).saturating_sub(1)).sum();

    println!("{take_overs} take-overs in {runs} runs");
    assert!(2 * take_overs >= runs, "the faults must move the process");
}

/// Returns how often the process was started.
fn run_seed(seed: u64) -> usize {
    let record = Arc::new(Mutex::new(Record::default()));
    let behaviours = candidates(&record);
    let text = write_scenario(&mut fastrand::Rng::with_seed(seed));

    let file = tempfile::Builder::new().suffix(".toml").tempfile().expect("a file");
    std::fs::write(file.path(), &text).expect("it is written");
    let cells = regatta_scenario::load(file.path(), &behaviours.vocabulary());
    let scenario = cells.unwrap_or_else(|wrong| panic!("{}", wrong.render(false))).remove(0);
    let result =
        run::run(Arc::new(scenario), World::Sim, &RunOptions { seed, behaviours, ..RunOptions::default() });

    let record = record.lock();
    assert!(record.most_at_once <= 1, "seed {seed}: two processes ran at once\n{text}");
    assert!(record.tokens.is_sorted_by(|a, b| a < b), "seed {seed}: {:?}\n{text}", record.tokens);

    // A run is invalid if a cut met no packet, which chance brings about.
    let mut findings = result.result.findings;
    findings.retain(|finding| finding.outcome != Outcome::Invalid || finding.what != "fault");
    assert!(findings.is_empty(), "seed {seed}: {findings:#?}\n{text}");
    record.tokens.len()
}

/// The lives of the unique process. One lives no longer than its lease.
#[derive(Default)]
struct Record {
    tokens: Vec<FencingToken>,
    running: usize,
    most_at_once: usize,
}

struct Running(Arc<Mutex<Record>>);

impl Running {
    fn begin(record: &Arc<Mutex<Record>>, token: FencingToken) -> Self {
        let mut now = record.lock();
        now.tokens.push(token);
        now.running += 1;
        now.most_at_once = now.most_at_once.max(now.running);
        Self(record.clone())
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.0.lock().running -= 1;
    }
}

fn candidates(record: &Arc<Mutex<Record>>) -> Behaviours {
    let record = record.clone();
    let mut behaviours = Behaviours::default();
    behaviours.add("candidate", move |_, setup| {
        let record = record.clone();
        let node = setup.cluster_node().expect("it runs on a node");
        let stands = node.run_unique("leader", Quorum::default(), move |_, token| {
            let running = Running::begin(&record, token);
            async move {
                let _running = running;
                std::future::pending::<()>().await;
            }
        });
        stands.expect("it is a name");
        async {}
    });
    behaviours
}

fn write_scenario(random: &mut fastrand::Rng) -> String {
    let count = random.usize(3..=6);
    let nodes: Vec<String> = (1..=count).map(|number| format!("n{number}")).collect();
    let candidates = &nodes[..random.usize(2..=count)];
    let mut text = format!(
        "about = 'random'\nworlds = ['sim']\ntimeout = '10m'\n\
         [[node]]\nname = 'n'\ncount = {count}\nstart = 'manual'\nexpect_nodes = {count}\n\
         [[process]]\non = {candidates:?}\nbehaviour = 'candidate'\n"
    );
    let mut step = |step: String| writeln!(text, "[[step]]\n{step}").expect("a string takes it");

    for phase in 0..PHASES {
        if phase > 0 && random.bool() {
            step("heal = 'all'".to_owned());
            // A node that started behind a cut has no seeds to try again.
            nodes[1..].iter().for_each(|node| step(format!("connect = {{ from = '{node}', to = 'n1' }}")));
        }
        cuts(random, &nodes).into_iter().for_each(&mut step);

        if phase == 0 {
            step("start = { node = 'n' }\nwithin = '2m'".to_owned());
        } else {
            for _ in 0..random.usize(0..=2) {
                step(format!("sleep = '{}ms'", random.u32(1..4_000)));
                step(format!("restart = {{ node = '{}' }}\nwithin = '1m'", nodes[random.usize(..count)]));
            }
        }

        // After this time, all nodes vote, and have noticed which connections are lost.
        step("sleep = '4s'".to_owned());
        let has_majority = format!("n.name in {candidates:?} && n.connections.size() >= {}", count / 2);
        let holds = "'leader' in n.names && n.names['leader'] == n.name";
        step(format!(
            "await = '''!nodes.exists(n, {has_majority}) || nodes.exists(n, {holds})'''\nwithin = '6s'\ntolerate = ['missing-evidence']"
        ));
    }
    text
}

/// Steps that cut some paths, most of them in both directions.
fn cuts(random: &mut fastrand::Rng, nodes: &[String]) -> Vec<String> {
    let share = 0.6 * random.f64();
    let mut steps = Vec::new();
    for from in nodes {
        for to in nodes.iter().filter(|to| *to != from) {
            if random.f64() < share / 2.0 {
                let shape = if random.u8(..4) == 0 { "one-way" } else { "symmetric" };
                steps.push(format!("fault = {{ partition = [['{from}'], ['{to}']], shape = '{shape}' }}"));
            }
        }
    }
    steps
}
