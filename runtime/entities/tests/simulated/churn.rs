//! The scenario file of a seed for nodes with a roster: one to nine replicas that come and go under new names, beside other faults.
//!
//! Some replicas host nothing. Others come back as nodes of another environment, and strays with another CA use the same store.

use regatta_harness::behaviour::Random;

use super::rig::pick;
use super::way::STRAYS;

pub(crate) fn scenario(seed: u64) -> String {
    let mut plan = Plan {
        random: Random::apart(seed, "roster"),
        running: Vec::new(),
        started: 0,
        steps: Vec::new(),
        outages: Vec::new(),
        callers: Vec::new(),
        reused: Vec::new(),
        strays: 0,
        now_ms: 0,
        outages_end_ms: 0,
    };
    let first = pick(&mut plan.random, &[1, 2, 2, 3, 3, 4, 5, REPLICAS_MAX]);
    plan.start(first);
    // Some faults meet nodes that are still joining.
    let settle_ms = pick(&mut plan.random, &[3, 1_500, 1_500]);
    plan.sleep(settle_ms);
    for _ in 0..=plan.random.below(4) {
        plan.strike();
    }
    plan.file()
}

struct Plan {
    random: Random,
    running: Vec<String>,
    /// How many names were used.
    started: usize,
    steps: Vec<String>,
    outages: Vec<String>,
    /// The replicas that host nothing.
    callers: Vec<String>,
    /// Those whose addresses have gone to the other environment.
    reused: Vec<String>,
    /// How many strays were started.
    strays: usize,
    /// The sum of the sleeps so far, and that sum at which the last outage ends at the latest.
    now_ms: u64,
    outages_end_ms: u64,
}

impl Plan {
    fn strike(&mut self) {
        let some = self.some();
        let hold_ms = pick(&mut self.random, &[1_000, 4_000, 12_000]) / 2 + self.random.below(6_000);
        let held = |fault: String| format!("fault = {{ {fault}, hold = '{hold_ms}ms' }}");

        match self.random.below(14) {
            0 => {
                let more = 1 + self.random.below(4) as usize;
                return self.start_and_go_on(more);
            }
            1 | 2 => return self.replace(&some, |node| format!("kill = {{ node = '{node}' }}")),
            3 => return self.replace(&some, |node| format!("stop = {{ node = '{node}' }}")),
            4 => self.steps.push(held(format!("pause = {some:?}"))),
            5 => self.steps.push(held(format!("isolate = {some:?}"))),
            6 => {
                // The nodes that are on neither side reach both.
                let mut others = self.some();
                others.retain(|node| !some.contains(node));
                if others.is_empty() {
                    return;
                }
                self.steps.push(held(format!("partition = [{some:?}, {others:?}]")));
            }
            7 => {
                let offset = pick(&mut self.random, &["-2min", "-20s", "1h"]);
                self.steps.push(held(format!("clock = {some:?}, offset = '{offset}'")));
            }
            8 => return self.reuse_addresses(&some),
            9 => return self.meet_strays(),
            10 | 11 => {
                let free = self.random.below(6);
                self.begin_outage(&format!("free_connections = {free}"), 2 * hold_ms);
                let more = 1 + self.random.below(3) as usize;
                return self.start_and_go_on(more);
            }
            _ => {
                let is_silent = self.random.happens(0.5);
                self.begin_outage(&format!("nodes = {some:?}, is_silent = {is_silent}"), hold_ms);
                // The next strike often meets this outage.
                return self.pause_up_to(hold_ms);
            }
        }
        self.sleep(hold_ms + 1);
    }

    fn begin_outage(&mut self, keys: &str, hold_ms: u64) {
        self.outages.push(format!("{{ {keys}, hold_ms = {hold_ms} }}"));
        self.steps.push("act = 'database'".to_owned());
        self.outages_end_ms = self.outages_end_ms.max(self.now_ms) + hold_ms;
    }

    /// Nodes crash, and nodes of the other environment get their addresses and names at once.
    fn reuse_addresses(&mut self, nodes: &[String]) {
        self.reused.extend_from_slice(nodes);
        self.replace(nodes, |node| {
            format!("kill = {{ node = '{node}' }} }}, {{ start = {{ node = '{node}' }}")
        });
    }

    /// Three strays start, and then a replica crashes. They may take a store that no replica uses, so they meet no outage or full stop.
    fn meet_strays(&mut self) {
        self.sleep(self.outages_end_ms.saturating_sub(self.now_ms) + 1);
        let replicas = self.running.len();
        self.steps.push(format!(
            "await = \"nodes.filter(n, 'ready' in n.states).size() == {replicas}\", within = '2min'"
        ));

        let strays: Vec<String> = (1..=3).map(|number| format!("{STRAYS}{}", self.strays + number)).collect();
        self.strays += strays.len();
        self.steps.extend(strays.iter().map(|node| format!("start = {{ node = '{node}' }}")));
        self.sleep(5_000);

        let first = [self.running[0].clone()];
        self.replace(&first, |node| format!("kill = {{ node = '{node}' }}"));
        self.sleep(12_000);
        self.steps.extend(strays.iter().map(|node| format!("kill = {{ node = '{node}' }}")));
    }

