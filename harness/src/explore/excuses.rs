//! What a file itself explains of the failures in its rehearsal. Any other failure there is a finding.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use regatta_node::history::{EVENTS_MAX, Event, EventKind, NO_PANIC, masked, panics};
use regatta_scenario::Scenario;
use regatta_scenario::condition::Condition;
use regatta_scenario::document::{Finding, Outcome};
use regatta_scenario::model::{Action, Address, AttachQuery, Effect, Process, Rule, Target, Trust};
use regatta_scenario::swarm;

/// How long after a step a panic counts as its effect. That is enough for a message to cross a slow network.
const EFFECT_WITHIN: Duration = Duration::from_secs(1);
/// A name that has changed so shortly before the end may not have reached every node.
const NAMES_SPREAD_WITHIN: Duration = Duration::from_secs(5);
/// A correct cluster may need this long to notice that a node is gone, and to take over its work.
const RECOVERS_WITHIN: Duration = Duration::from_secs(10);
const SHORT_CALM: &str = "`calm` is too short for a recovery";
/// A network that loses this share of its packets can keep nodes from staying connected.
const HEAVY_LOSS: f64 = 0.1;
/// So can this latency, whose round trip is the silence after which a node is suspected.
const HEAVY_LATENCY: Duration = Duration::from_secs(1);
/// So can a path that takes a tenth of a second for one packet.
const NARROW_BITS_PER_SECOND: u64 = 100_000;
/// QUIC needs datagrams of this size (RFC 9000, section 14).
const QUIC_MTU_MIN: u64 = 1_200;

/// A run without added faults.
pub(super) struct Rehearsed<'a> {
    pub(super) scenario: &'a Scenario,
    pub(super) events: &'a [Event],
    pub(super) ended: Duration,
}

