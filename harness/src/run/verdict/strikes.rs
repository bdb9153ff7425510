//! What each fault has reached: packets, nodes, and the operations of clients.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use regatta_node::history::{ClientLog, End, Shows};
use regatta_scenario::Scenario;
use regatta_scenario::document::evidence::FaultEvidence;
use regatta_scenario::document::finding::Subject;
use regatta_scenario::document::{Finding, Outcome, Stretch};
use regatta_scenario::model::{self, Action, Address, FaultKind, NodeFault};
use regatta_text::{name_text, plural};

use super::RunReport;
use super::clients::Clients;
use super::grounds::{Gap, has_added_faults, listed};
use super::losses::unseen_loss;
use super::timeline::{is_shown, timeline};
use crate::run::session::{FaultOrigin, RemarkKind, Session, StepState};
use crate::world::runs_programs;

/// The faults that the evidence lists. Each has a count for each client.
const LISTED_MAX: usize = 1_000;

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
        all.extend(ending_steps(session));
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

    /// From the start of the first fault to the end of the last; `None` without a fault, or if one has not ended.
    pub(super) fn span(&self) -> Option<Range<Duration>> {
        let end = self.all.iter().try_fold(Duration::ZERO, |end, it| Some(end.max(it.ended?)))?;
        Some(self.all.first()?.begun..end)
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
        (!has_added_faults(scenario)).then_some(strikes.len())
    }

    /// Says so if some of the `strikes` of a nemesis have not begun.
    fn unstruck(&self, origin: FaultOrigin) -> Option<String> {
        let all = self.listed_by_user(origin)?;
        let begun = self.all.iter().filter(|it| it.origin == origin).count();
        (begun < all).then(|| {
            format!("only {begun} of the {all} `strikes` of the nemesis began; the others found no node, or were due after its end")
        })
    }

    /// The names of the commands that a nemesis has tried, and that have succeeded in no strike.
    fn failed_commands(&self) -> BTreeSet<&str> {
        let succeeded: BTreeSet<_> =
            self.all.iter().filter(|it| it.has_reached()).filter_map(|it| it.command).collect();
        let tried = self.all.iter().filter(|it| matches!(it.origin, FaultOrigin::Nemesis(_)));
        let failed = tried.filter_map(|it| it.command).filter(|index| !succeeded.contains(index));
        failed.map(|index| self.session.scenario.command_faults[index].name.as_str()).collect()
    }

    /// The faults that have reached nothing, or that nothing has tested.
    pub(super) fn gaps(&self) -> Vec<Gap> {
        let Session { scenario, shared, world, .. } = self.session;
        // A file may strike an empty node to watch it in a condition, so that leaves the run valid.
        let effective = self.all.iter().filter(|it| it.has_reached() || !it.empty_nodes.is_empty());
        let effective: BTreeSet<_> = effective.map(|it| it.origin).collect();
        let loads = timeline(scenario, &shared.recorder.select(&is_shown)).loads;
        let last_reads = self.last_reads();
        let failed_commands = self.failed_commands();
        let mut gaps = Vec::from_iter(failed_commands.iter().copied().map(never_succeeded));
        for ((origin, name, begun), strikes) in self.groups() {
            let hits: Vec<&Strike> = strikes.iter().copied().filter(|it| it.has_reached()).collect();
            let empty: BTreeSet<&String> = strikes.iter().flat_map(|it| &it.empty_nodes).collect();
            let at = begun.map(|at| format!(" at {:.3} s", at.as_secs_f64())).unwrap_or_default();
            let fault = format!("the fault `{}`", name_text(name));
            let (line, placed) = match origin {
                FaultOrigin::Step(step) => {
                    (Some(scenario.steps[step].line), format!("{fault} of step {}", step + 1))
                }
                FaultOrigin::Nemesis(_) => (None, format!("{fault} of the nemesis{at}")),
                FaultOrigin::Manual => continue,
            };
            if let Some(first) = hits.first() {
                let blind = last_reads.iter().filter(|(_, last)| *last <= first.begun);
                let blind = blind.map(|(what, _)| format!("no {what} was answered once {placed} had begun"));
                gaps.extend(self.unmet(&hits, &placed, &loads).into_iter().chain(blind).map(Gap::warning));
            } else if let Some(empty) = listed(empty.into_iter()) {
                gaps.push(Gap::warning(format!("{placed} did nothing: no process or load runs on {empty}")));
            } else if line.is_some() {
                gaps.push(idle(&fault, line));
            } else if effective.contains(&origin) && !failed_commands.contains(name) {
                gaps.push(Gap::warning(format!("{placed} did nothing: it never struck, or nothing met it")));
            }
        }

        gaps.extend(effective.iter().filter_map(|it| self.unstruck(*it)).map(Gap::warning));
        let crashes = self.all.iter().filter(|it| it.is_crash && it.has_reached());
        let crashes: Vec<Duration> = crashes.map(|it| it.begun).collect();
        gaps.extend(
            self.clients
                .checkers()
                .into_iter()
                .filter_map(|it| unseen_loss(self.clients, it, &crashes))
                .map(Gap::warning),
        );
        let nemeses = (0..scenario.nemeses.len()).map(FaultOrigin::Nemesis);
        gaps.extend(nemeses.filter(|it| !effective.contains(it)).map(|_| idle("the nemesis", None)));
        gaps.extend(self.session.faults.misses().into_iter().map(|(name, (count, why))| {
            let strikes = plural(count, "strike");
            let text = format!("the fault `{}` missed its aim in {strikes}: {why}", name_text(&name));
            Gap::Warning(RemarkKind::MissedAim.saying(text))
        }));
        // Other OS processes do not report their fault points.
        if scenario.fault_points > 0.0 && runs_programs(*world) {
            self.session.note(format!(
                "the world `{world}` does not count fault points, so none may have fired; `sim` counts them"
            ));
        } else if scenario.fault_points > 0.0 && shared.instruments.fired().is_empty() {
            gaps.push(Gap::warning("`fault_points` did nothing: no fault point has fired".to_owned()));
        }
        gaps
    }

    /// Says which clients, or that the loads, have met none of these strikes of a fault.
    fn unmet(&self, hits: &[&Strike], fault: &str, loads: &[Stretch]) -> Option<String> {
        if self.times.is_empty() && !loads.is_empty() {
            let meets = |load: &Stretch, strike: &Strike| {
                let ended = strike.ended.filter(|_| strike.effect != Effect::Instant);
                load.ended_s.is_none_or(|ended_s| ended_s > strike.begun.as_secs_f64())
                    && ended.is_none_or(|ended| ended.as_secs_f64() > load.measured_s)
            };
            let is_met = loads.iter().any(|load| hits.iter().any(|strike| meets(load, strike)));
            return (!is_met).then(|| format!("no load measured during {fault}"));
        }

        // A client without any operation has a message of its own.
        let idle = self.times.iter().filter(|of| {
            !of.ends.is_empty()
                && hits.iter().any(|strike| strike.spares(&of.log.node))
                && hits
                    .iter()
                    .all(|strike| of.during(strike) == 0 && !(strike.is_crash && of.surround(strike)))
        });
        listed(idle.map(|of| &of.log.label)).map(|idle| format!("{idle} had no operation during {fault}"))
    }

    /// For each checker: what could show the damage of a fault, and when the last such operation began.
    fn last_reads(&self) -> Vec<(String, Duration)> {
        let last_of = |checker: &str| {
            let reads = self.clients.most_shown(checker) > Shows::Nothing;
            let operations = self.clients.operations(checker);
            let telling = operations
                .filter(|it| if reads { it.shows > Shows::Nothing } else { it.end == End::Answered });
            let last = Duration::from_nanos(telling.map(|it| it.begun_ns).max()?);
            Some((format!("{} of `{checker}`", if reads { "read" } else { "operation" }), last))
        };
        self.clients.checkers().into_iter().filter_map(last_of).collect()
    }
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
    let has_only_programs = scenario.programs().next().is_some() && scenario.has_only_commands();
    scenario.node(node).is_some_and(|it| !it.cluster || has_only_programs)
        && scenario.processes.iter().all(|it| it.on != node)
        && scenario.loads.iter().all(|it| it.from != node && it.also_from.iter().all(|from| from != node))
        && !scenario.steps.iter().any(|step| matches!(&step.action, Action::Spawn(it) if it.on == node))
}

