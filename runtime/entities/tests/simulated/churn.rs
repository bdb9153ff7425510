//! The scenario file of a seed for nodes with a roster: one to nine replicas that come and go under new names, beside other faults.

use regatta_harness::behaviour::Random;

use super::rig::pick;

pub(crate) fn scenario(seed: u64) -> String {
    let mut plan = Plan {
        random: Random::apart(seed, "roster"),
        running: Vec::new(),
        started: 0,
        steps: Vec::new(),
        outages: Vec::new(),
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
}

impl Plan {
    fn strike(&mut self) {
        let some = self.some();
        let hold_ms = pick(&mut self.random, &[1_000, 4_000, 12_000]) / 2 + self.random.below(6_000);
        let held = |fault: String| format!("fault = {{ {fault}, hold = '{hold_ms}ms' }}");

        match self.random.below(10) {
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
            _ => {
                let is_silent = self.random.happens(0.5);
                self.outages
                    .push(format!("{{ nodes = {some:?}, hold_ms = {hold_ms}, is_silent = {is_silent} }}"));
                self.steps.push("act = 'database'".to_owned());
                // The next strike often meets this outage.
                return self.pause_up_to(hold_ms);
            }
        }
        self.sleep(hold_ms + 1);
    }

    /// Ends nodes at once, and starts others, at least one if none is left.
    fn replace(&mut self, nodes: &[String], end: impl Fn(&str) -> String) {
        self.steps.extend(nodes.iter().map(|node| end(node)));
        self.running.retain(|node| !nodes.contains(node));
        self.pause_up_to(1_000);

        let more = self.random.below(nodes.len() as u64 + 1) as usize;
        self.start_and_go_on(more.max(self.running.is_empty().into()));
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
        self.steps.push(format!("sleep = '{ms}ms'"));
    }

    fn file(mut self) -> String {
        let random = &mut self.random;
        let order = pick(random, &["fifo", "seeded"]);
        let fault_points = pick(random, &[0.0, 0.0, 0.02, 0.1]);
        let shards = pick(random, &[1, 4, 12]);
        let reads_on_lease = random.below(2);

        let Self { started, running, .. } = &self;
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
node = [{{ name = "r", count = {started}, roster = true, start = "manual" }}, {{ name = "db", cluster = false }}]
process = [
    {{ on = "r", behaviour = "host-and-lead", args = {{ shards = {shards}, reads_on_lease = {reads_on_lease} }} }},
    {{ on = "r", behaviour = "client", args = {{ every_ms = 400, timeout_ms = 12000 }} }},
    {{ on = "db", behaviour = "database", args = {{ outages = [{outages}] }} }},
]
step = [
{steps}]
expect = [
    {{ id = "linearizable", history = "client" }},
    {{ id = "no-panic", history = "no-panic" }},
    {{ id = "every-key-answers", finally = "nodes.filter(n, 'ready' in n.states && 'served' in n.states).size() == {members}" }},
    {{ id = "one-leads", finally = "nodes.filter(n, 'leads' in n.states).size() == 1" }},
    {{ id = "only-they-are-members", finally = "nodes.all(n, !('ready' in n.states) || n.members.size() == {members})" }},
]
"#
        )
    }
}

const REPLICAS_MAX: usize = 9;
