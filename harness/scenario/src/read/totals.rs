//! What a run holds at once: products and sums of keys, each of which is within its own limit.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::time::Duration;

use regatta_proto::limits::Limits;
use serde_json::Value as Json;

use super::fields::Fields;
use super::limits::{BYTES_IN_FLIGHT_MAX, HISTOGRAMS_MAX, IN_FLIGHT_TOTAL_MAX, NAME_COPIES_MAX, STRIKES_MAX};
use crate::model::{
    Action, Actor, Address, Amount, CallResult, Connect, INTERVAL_MIN, INTERVALS_MAX, Load, LoadModel, Node,
    Round, SCHEDULED_REQUESTS_MAX, Scenario, ScopedName, Strikes, World,
};
use crate::tree::Table;

/// Reports what is too much for a run.
pub(super) fn check(f: &Fields<'_>, scenario: &Scenario) {
    check_behaviours(f, scenario);
    check_loads(f, scenario);
    check_payloads(f, scenario);
    check_strikes(f, scenario);
    check_mesh(f, scenario);
}

/// Reports a total that is above its limit, at the table `f`. Totals are floats, which cannot overflow.
fn at_most(f: &Fields<'_>, total: f64, most: u64, what: &str, help: &str) {
    if total > most as f64 {
        let total = if total < 1e18 { format!("{total:.0}") } else { format!("{total:.1e}") };
        f.flaw("", format!("this makes {total} {what}; the limit is {most}"), help);
    }
}

/// Checks the bodies and names of the built-in behaviours, and reports them at the process that has the most.
fn check_behaviours(f: &Fields<'_>, scenario: &Scenario) {
    let own = &f.context.vocabulary.behaviours;
    let built_in = || scenario.started().filter(|(behaviour, _)| !own.contains(*behaviour));
    let check = |of: fn(&str, Option<&Json>) -> f64, times: usize, most: u64, what: &str, help: &str| {
        let each = || built_in().map(|(behaviour, args)| (of(behaviour, args), behaviour));
        let total = each().map(|(amount, _)| amount).sum::<f64>() * times as f64;
        // A value above its own limit has been reported.
        if let Some((_, behaviour)) =
            each().max_by(|a, b| a.0.total_cmp(&b.0)).filter(|_| f.context.flaws.count() == 0)
        {
            at_most(&table_of(f, behaviour), total, most, what, help);
        }
    };

    let help = "use fewer processes, or lower `args.body_bytes`";
    check(body_bytes, 1, BYTES_IN_FLIGHT_MAX, "bytes of bodies in all processes", help);
    let help = "each node has a copy of each name; use fewer names or nodes";
    check(global_names, scenario.nodes.len(), NAME_COPIES_MAX, "copies of global names", help);
}

/// The first table that starts a process with this behaviour.
fn table_of<'a>(f: &Fields<'a>, behaviour: &str) -> Fields<'a> {
    let process = f.table.tables("process").position(|process| process.text("behaviour") == Some(behaviour));
    let spawns = |step: &Table| step.table("spawn").and_then(|it| it.text("factory")) == Some(behaviour);
    process.map_or_else(
        || f.nth("step", f.table.tables("step").position(spawns).unwrap_or(0)),
        |at| f.nth("process", at),
    )
}

fn body_bytes(behaviour: &str, args: Option<&Json>) -> f64 {
    if behaviour == "mixer" { MIXER_BODY_BYTES } else { number(args, "body_bytes", 0.0) }
}

/// The most global names that a process and those that it starts have at once.
fn global_names(behaviour: &str, args: Option<&Json>) -> f64 {
    match behaviour {
        "holder" => number(args, "count", 100.0),
        "churn" => {
            let seconds = number(args, "seconds", 10.0).min(number(args, "lives_ms", 50.0) / 1e3);
            number(args, "per_second", 100.0) * seconds
        }
        _ => 0.0,
    }
}

fn number(args: Option<&Json>, key: &str, default: f64) -> f64 {
    args.and_then(|args| args.get(key)?.as_f64()).unwrap_or(default)
}

/// What starts a load.
#[derive(PartialEq, Eq, PartialOrd, Ord, Clone, Copy)]
enum Start<'a> {
    Step(usize),
    After(&'a str),
}

/// What loads that start together hold.
#[derive(Default)]
struct Held {
    requests: f64,
    bytes: f64,
    histograms: f64,
    scheduled: f64,
}

