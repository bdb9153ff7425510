//! What each fault has reached: packets, nodes, and the operations of clients.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use regatta_node::history::{ClientLog, End, Shows};
use regatta_scenario::Scenario;
use regatta_scenario::document::Stretch;
use regatta_scenario::document::evidence::FaultEvidence;
use regatta_scenario::model::{self, Action, Address, Expectation, FaultKind, NodeFault, Rule};
use regatta_text::{name_text, plural};

use super::RunReport;
use super::clients::Clients;
use super::grounds::listed;
use super::implied::has_only_programs;
use super::losses::unseen_loss;
use super::timeline::{is_shown, timeline};
use crate::run::session::{FaultOrigin, Gap, Part, RemarkKind, Session, StepState};
use crate::world::runs_programs;

/// The faults that the evidence lists. Each has a count for each client.
const LISTED_MAX: usize = 1_000;
/// Clients that work have an operation within this time.
const LONG_FAULT: Duration = Duration::from_secs(1);
/// With so many operations after a `stop`, the run has gone on without the node.
const OPERATIONS_AFTER_STOP_MIN: usize = 5;

/// The faults of a run, and the steps that end nodes or servers.
pub(super) struct Strikes<'a> {
    session: &'a Session,
    clients: &'a Clients<'a>,
    /// For each client.
    times: Vec<Times<'a>>,
    /// In the order of their start.
    all: Vec<Strike>,
}

/// The origin of some strikes, their name, and the start of one that is judged alone.
type Group<'a> = (FaultOrigin, &'a str, Option<Duration>);

struct Strike {
    origin: FaultOrigin,
    name: String,
    begun: Duration,
    ended: Option<Duration>,
    packets: u64,
    nodes: Vec<String>,
    /// The nodes that it has struck, and on which nothing runs. They are not among `nodes`.
    empty_nodes: Vec<String>,
    /// Whether its nodes lose what they have in memory.
    is_crash: bool,
    is_power_cut: bool,
    /// The index of its definition, if it is a command.
    command: Option<usize>,
    effect: Effect,
}

/// Which clients can work during a strike.
#[derive(PartialEq)]
enum Effect {
    /// None need to: it happens once, and what follows matters.
    Instant,
    /// Those on other nodes.
    StopsNodes,
    /// All.
    Lasting,
}

impl Strike {
    const fn has_reached(&self) -> bool {
        self.packets > 0 || !self.nodes.is_empty()
    }

    fn spares(&self, node: &String) -> bool {
        self.effect == Effect::Lasting || self.effect == Effect::StopsNodes && !self.nodes.contains(node)
    }
}

impl<'a> Strikes<'a> {
    pub(super) fn new(session: &'a Session, clients: &'a Clients<'a>) -> Self {
        let mut all = faults(session);
        all.extend(ending_steps(session, clients));
        // A command can act on other nodes than its own.
        for strike in all.iter_mut().filter(|it| it.command.is_none()) {
            strike.empty_nodes =
                strike.nodes.extract_if(.., |node| is_empty(&session.scenario, node)).collect();
        }
        all.sort_by_key(|strike| strike.begun);
        Self { session, clients, times: clients.logs.iter().map(Times::of).collect(), all }
    }

    /// Also returns how many are left out.
    pub(super) fn evidence(&self) -> (Vec<FaultEvidence>, u64) {
        let listed = self.all.iter().take(LISTED_MAX).map(|strike| FaultEvidence {
            name: strike.name.clone(),
            begun_s: strike.begun.as_secs_f64(),
            ended_s: strike.ended.map(|ended| ended.as_secs_f64()),
            packets: strike.packets,
            nodes: strike.nodes.clone(),
            operations_during: self
                .times
                .iter()
                .map(|of| (of.log.label.clone(), of.during(strike)))
                .collect(),
            operations_after: self.times.iter().map(|of| of.after(strike)).sum(),
        });
        (listed.collect(), self.all.len().saturating_sub(LISTED_MAX) as u64)
    }

    pub(super) fn answered_since_first(&self) -> u64 {
        let Some(first) = self.all.iter().find(|strike| strike.has_reached()) else { return 0 };
        self.clients.answers().filter(|it| Duration::from_nanos(it.ended_ns) > first.begun).count() as u64
    }