    /// Ends nodes at once, and starts others, at least one if no host is left.
    fn replace(&mut self, nodes: &[String], end: impl Fn(&str) -> String) {
        self.steps.extend(nodes.iter().map(|node| end(node)));
        self.running.retain(|node| !nodes.contains(node));
        self.pause_up_to(1_000);

        let more = self.random.below(nodes.len() as u64 + 1) as usize;
        self.start_and_go_on(if self.has_host() { more } else { more.max(1) });
    }

    fn has_host(&self) -> bool {
        self.running.iter().any(|node| !self.callers.contains(node))
    }

    fn start_and_go_on(&mut self, count: usize) {
        self.start(count);
        self.pause_up_to(6_000);
    }

    fn start(&mut self, count: usize) {
        for _ in 0..count.min(REPLICAS_MAX - self.running.len()) {
            self.started += 1;
            let node = format!("r{}", self.started);
            self.steps.push(format!("start = {{ node = '{node}' }}"));
            if self.has_host() && self.random.happens(0.25) {
                self.callers.push(node.clone());
            }
            self.running.push(node);
        }
    }

    /// One of the running nodes, all of them, or any number.
    fn some(&mut self) -> Vec<String> {
        let mut nodes = self.running.clone();
        self.random.shuffle(&mut nodes);
        let any = 1 + self.random.below(nodes.len() as u64) as usize;
        let count = pick(&mut self.random, &[1, any, nodes.len()]);
        nodes.truncate(count);
        nodes
    }

    fn pause_up_to(&mut self, ms: u64) {
        let ms = 1 + self.random.below(ms);
        self.sleep(ms);
    }

    fn sleep(&mut self, ms: u64) {
        self.now_ms += ms;
        self.steps.push(format!("sleep = '{ms}ms'"));
    }

    fn file(mut self) -> String {
        let random = &mut self.random;
        let order = pick(random, &["fifo", "seeded"]);
        let fault_points = pick(random, &[0.0, 0.0, 0.02, 0.1]);
        let shards = pick(random, &[1, 4, 12]);
        let reads_on_lease = random.below(2);

        let is_copy = random.below(2);

        // An outage that outlasts the calm phase would keep a newcomer from becoming ready.
        self.sleep(self.outages_end_ms.saturating_sub(self.now_ms + 20_000) + 1);
        let Self { started, running, callers, reused, .. } = &self;
        let strays = self.strays.max(2);
        let apart = reused.len();
        let outages = self.outages.join(", ");
        let steps: String = self.steps.iter().map(|step| format!("    {{ {step} }},\n")).collect();
        let members = running.len();
        format!(
            r#"about = "Replicas come and go. No key or name has two holders, and in the end every key answers."
worlds = ["sim"]
timeout = "20min"
calm = "1min"
process_order = "{order}"
fault_points = {fault_points}
trust = {{ stray = {{ ca = "stray" }} }}
node = [
    {{ name = "r", count = {started}, roster = true, start = "manual" }},
    {{ name = "{STRAYS}", count = {strays}, roster = true, start = "manual", trust = "stray" }},
    {{ name = "db", cluster = false }},
]
process = [
    {{ on = ["r", "{STRAYS}"], behaviour = "host-and-lead", args = {{ shards = {shards}, reads_on_lease = {reads_on_lease}, callers = {callers:?}, reused = {reused:?}, is_copy = {is_copy} }} }},
    {{ on = "r", behaviour = "client", args = {{ every_ms = 400, timeout_ms = 12000 }} }},
    {{ on = "db", behaviour = "database", args = {{ outages = [{outages}] }} }},
]
step = [
{steps}]
expect = [
    {{ id = "linearizable", history = "client" }},
    {{ id = "no-panic", history = "no-panic" }},
    {{ id = "every-key-answers", finally = "nodes.filter(n, 'ready' in n.states && 'served' in n.states).size() == {members}" }},
    {{ id = "the-other-environment-serves", finally = "nodes.filter(n, 'apart' in n.states).size() == {apart}" }},
    {{ id = "one-leads", finally = "nodes.filter(n, 'leads' in n.states).size() == 1" }},
    {{ id = "only-they-are-members", finally = "nodes.all(n, !('ready' in n.states) || n.members.size() == {members})" }},
]
"#
        )
    }
}

const REPLICAS_MAX: usize = 9;
