//! The faults of one seed, and when they strike.
//!
//! A seed draws up to 30 strikes, which hold for 10 ms to 12 s. The run waits up to 5 s for the last of them to end. With `delay`,
//! most seeds add a latency of 0.5 to 40 ms that lasts as long as the faults. Most runs with `power-cut` also get a series of up
//! to 30 cuts of 10 ms each, which can make the run up to 90 s longer.

use std::time::Duration;

use super::length::Length;
use super::{duration, pick, push, table};
use crate::model::{CommandFault, FaultFamily};
use crate::random::Random;
use crate::tree::{Node, Table, Value};

/// What a seed adds to a file.
pub(super) struct Storm {
    /// A fault that is in force when the nodes start.
    first_cut: Option<Table>,
    strikes: Vec<(Duration, Table)>,
    /// How long the faults go on after the last step of the file.
    tail: Duration,
    /// The latest start of a strike, counted from the first step.
    pub(super) span: Duration,
    /// The share of fault points that fire.
    fault_points: Option<f64>,
}

impl Storm {
    /// Draws faults of these families, for a run with these nodes whose steps start and end at these `moments`.
    pub(super) fn draw(
        families: &[FaultFamily],
        nodes: &[String],
        moments: &[Duration],
        length: Length,
        random: &mut Random,
    ) -> Self {
        let has = |family| families.contains(&family);
        let first_cut = (has(FaultFamily::StartCut) && nodes.len() > 1).then(|| first_cut(nodes, random));
        let fault_points = has(FaultFamily::FaultPoints).then(|| pick(&[0.01, 0.05, 0.25], random));

        let tail = length.tail(random);
        let span = moments.last().copied().unwrap_or_default() + tail;
        // Each doubling is equally likely. Dense faults meet each other, and sparse ones let the service work in between.
        let density = STRIKES_A_SECOND_MAX.powf(random.share());
        let count = 1 + random.below((2 + (span.as_secs_f64() * density) as u64).min(STRIKES_MAX));
        let mut strikes = Vec::new();
        if has(FaultFamily::Delay) && random.happens(DISTANT) {
            strikes.extend(distance(random).into_iter().map(|fault| (Duration::ZERO, fault)));
        }
        let mut last = Duration::ZERO;
        let mut overtime = Duration::ZERO;
        for _ in 0..count {
            // Bugs hide in the midst of a step, and in the recovery from another fault.
            let at = match random.below(4) {
                0 if !moments.is_empty() => pick(moments, random) + soon(random),
                1 => (last + soon(random)).min(span),
                _ => random.up_to(span),
            };
            let hold = hold(random);
            overtime = overtime.max((at + hold).saturating_sub(span).min(OVERTIME_MAX));
            if let Some(fault) = fault(families, random) {
                let mut fault = table(&fault);
                if fault.get("kill-process").is_none() {
                    fault.set("hold", duration(hold));
                }
                strikes.push((Duration::from_micros(at.as_micros() as u64), fault));
                last = if random.happens(0.5) { at } else { at + hold };
            }
        }
        strikes.sort_by_key(|(at, _)| *at);
        let tail = tail + Duration::from_millis(overtime.as_millis() as u64);
        Self { first_cut, strikes, tail, span, fault_points }
    }

    /// Adds many short power cuts to most runs, and returns whether that has made the run longer. Each cut tries only one of the
    /// states that a disk can be left in, and a mistake in recovery often shows only at the next recovery.
    pub(super) fn add_series_of_cuts(&mut self, random: &mut Random) -> bool {
        if !random.happens(SERIES) {
            return false;
        }
        let gap = Duration::from_millis(pick(&SERIES_GAPS_MS, random));
        let mut at = Duration::ZERO;
        for _ in 0..2 + random.below(STRIKES_MAX - 1) {
            at += Duration::from_micros((gap / 2 + random.up_to(gap)).as_micros() as u64);
            self.strikes.push((at, table("power-cut = 'one'\nhold = '10ms'")));
        }
        self.strikes.sort_by_key(|(at, _)| *at);

        let longer = Duration::from_millis((at + gap).saturating_sub(self.span).as_millis() as u64);
        self.span += longer;
        self.tail += longer;
        !longer.is_zero()
    }