    /// The strikes that are judged together: by origin, by name, and by their start if the user has listed them.
    fn groups(&self) -> BTreeMap<Group<'_>, Vec<&Strike>> {
        let mut groups: BTreeMap<Group<'_>, Vec<&Strike>> = BTreeMap::new();
        // A random nemesis may miss now and then, so the strikes of each of its faults count together.
        for (index, nemesis) in self.session.scenario.nemeses.iter().enumerate() {
            let origin = FaultOrigin::Nemesis(index);
            if self.listed_by_user(origin).is_none() {
                let names = nemesis.faults().map(|fault| fault.id.as_deref().unwrap_or(fault.name));
                groups.extend(names.map(|name| ((origin, name, None), Vec::new())));
            }
        }
        for strike in &self.all {
            let begun = self.listed_by_user(strike.origin).map(|_| strike.begun);
            groups.entry((strike.origin, &strike.name, begun)).or_default().push(strike);
        }
        groups
    }

    /// The length of a nemesis's `strikes`, unless `explore` may have drawn them.
    fn listed_by_user(&self, origin: FaultOrigin) -> Option<usize> {
        let scenario = &self.session.scenario;
        let FaultOrigin::Nemesis(index) = origin else { return None };
        let model::Strikes::Listed(strikes) = &scenario.nemeses[index].strikes else { return None };
        (!scenario.has_added_faults()).then_some(strikes.len())
    }

    /// Says so if some of the `strikes` of a nemesis have not begun.
    fn unstruck(&self, origin: FaultOrigin) -> Option<String> {
        let all = self.listed_by_user(origin)?;
        let begun = self.all.iter().filter(|it| it.origin == origin).count();
        (begun < all).then(|| {
            format!("only {begun} of the {all} `strikes` of the nemesis began; the others found no node, or were due after its end")
        })
    }

    /// The commands that a nemesis has tried, and that have succeeded in no strike.
    fn failed_commands(&self) -> BTreeMap<&str, Part> {
        let succeeded: BTreeSet<_> =
            self.all.iter().filter(|it| it.has_reached()).filter_map(|it| it.command).collect();
        let failed = self.all.iter().filter_map(|strike| {
            let FaultOrigin::Nemesis(nemesis) = strike.origin else { return None };
            let index = strike.command.filter(|index| !succeeded.contains(index))?;
            Some((self.session.scenario.command_faults[index].name.as_str(), Part::Nemesis(nemesis)))
        });
        failed.collect()
    }

    /// The written faults that have reached nothing, and the faults whose damage no client could have seen.
    /// What a random fault has missed becomes a note.
    pub(super) fn gaps(&self) -> Vec<Gap> {
        let scenario = &self.session.scenario;
        let failed_commands = self.failed_commands();
        let mut gaps = Vec::from_iter(failed_commands.iter().map(|(name, nemesis)| {
            let why = format!(
                "the fault `{}` did nothing: its command has succeeded in no strike",
                name_text(name)
            );
            Gap::idle_fault(nemesis.clone(), why)
        }));

        let effective: BTreeSet<_> =
            self.all.iter().filter(|it| it.has_reached()).map(|it| it.origin).collect();
        let loads = timeline(scenario, &self.session.shared.recorder.select(&is_shown)).loads;
        let last_reads = self.last_reads();
        for ((origin, name, begun), strikes) in self.groups() {
            let fault = format!("the fault `{}`", name_text(name));
            let (part, placed) = match origin {
                FaultOrigin::Step(step) => (Part::Step(step), format!("{fault} of step {}", step + 1)),
                FaultOrigin::Nemesis(index) => {
                    let at = begun.map(|at| format!(" at {:.3} s", at.as_secs_f64())).unwrap_or_default();
                    (Part::Nemesis(index), format!("{fault} of the nemesis{at}"))
                }
                FaultOrigin::Manual => continue,
            };

            let hits: Vec<&Strike> = strikes.iter().copied().filter(|it| it.has_reached()).collect();
            if !hits.is_empty() {
                gaps.extend(self.unseen(&hits, &placed, &last_reads));
                gaps.extend(self.unmet(&hits, &placed, &loads).map(|why| Gap::idle_fault(part, why)));
            } else if !failed_commands.contains_key(name) {
                let empty: BTreeSet<&String> = strikes.iter().flat_map(|it| &it.empty_nodes).collect();
                let is_written = matches!(part, Part::Step(_)) || begun.is_some();
                let why = match listed(empty.into_iter()) {
                    Some(empty) => format!("{placed} did nothing: no process or load runs on {empty}"),
                    None if is_written => format!("{placed} did nothing: no packet or node met it"),
                    None => format!("{placed} did nothing: it never struck, or nothing met it"),
                };
                if is_written {
                    gaps.push(Gap::idle_fault(part, why));
                } else if effective.contains(&origin) {
                    self.session.note(why);
                }
            }
        }

        for index in 0..scenario.nemeses.len() {
            let origin = FaultOrigin::Nemesis(index);
            let why = if effective.contains(&origin) {
                self.unstruck(origin)
            } else {
                Some("the nemesis did nothing: no packet or node met it".to_owned())
            };
            match why {
                Some(why) if scenario.has_added_faults() => {
                    self.session.note(RemarkKind::MissedAim.saying(why));
                }
                why => gaps.extend(why.map(|why| Gap::idle_fault(Part::Nemesis(index), why))),
            }
        }

        let crashes = self.all.iter().filter(|it| it.is_crash && it.has_reached());
        let crashes: Vec<Duration> = crashes.map(|it| it.begun).collect();
        for checker in self.clients.judged() {
            gaps.extend(
                unseen_loss(self.clients, checker, &crashes).map(|why| self.clients.gap(checker, &why)),
            );
        }
        gaps.extend(self.blunt_power_cuts());
        self.note_misses();
        gaps
    }

    /// The checkers whose clients could not have seen what these strikes of a fault have done.
    fn unseen(&self, hits: &[&Strike], fault: &str, last_reads: &[LastRead<'_>]) -> Vec<Gap> {
        let meets = |of: &Times<'_>, strike: &Strike| {
            // A crash is tested by the operations on both sides, however short it is.
            of.during(strike) > 0 || strike.is_crash && of.surround(strike)
        };
        let unseen = last_reads.iter().filter_map(|LastRead { checker, what, begun }| {
            if *begun <= hits[0].begun {
                let why = format!(
                    "no {what} of `{checker}` was answered once {fault} had begun; let the clients work after it"
                );
                return Some(self.clients.gap(checker, &why));
            }

            let clients = || self.times.iter().filter(|of| of.log.checker == *checker);
            // A short fault may fall between two operations, and still show in the later ones.
            let is_long = |strike: &Strike| strike.ended.is_none_or(|ended| ended >= strike.begun + LONG_FAULT);
            let could_work = hits.iter().any(|it| is_long(it) && clients().any(|of| it.spares(&of.log.node)));
            let has_worked = hits.iter().any(|strike| clients().any(|of| meets(of, strike)));
            let why = format!("no client of `{checker}` had an operation during {fault}; let the clients work during it");
            (could_work && !has_worked).then(|| self.clients.gap(checker, &why))
        });
        unseen.collect()
    }

    /// Says so if the loads have ended before a fault, and nothing else looks at the service.
    fn unmet(&self, hits: &[&Strike], fault: &str, loads: &[Stretch]) -> Option<String> {
        let meets = |load: &Stretch, strike: &Strike| {
            let ended = strike.ended.filter(|_| strike.effect != Effect::Instant);
            load.ended_s.is_none_or(|ended_s| ended_s > strike.begun.as_secs_f64())
                && ended.is_none_or(|ended| ended.as_secs_f64() > load.measured_s)
        };
        let is_met = loads.iter().any(|load| hits.iter().any(|strike| meets(load, strike)));
        if loads.is_empty() || !self.times.is_empty() {
            return None;
        }

        let Scenario { expectations, steps, .. } = &*self.session.scenario;
        let is_early_cut =
            |cut: &&Strike| cut.is_power_cut && loads.iter().all(|it| it.begun_s >= cut.begun.as_secs_f64());
        let counts_requests = |it: &Expectation| matches!(&it.rule, Rule::Command { run, .. } if run.counted_requests().next().is_some());
        if hits.iter().all(is_early_cut) && expectations.iter().any(counts_requests) {
            return Some(format!(
                "{fault} came before each load, so it could lose nothing that the audit counts; strike later"
            ));
        }
        if is_met {
            return None;
        }

        // A load may be there only to write what an audit or a later step reads.
        let starts = self.session.results.lock().step_starts.clone();
        let mut later = steps.iter().zip(starts).filter(|(_, begun)| *begun > hits[0].begun);
        let reads_only_loads = |it: &Expectation| {
            it.rule.condition().is_some_and(|it| it.reads().iter().all(|chain| chain[0] == "loads"))
        };
        let is_seen =
            loads.iter().any(|load| load.ended_s.is_none_or(|ended_s| ended_s > hits[0].begun.as_secs_f64()))
                || expectations.iter().any(|it| !it.is_implied() && !reads_only_loads(it))
                || later.any(|(step, _)| {
                    !matches!(
                        step.action,
                        Action::Sleep(_) | Action::Heal(_) | Action::Start(_) | Action::Fault(_)
                    )
                });
        if is_seen {
            self.session.note(format!("no load measured during {fault}"));
            return None;
        }
        Some(format!(
            "{fault} came after the end of each load, and no check follows it; let a load last longer"
        ))
    }

    /// Says so if the power cuts could not lose anything, and so were only crashes.
    fn blunt_power_cuts(&self) -> Option<Gap> {
        let cut = self.all.iter().find(|it| it.is_power_cut && it.has_reached())?;
        let why = self.session.shared.folders.files()?.why_not_cut()?;
        let part = match cut.origin {
            FaultOrigin::Step(index) => Some(Part::Step(index)),
            FaultOrigin::Nemesis(index) if !self.session.scenario.has_added_faults() => {
                Some(Part::Nemesis(index))
            }
            FaultOrigin::Nemesis(_) | FaultOrigin::Manual => None,
        };
        // It may also be the cause of a failure, as in a test that expects a loss.
        let Some(part) = part.filter(|_| !self.session.has_findings()) else {
            self.session.note(RemarkKind::NotCut.saying(why));
            return None;
        };
        Some(Gap::idle_fault(part, why))
    }

    fn note_misses(&self) {
        let Session { scenario, shared, world, faults, .. } = self.session;
        for (name, (count, why)) in faults.misses() {
            let text = format!(
                "the fault `{}` missed its aim in {}: {why}",
                name_text(&name),
                plural(count, "strike")
            );
            self.session.note(RemarkKind::MissedAim.saying(text));
        }

        // Other OS processes do not report their fault points.
        if scenario.fault_points > 0.0 && runs_programs(*world) {
            self.session.note(format!(
                "the world `{world}` does not count fault points, so none may have fired; `sim` counts them"
            ));
        } else if scenario.fault_points > 0.0 && shared.instruments.fired().is_empty() {
            let why = "`fault_points` did nothing: no fault point has fired";
            self.session.note(RemarkKind::MissedAim.saying(why.to_owned()));
        }
    }

    fn last_reads(&self) -> Vec<LastRead<'a>> {
        let last_of = |checker: &'a str| {
            let reads = self.clients.most_shown(checker) > Shows::Nothing;
            let operations = self.clients.operations(checker);
            let telling = operations
                .filter(|it| if reads { it.shows > Shows::Nothing } else { it.end == End::Answered });
            let begun = Duration::from_nanos(telling.map(|it| it.begun_ns).max()?);
            Some(LastRead { checker, what: if reads { "read" } else { "operation" }, begun })
        };
        self.clients.judged().filter_map(last_of).collect()
    }
}