fn check_loads(f: &Fields<'_>, scenario: &Scenario) {
    let mut steps = BTreeMap::new();
    for (index, step) in scenario.steps.iter().enumerate() {
        if let Action::Load(loads) = &step.action {
            steps.extend(loads.iter().map(|id| (id, Start::Step(index))));
        }
    }
    let mut members = BTreeMap::<&str, u32>::new();
    for group in scenario.processes.iter().filter_map(|process| process.group.as_deref()) {
        *members.entry(group).or_default() += 1;
    }

    let mut together = BTreeMap::<_, Held>::new();
    for (index, load) in scenario.loads.iter().enumerate() {
        let receivers = match &load.round {
            Round::Group(group) => f64::from(members.get(group.as_str()).copied().unwrap_or(1)),
            round => round.receivers().len() as f64,
        };
        let requests = (load.senders * in_flight(load).iter().max().unwrap_or(&1)) as f64;

        let start = load.after.as_deref().map(Start::After).or_else(|| steps.get(&load.id).copied());
        let held = together.entry(start).or_default();
        held.requests += requests;
        held.bytes += requests * receivers * mean_bytes(load);
        held.histograms += histograms(load, requests);
        held.scheduled += schedule(load).map_or(0.0, |(requests, _)| requests);

        let table = f.nth("load", index);
        let help = "use fewer `senders`, or fewer `in_flight`";
        at_most(&table, held.requests, IN_FLIGHT_TOTAL_MAX, "requests in flight", help);
        let help = "use a smaller `payload`, fewer `senders`, or fewer `in_flight`";
        at_most(&table, held.bytes, BYTES_IN_FLIGHT_MAX, "bytes in flight", help);
        let help = "each sender and each slice has one for every 100 ms; use fewer, or a shorter `duration`";
        at_most(&table, held.histograms, HISTOGRAMS_MAX, "histograms of response times", help);
        let help = "use a lower `rate`, or a shorter load";
        at_most(&table, held.scheduled, SCHEDULED_REQUESTS_MAX, "scheduled requests", help);
    }
}

/// The numbers in flight that a load tries; none unless it is closed.
fn in_flight(load: &Load) -> &[u64] {
    match &load.model {
        LoadModel::Closed(in_flight) | LoadModel::Search { in_flight, .. } => in_flight,
        _ => &[],
    }
}

fn mean_bytes(load: &Load) -> f64 {
    let weights: f64 = load.mix.iter().map(|(_, weight)| *weight as f64).sum();
    let weighted: f64 = load.mix.iter().map(|(bytes, weight)| (bytes * weight) as f64).sum();
    if load.mix.is_empty() { load.payload as f64 } else { weighted / weights }
}

/// The requests of a load with given rates, warm-up included, and its measured time.
fn schedule(load: &Load) -> Option<(f64, Duration)> {
    let (first, mean) = match load.model {
        LoadModel::Open { rate, .. } => (rate, rate),
        LoadModel::Ramp { rate, rate_end, .. } => (rate, rate.midpoint(rate_end)),
        _ => return None,
    };
    let length = load.length_at(mean);
    Some((first * load.warmup.as_secs_f64() + mean * length.as_secs_f64(), length))
}

/// The histograms of a load: each sender has one for each interval, and so has each trial or slice that is done.
fn histograms(load: &Load, requests: f64) -> f64 {
    let length = match (&load.model, load.amount) {
        (LoadModel::Flood, _) => return 0.0,
        // Each load of a search over rates has ten intervals, whatever its length.
        (LoadModel::Search { in_flight, .. }, _) if in_flight.is_empty() => INTERVAL_MIN * 10,
        (_, Amount::Duration(length)) => length,
        (_, Amount::Messages(_)) => schedule(load).map_or(Duration::ZERO, |(_, length)| length),
    };
    let intervals = length.div_duration_f64(INTERVAL_MIN).ceil().clamp(1.0, f64::from(INTERVALS_MAX));

    let senders = match load.round {
        // Spawns and registrations have a process for each one in flight.
        Round::Spawn { .. } | Round::Register(_) => requests,
        Round::Requests(_) => 1.0,
        _ => load.senders as f64,
    };
    let trials = load.slices.max(in_flight(load).len() as u64);
    (senders + trials as f64) * intervals
}

