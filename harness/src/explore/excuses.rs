//! What a file itself explains of the failures in its rehearsal. Any other failure there is a finding.
//!
//! | A check that fails | Is excused if |
//! |---|---|
//! | `explore-converges`, `explore-answers-again` | a node has an `acl` or is left paused, a certificate is bad, or `[network]` is very poor |
//! | `explore-converges` | nodes have connected, and `calm` is below 10 s, names keep changing, or a step uses `act` or `attach` |
//! | `explore-answers-again` | the file leaves a node down or causes a panic, `calm` is below 10 s, or the history is too long |
//! | `explore-last-await`; a `finally` or `eventually` without `despite` | always: it may describe a fault that the calm phase ends |

use std::time::Duration;

use regatta_node::history::{EVENTS_MAX, Event, EventKind, panics};
use regatta_scenario::Scenario;
use regatta_scenario::document::{Finding, Outcome};
use regatta_scenario::model::{Action, AttachQuery, Effect, Target, Trust};
use regatta_scenario::swarm;

use crate::run::RECOVERS_WITHIN;

/// A name that has changed so shortly before the end may not have reached every node.
const NAMES_SPREAD_WITHIN: Duration = Duration::from_secs(5);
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
    /// Why an expectation that `explore` only assumes need not hold in this file; `None` if it must hold.
    pub(super) fn excuse(&self, id: &str, finding: &Finding) -> Option<String> {
        let cause = match id {
            _ if finding.outcome == Outcome::Invalid => return Some(finding.message.clone()),
            swarm::CONVERGES => self.barrier().or_else(|| self.unrest())?,
            swarm::ANSWERS_AGAIN => self.barrier().or_else(|| self.outage())?,
            // The file may end under a fault, or in a state that passes. The run of the file as written judges that.
            _ => return Some("false after a calm phase, even without added faults".to_owned()),
        };
        Some(format!("false without added faults, and {cause}"))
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
            let mut intended = self.scenario.expectations.iter().map(|it| &it.except);
            let has_panicked =
                intended.any(|except| self.events.iter().any(|it| panics::is_among(it, except)));
            has_panicked.then_some("the file lets a process panic")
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