/// The last operation of a checker that could show the damage of a fault.
struct LastRead<'a> {
    checker: &'a str,
    /// The word for such operations.
    what: &'static str,
    begun: Duration,
}

/// The operations of a client, prepared for counting them by time.
struct Times<'a> {
    log: &'a ClientLog,
    /// Ascending.
    ends: Vec<Duration>,
}

impl<'a> Times<'a> {
    fn of(log: &'a ClientLog) -> Self {
        let mut ends: Vec<Duration> =
            log.operations.iter().map(|it| Duration::from_nanos(it.ended_ns)).collect();
        ends.sort_unstable();
        Self { log, ends }
    }

    fn during(&self, strike: &Strike) -> u64 {
        let before = self.ends.partition_point(|ended| *ended < strike.begun);
        (self.ends.len() - before) as u64 - self.after(strike)
    }

    /// Whether there are operations on both sides. They test a crash, however short it is.
    fn surround(&self, strike: &Strike) -> bool {
        self.ends.first().is_some_and(|first| *first < strike.begun) && self.after(strike) > 0
    }

    fn after(&self, strike: &Strike) -> u64 {
        let ended = strike.ended.unwrap_or(Duration::MAX);
        let begun = self.log.operations.partition_point(|it| Duration::from_nanos(it.begun_ns) <= ended);
        (self.ends.len() - begun) as u64
    }
}