fn idle(what: &str, line: Option<usize>) -> Gap {
    let message = format!("{what} did nothing: no packet or node met it");
    Gap::IdleFault(Finding { line, ..Finding::new(Outcome::Invalid, Subject::Fault { name: None }, message) })
}

fn never_succeeded(name: &str) -> Gap {
    let message =
        format!("the fault `{}` did nothing: its command has succeeded in no strike", name_text(name));
    Gap::IdleFault(Finding::new(Outcome::Invalid, Subject::Fault { name: None }, message))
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
fn ending_steps(session: &Session) -> Vec<Strike> {
    let results = session.results.lock();
    let steps = session.scenario.steps.iter().zip(&results.step_starts).enumerate();
    let strikes = steps.map(|(index, (step, begun))| Strike {
        origin: FaultOrigin::Step(index),
        name: step.id.as_deref().unwrap_or(step.verb).to_owned(),
        begun: *begun,
        ended: Some(*begun),
        packets: 0,
        nodes: struck_nodes(session, &step.action, &results.steps[index]),
        empty_nodes: Vec::new(),
        is_crash: true,
        command: None,
        effect: Effect::Instant,
    });
    strikes.filter(Strike::has_reached).collect()
}

/// The nodes on which a step has ended the service.
fn struck_nodes(session: &Session, action: &Action, state: &StepState) -> Vec<String> {
    match action {
        // A node that stays stopped has only been shut down, and no recovery is left to test.
        Action::Stop(_) => {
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