/// Checks the bodies of `send` steps, and that no body is too large for the connection that it must cross.
fn check_payloads(f: &Fields<'_>, scenario: &Scenario) {
    let most = Limits::default().message_bytes_max as u64;
    let places = LazyCell::new(|| Places::of(scenario));
    let check = |table: Fields<'_>, payload: u64, from: &Actor, to: &Address| {
        if payload > most && places.are_apart(from, to) {
            let message = format!("a message to another node has at most {most} bytes, not {payload}");
            table.flaw("", message, "use a smaller `payload`");
        }
    };

    for (index, step) in scenario.steps.iter().enumerate() {
        match &step.action {
            Action::Send { from, to, payload, senders, .. } => {
                let help = "use a smaller `payload`, or fewer `senders`";
                at_most(
                    &f.nth("step", index),
                    (payload * senders) as f64,
                    BYTES_IN_FLIGHT_MAX,
                    "bytes in flight",
                    help,
                );
                check(f.nth("step", index), *payload, from, to);
            }
            Action::Call { from, to, payload, expect: CallResult::Reply } => {
                check(f.nth("step", index), *payload, from, to);
            }
            _ => {}
        }
    }
    for (index, load) in scenario.loads.iter().enumerate() {
        let from = Actor::Node(load.from.clone());
        let smallest = load.sizes().min().unwrap_or(0);
        load.round.receivers().iter().for_each(|to| check(f.nth("load", index), smallest, &from, to));
    }
}

/// The nodes of processes, as far as the file decides them.
struct Places<'a> {
    labels: BTreeMap<&'a str, &'a str>,
    /// `None` for a name that several processes take.
    globals: BTreeMap<&'a str, Option<&'a str>>,
}

impl<'a> Places<'a> {
    fn of(scenario: &'a Scenario) -> Self {
        let mut places = Self { labels: BTreeMap::new(), globals: BTreeMap::new() };
        for process in &scenario.processes {
            places.add(&process.label, process.global.as_deref(), &process.on);
        }
        for step in &scenario.steps {
            match &step.action {
                Action::Spawn(spawn) => places.add(&spawn.label, spawn.global.as_deref(), &spawn.on),
                Action::Register { name: ScopedName::Global(name), .. } | Action::Confirm { name, .. } => {
                    places.globals.insert(name, None);
                }
                _ => {}
            }
        }
        places
    }

    fn add(&mut self, label: &'a str, global: Option<&'a str>, node: &'a str) {
        self.labels.insert(label, node);
        if let Some(global) = global {
            self.globals.entry(global).and_modify(|node| *node = None).or_insert(Some(node));
        }
    }

    /// Whether the two are certain to be on different nodes.
    fn are_apart(&self, from: &Actor, to: &Address) -> bool {
        let from = match from {
            Actor::Node(node) => Some(node.as_str()),
            Actor::Process(label) => self.labels.get(label.as_str()).copied(),
        };
        let to = match to {
            Address::Local { node, .. } => Some(node.as_str()),
            Address::Label(label) => self.labels.get(label.as_str()).copied(),
            Address::Global(name) => self.globals.get(name.as_str()).copied().flatten(),
        };
        from.zip(to).is_some_and(|(from, to)| from != to)
    }
}

fn check_strikes(f: &Fields<'_>, scenario: &Scenario) {
    let mut strikes = 0.0;
    for (index, nemesis) in scenario.nemeses.iter().enumerate() {
        if let Strikes::Random { every, .. } = nemesis.strikes {
            strikes += scenario.timeout.div_duration_f64(every.max(TIMER_TICK));
            // Only a warning: a nemesis usually ends long before the `timeout`.
            if strikes > STRIKES_MAX as f64 {
                let message = format!(
                    "up to {strikes:.0} random strikes fit before the `timeout`, and a run keeps each"
                );
                return f.nth("nemesis", index).warn(
                    "",
                    message,
                    "use a longer `mean`, or a shorter `timeout`",
                );
            }
        }
    }
}

/// Only a warning: a large machine, or many hosts, may do it.
fn check_mesh(f: &Fields<'_>, scenario: &Scenario) {
    let is_member =
        |node: &&Node| node.connect_all && !node.hidden && node.connect != Connect::To(Vec::new());
    let nodes = scenario.nodes.iter().filter(is_member).count();
    if nodes > MESH_NODES_MAX && scenario.worlds.contains(&World::Sim) {
        let connections = nodes * (nodes - 1) / 2;
        let message = format!("{nodes} nodes make {connections} connections, which one thread simulates");
        let help = "that takes minutes and gigabytes; use fewer nodes, or `connect_all = false`";
        f.nth("node", 0).warn("", message, help);
    }
}

/// The largest mesh without a warning. The time to form one grows with the cube of its nodes.
const MESH_NODES_MAX: usize = 128;
/// The largest body of a `mixer`, which it holds all the time.
const MIXER_BODY_BYTES: f64 = 150_000.0;
/// The shortest pause between two strikes that timers make.
const TIMER_TICK: Duration = Duration::from_millis(1);