impl RunReport {
    /// How many faults of each name have begun, without those that are known to have reached nothing.
    pub(crate) fn effective_faults(&self) -> BTreeMap<&str, u64> {
        let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
        for fault in &self.timeline.faults {
            *counts.entry(&fault.name).or_default() += 1;
        }
        let all = self.evidence.iter().flat_map(|evidence| &evidence.faults);
        for fault in all.filter(|it| it.packets == 0 && it.nodes.is_empty()) {
            counts.entry(&fault.name).and_modify(|count| *count = count.saturating_sub(1));
        }
        counts.retain(|_, count| *count > 0);
        counts
    }
}

/// Whether a node has no part in the service: not as a member of the cluster, and not with a process or a load.
fn is_empty(scenario: &Scenario, node: &str) -> bool {
    // Programs make no use of the cluster, so a member without one serves nothing either.
    scenario.node(node).is_some_and(|it| !it.cluster || has_only_programs(scenario))
        && scenario.processes.iter().all(|it| it.on != node)
        && scenario.loads.iter().all(|it| it.from != node && it.also_from.iter().all(|from| from != node))
        && !scenario.steps.iter().any(|step| matches!(&step.action, Action::Spawn(it) if it.on == node))
}

fn faults(session: &Session) -> Vec<Strike> {
    let counts = session.cluster.counts();
    let strikes = session.faults.records().into_iter().map(|(key, record)| {
        let of_nodes = if let FaultKind::Nodes(fault, _) = record.fault.kind { Some(fault) } else { None };
        let of_disk = of_nodes.and_then(|fault| fault.of_disk());
        let has_hit_nodes = of_disk.is_none_or(|fault| session.shared.folders.writes.has_had_effect(fault));
        let is_crash = match of_nodes {
            Some(NodeFault::Command { index, .. }) => session.scenario.command_faults[index].is_down,
            other => other.is_some_and(NodeFault::is_crash),
        };
        Strike {
            origin: record.origin,
            name: record.name().to_owned(),
            begun: record.started,
            ended: record.ended,
            packets: counts.get(&key).map_or(0, |counts| counts.hits),
            nodes: if has_hit_nodes { record.nodes } else { Vec::new() },
            empty_nodes: Vec::new(),
            is_crash,
            is_power_cut: of_nodes == Some(NodeFault::PowerCut),
            command: if let Some(NodeFault::Command { index, .. }) = of_nodes { Some(index) } else { None },
            effect: match of_nodes {
                Some(fault) if fault.is_instant() => Effect::Instant,
                Some(fault) if is_crash || fault == NodeFault::Pause => Effect::StopsNodes,
                _ => Effect::Lasting,
            },
        }
    });
    strikes.collect()
}