    /// Makes each strike of the family `command` one of the file's `commands`, or drops it if the file has none.
    pub(super) fn name_commands(&mut self, commands: &[CommandFault], random: &mut Random) {
        let is_command = |fault: &Table| fault.get("command").is_some();
        self.strikes.retain(|(_, fault)| !is_command(fault) || !commands.is_empty());
        for fault in self.faults_mut().filter(|fault| is_command(fault)) {
            let command = &commands[random.below(commands.len() as u64) as usize];
            fault.set("command", Node::text(&command.name));
            if command.is_instant() {
                fault.remove(&["hold"]);
            }
        }
    }

    /// When its last fault has ended, counted from the first step, in a run whose own steps end at `steps_end`.
    pub(super) fn end(&self, steps_end: Duration) -> Duration {
        steps_end + self.tail
    }

    /// The file's own steps take so much longer.
    pub(super) const fn give_way(&mut self, time: Duration) {
        self.tail = self.tail.saturating_sub(time);
    }

    /// The tables of its strikes.
    pub(super) fn faults_mut(&mut self) -> impl Iterator<Item = &mut Table> {
        self.strikes.iter_mut().map(|(_, fault)| fault)
    }

    /// Adds the faults to a file, in which `nodes` start before the first step.
    pub(super) fn add_to(self, tree: &mut Table, nodes: &[String]) {
        if let Some(share) = self.fault_points {
            tree.set("fault_points", Value::Float(share));
        }
        if let Some(cut) = self.first_cut {
            start_behind(cut, nodes, tree);
        }
        if !self.tail.is_zero() {
            push(tree, "step", with("sleep", duration(self.tail)));
        }

        let strikes = self.strikes.into_iter().map(|(at, fault)| {
            let mut strike = with("at", duration(at));
            strike.entries.extend(fault.entries);
            Node::from(strike)
        });
        if strikes.len() > 0 {
            push(tree, "nemesis", with("strikes", strikes.collect::<Node>()));
        }
    }
}

/// The keys of a fault of one of these families, if any of them strikes.
fn fault(families: &[FaultFamily], random: &mut Random) -> Option<String> {
    let each: Vec<&[&str]> = families.iter().copied().map(faults).filter(|all| !all.is_empty()).collect();
    (!each.is_empty()).then(|| pick(pick(&each, random), random).replace(", ", "\n"))
}

/// The faults with which a family strikes. One that is listed twice is twice as likely.
const fn faults(family: FaultFamily) -> &'static [&'static str] {
    match family {
        FaultFamily::Partition => &[
            "partition = 'one'",
            "partition = 'one'",
            "partition = 'minority'",
            "partition = 'one', shape = 'bridge'",
            "partition = 'all', shape = 'ring'",
            "isolate = 'majority'",
        ],
        FaultFamily::OneWay => {
            &["partition = 'one', shape = 'one-way'", "partition = 'majority', shape = 'one-way'"]
        }
        FaultFamily::Crash => {
            &["crash = 'one'", "crash = 'one'", "crash = 'one'", "crash = 'majority'", "crash = 'all'"]
        }
        FaultFamily::Stop => &["stop = 'one'", "stop = 'one'", "stop = 'one'", "stop = 'all'"],
        FaultFamily::KillProcess => &["kill-process = 'one'"],
        FaultFamily::PowerCut => {
            &["power-cut = 'one'", "power-cut = 'one'", "power-cut = 'majority'", "power-cut = 'all'"]
        }
        // A service may give up after such an error, and leave its recovery to the next start.
        FaultFamily::DiskFull => &["disk-full = 'one', restart = true", "disk-full = 'all', restart = true"],
        FaultFamily::SyncError => {
            &["sync-error = 'one', restart = true", "sync-error = 'all', restart = true"]
        }
        FaultFamily::Pause => &["pause = 'one'", "pause = 'one'", "pause = 'majority'"],
        FaultFamily::Clock => &[
            "clock = 'one', offset = '-10s'",
            "clock = 'one', offset = '10s'",
            "clock = 'one', offset = '-500ms'",
            "clock = 'one', drift = 0.1",
        ],
        FaultFamily::Loss => {
            &["loss = 0.05", "loss = 0.3", "burst-loss = 0.2", "duplicate = 0.2", "corrupt = 0.1"]
        }
        FaultFamily::Delay => &["latency = '30ms'", "latency = '700ms'", "jitter = '50ms'", "reorder = 0.3"],
        // `Storm::name_commands` fills in the name.
        FaultFamily::Command => &["command = ''"],
        FaultFamily::All | FaultFamily::StartCut | FaultFamily::FaultPoints => &[],
    }
}