impl Rehearsed<'_> {
    /// The messages of the panics that the file causes or expects.
    pub(super) fn intended_panics(&self) -> Vec<String> {
        // A file with a check of its own says which panics it accepts.
        let mut rules = self.scenario.expectations.iter().map(|it| &it.rule);
        if rules.any(|rule| matches!(rule, Rule::History(checker) if checker == NO_PANIC)) {
            return Vec::new();
        }

        // Only the first panic of each origin decides: a panic that keeps coming is bound to follow some step.
        let mut seen = BTreeSet::new();
        let mut firsts: BTreeMap<String, Vec<&Event>> = BTreeMap::new();
        for event in self.events {
            let (EventKind::Exited { label: origin, .. } | EventKind::TaskPanicked { place: origin, .. }) =
                &event.kind
            else {
                continue;
            };
            let Some(message) = panics::message(event).map(masked) else { continue };
            if seen.insert((message.clone(), masked(origin))) {
                firsts.entry(message).or_default().push(event);
            }
        }

        // A message such as that of `unwrap` is excused only if it has no other origin.
        let intended = firsts.values().filter(|panics| self.are_intended(panics));
        intended.filter_map(|panics| panics::message(panics[0])).map(str::to_owned).collect()
    }

    /// Whether the file accounts for each of these panics, which have one message and are in order of time.
    fn are_intended(&self, panics: &[&Event]) -> bool {
        // A linked process ends with the reason of the process that has panicked.
        let is_passed_on = |before: &Event, exit: &Event| {
            matches!(exit.kind, EventKind::Exited { .. })
                && Duration::from_nanos(exit.at_ns - before.at_ns) <= EFFECT_WITHIN
        };
        panics.iter().enumerate().all(|(index, panic)| {
            self.causes(panic) || self.expects(panic) || index > 0 && is_passed_on(panics[index - 1], panic)
        })
    }

    /// Why an expectation that `explore` only assumes need not hold in this file; `None` if it must hold.
    pub(super) fn excuse(&self, id: &str, finding: &Finding) -> Option<String> {
        let cause = match id {
            swarm::NO_PANIC => return None,
            _ if finding.outcome == Outcome::Invalid => return Some(finding.message.clone()),
            swarm::CONVERGES => self.barrier().or_else(|| self.unrest())?,
            swarm::ANSWERS_AGAIN => self.barrier().or_else(|| self.outage())?,
            // The file may end under a fault, or in a state that passes. The run of the file as written judges that.
            _ => return Some("false after a calm phase, even without added faults".to_owned()),
        };
        Some(format!("false without added faults, and {cause}"))
    }

    /// Whether a step has just addressed the process that panics, or has given an order.
    fn causes(&self, panic: &Event) -> bool {
        let mut recent = BTreeSet::new();
        for Event { at_ns, kind } in self.events.iter().take_while(|event| *event != panic) {
            match kind {
                EventKind::StepStarted { step } => drop(recent.insert(*step)),
                EventKind::StepEnded { step, .. }
                    if Duration::from_nanos(panic.at_ns.saturating_sub(*at_ns)) > EFFECT_WITHIN =>
                {
                    recent.remove(step);
                }
                _ => {}
            }
        }

        recent.into_iter().any(|step| match (&self.scenario.steps[step].action, &panic.kind) {
            // Only the behaviour knows what the order means. It may be to crash a child.
            (Action::Act { with, .. }, EventKind::Exited { .. }) if !with.is_null() => true,
            (Action::Act { process, with }, EventKind::TaskPanicked { node: Some(node), .. }) => {
                !with.is_null()
                    && self.scenario.processes.iter().any(|it| it.label == *process && it.on == *node)
            }
            (Action::Act { process, .. }, EventKind::Exited { label, .. }) => process == label,
            (Action::Spawn(spawn), EventKind::Exited { label, .. }) => spawn.label == *label,
            (
                Action::Send { to, .. } | Action::Call { to, .. } | Action::Exit { to, .. },
                EventKind::Exited { label, .. },
            ) => self.is_address_of(to, label),
            _ => false,
        })
    }

    fn is_address_of(&self, address: &Address, label: &str) -> bool {
        let (Address::Label(name) | Address::Global(name) | Address::Local { name, .. }) = address;
        let declared =
            self.scenario.processes.iter().map(|Process { label, name, global, .. }| (label, [name, global]));
        let spawned = self.actions().filter_map(|action| match action {
            Action::Spawn(spawn) => Some((&spawn.label, [&spawn.name, &spawn.global])),
            _ => None,
        });
        let mut names =
            declared.chain(spawned).filter(|(own, _)| *own == label).flat_map(|(_, names)| names).flatten();
        // A process without a label is reported by its name.
        name == label || names.any(|own| own == name)
    }

    /// Whether the panic is in `downs`, and the file waits for something there.
    fn expects(&self, panic: &Event) -> bool {
        let EventKind::Exited { reason: exit, .. } = &panic.kind else { return false };
        let awaited = self.actions().filter_map(|action| match action {
            Action::Await { condition, .. } => Some(condition),
            _ => None,
        });
        let rules = self.scenario.expectations.iter().map(|it| &it.rule);
        let demanded = rules
            .filter(|rule| !matches!(rule, Rule::Always(_) | Rule::Never(_)))
            .filter_map(Rule::condition);

        // A condition that looks for another reason, such as a lost connection, expects no panic.
        let may_expect = |condition: &Condition| {
            let has = |wanted: &str| condition.words().any(|word| word == wanted);
            has("downs") && (has("panic") || !["noconnection", "noproc", "killed"].into_iter().any(has))
        };

        // The reason of an exit may be shortened.
        awaited.chain(demanded).any(may_expect)
            && self.has(|kind| matches!(kind, EventKind::Notified { reason, .. } if reason.starts_with(exit)))
    }

    /// What keeps nodes from reaching each other even after all faults have ended.
    fn barrier(&self) -> Option<&'static str> {
        let Scenario { nodes, network, trust, .. } = self.scenario;
        let is_flawed = |trust: &Trust| matches!(trust, Trust::Issued { valid_for, claims, .. } if valid_for.is_some() || claims.is_some());
        let is_heavy = |effect: &Effect| match effect {
            Effect::Latency(time) | Effect::Jitter(time) => *time >= HEAVY_LATENCY,
            Effect::Loss(share) | Effect::Corrupt(share) | Effect::Burst { share, .. } => {
                *share >= HEAVY_LOSS
            }
            Effect::Bandwidth(bits) => *bits <= NARROW_BITS_PER_SECOND,
            Effect::Mtu(bytes) => *bytes < QUIC_MTU_MIN,
            Effect::Cut => true,
            Effect::Duplicate(_) | Effect::Reorder(_) | Effect::Nth { .. } => false,
        };
        let mut effects =
            network.default.iter().chain(network.paths.iter().flat_map(|(.., effects)| effects));

        if nodes.iter().any(|node| node.acl.is_some()) {
            Some("a node has an `acl`")
        } else if nodes.iter().filter_map(|node| trust.get(&node.trust)).any(is_flawed) {
            Some("a certificate expires or has the wrong name")
        } else if effects.any(is_heavy) {
            Some("`[network]` hinders the nodes")
        } else {
            self.leaves_a_node_paused().then_some("the file leaves a node paused")
        }
    }

    /// What keeps nodes that have met from agreeing in the end.
    fn unrest(&self) -> Option<&'static str> {
        let is_order = |action: &Action| {
            matches!(action, Action::Act { .. } | Action::Attach { query: AttachQuery::Run(_), .. })
        };
        let is_late = |event: &&Event| Duration::from_nanos(event.at_ns) + NAMES_SPREAD_WITHIN >= self.ended;

        if !self.has_connected() {
            None
        } else if self.has_short_calm() {
            Some(SHORT_CALM)
        } else if self.actions().any(is_order) {
            Some("an `act` or `attach` step may have taken a node out of the cluster")
        } else {
            let mut late = self.events.iter().filter(is_late);
            late.any(|event| matches!(event.kind, EventKind::Name { .. }))
                .then_some("global names keep changing")
        }
    }

    /// What may leave clients without a server.
    fn outage(&self) -> Option<&'static str> {
        let runs = |name: &str| {
            self.events.iter().rev().find_map(|event| match &event.kind {
                EventKind::Node { node, runs } if node == name => Some(*runs),
                _ => None,
            })
        };
        if self.scenario.nodes.iter().any(|node| runs(&node.name) != Some(true)) {
            Some("the file leaves a node down")
        } else if self.has_short_calm() {
            Some(SHORT_CALM)
        } else {
            (!self.intended_panics().is_empty()).then_some("the file lets a process panic")
        }
    }

    fn leaves_a_node_paused(&self) -> bool {
        // A target that the seed chooses stays as it is.
        let each = |target: &Target| match target {
            Target::Nodes(nodes) => nodes.iter().map(|node| Target::Nodes(vec![node.clone()])).collect(),
            other => vec![other.clone()],
        };

        let mut paused = Vec::new();
        for action in self.actions() {
            match action {
                Action::Pause(target) => paused.extend(each(target)),
                Action::Resume(target)
                | Action::Kill(target)
                | Action::Stop(target)
                | Action::Restart(target) => {
                    let ended = each(target);
                    paused.retain(|it| *target != Target::All && !ended.contains(it));
                }
                _ => {}
            }
        }
        !paused.is_empty()
    }

    fn has_short_calm(&self) -> bool {
        self.scenario.calm.is_some_and(|calm| calm < RECOVERS_WITHIN)
    }

    fn has_connected(&self) -> bool {
        // A long history has lost its beginning, and with it the first connections.
        self.events.len() >= EVENTS_MAX || self.has(|kind| matches!(kind, EventKind::Connection { .. }))
    }

    pub(super) fn has(&self, is_wanted: impl Fn(&EventKind) -> bool) -> bool {
        self.events.iter().any(|event| is_wanted(&event.kind))
    }

    fn actions(&self) -> impl Iterator<Item = &Action> {
        self.scenario.steps.iter().map(|step| &step.action)
    }
}