/// The steps after which a service has lost what it had in memory.
fn ending_steps(session: &Session, clients: &Clients<'_>) -> Vec<Strike> {
    let results = session.results.lock();
    let steps = session.scenario.steps.iter().zip(&results.step_starts).enumerate();
    let strikes = steps.map(|(index, (step, begun))| {
        let ended = results.step_starts.get(index + 1).copied().or(results.steps_ended).unwrap_or(*begun);
        let operations = clients.logs.iter().flat_map(|log| &log.operations);
        let mut later = operations.filter(|it| Duration::from_nanos(it.begun_ns) > ended);
        let mut goes_on = || later.nth(OPERATIONS_AFTER_STOP_MIN - 1).is_some();

        // A server answers while it shuts down.
        let is_stop = matches!(step.action, Action::Stop(_));
        let begun = if is_stop { ended } else { *begun };
        Strike {
            origin: FaultOrigin::Step(index),
            name: step.id.as_deref().unwrap_or(step.verb).to_owned(),
            begun,
            ended: Some(begun),
            packets: 0,
            nodes: struck_nodes(session, &step.action, &results.steps[index], is_stop && goes_on()),
            empty_nodes: Vec::new(),
            is_crash: true,
            is_power_cut: false,
            command: None,
            effect: Effect::Instant,
        }
    });
    strikes.filter(Strike::has_reached).collect()
}

/// The nodes on which a step has ended the service.
fn struck_nodes(session: &Session, action: &Action, state: &StepState, clients_go_on: bool) -> Vec<String> {
    match action {
        // A run that ends with a stop has only shut the node down, and no recovery is left to test.
        Action::Stop(_) if !clients_go_on => {
            state.ended_nodes.iter().filter(|node| session.cluster.is_running(node)).cloned().collect()
        }
        Action::Exit { to: Address::Label(label), .. } if state.has_succeeded() => {
            let servers = session.scenario.programs().filter(|(_, program)| !program.prints_history);
            servers
                .filter(|(process, _)| process.label == *label)
                .map(|(process, _)| process.on.clone())
                .collect()
        }
        _ => state.ended_nodes.clone(),
    }
}