/// The delays between nodes in other racks, zones or regions. They last as long as the faults, and widen every race.
fn distance(random: &mut Random) -> Vec<Table> {
    let latency = Duration::from_micros(pick(&[500, 2_000, 10_000, 40_000], random));
    let mut delays = vec![with("latency", duration(latency))];
    if random.happens(0.5) {
        delays.push(with("jitter", duration(latency / 2)));
    }
    delays
}

/// The kinds of faults with which these families strike.
pub(super) fn kinds(families: &[FaultFamily]) -> impl Iterator<Item = &'static str> {
    let allowed = FaultFamily::expand(families, &[]).into_iter();
    allowed.flat_map(faults).filter_map(|fault| fault.split(' ').next())
}

/// A partition of two or more nodes that do not run yet.
fn first_cut(nodes: &[String], random: &mut Random) -> Table {
    let count = 1 + random.below(nodes.len() as u64 - 1) as usize;
    let side: Node = random.choose(nodes, count).into_iter().map(Node::text).collect();
    let mut cut = with("partition", Node::from_iter([side, Node::from_iter([Node::text("rest")])]));
    if random.happens(0.3) {
        cut.set("shape", Node::text("one-way"));
    }
    cut.set("hold", duration(hold(random).max(Duration::from_millis(500))));
    cut
}

/// Lets the nodes start by a step, after one that begins the cut.
fn start_behind(cut: Table, nodes: &[String], tree: &mut Table) {
    tree.tables_mut("node").for_each(|node| node.set("start", Node::text("manual")));

    let mut start = with("start", with("node", nodes.iter().map(Node::text).collect::<Node>()));
    // A node waits for each of its dials.
    start.set("within", Node::text("1min"));
    let first = [with("fault", cut).into(), start.into()];
    tree.set("step", first.into_iter().chain(tree.list("step").iter().cloned()).collect::<Node>());
}

/// How long a fault holds: unnoticed by the failure detector, until about its verdict, or well beyond.
fn hold(random: &mut Random) -> Duration {
    let (from_ms, to_ms) = pick(&[(10, 200), (200, 2_000), (2_000, 5_000), (5_000, 12_000)], random);
    Duration::from_millis((from_ms + random.below(to_ms - from_ms)) / 10 * 10)
}

/// A short time: of a message, an exchange, or a retry.
fn soon(random: &mut Random) -> Duration {
    let max = Duration::from_millis(pick(&[1, 20, 500], random));
    random.up_to(max)
}

/// A table with one key.
fn with(key: &str, value: impl Into<Node>) -> Table {
    let mut table = Table::default();
    table.set(key, value);
    table
}

/// Of the runs with power cuts, the share with a series of them.
const SERIES: f64 = 0.75;
/// The mean times between its cuts. The first hits recoveries. Otherwise the service must work in between, and a client whose
/// request was cut off waits for its timeout of about two seconds.
const SERIES_GAPS_MS: [u64; 4] = [100, 1_000, 1_000, 2_000];
/// The most strikes that a seed adds, and the most cuts of a series.
const STRIKES_MAX: u64 = 30;
/// Each run has a fixed cost, so a short run with few strikes would try less for its time than a long one.
const STRIKES_A_SECOND_MAX: f64 = 8.0;
/// How long a run waits for its last strikes to end. That outlasts the usual timeouts of clients and failure detectors.
const OVERTIME_MAX: Duration = Duration::from_secs(5);
/// Of the runs with delays, the share in which all packets are late from the start.
const DISTANT: f64 = 0.75;
