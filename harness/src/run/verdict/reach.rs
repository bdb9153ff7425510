//! Whether the faults of packets could reach the service. Outside of `sim` and `namespace`, they meet only the packets of the cluster.

use regatta_scenario::World;
use regatta_scenario::condition::Condition;
use regatta_scenario::document::finding::Subject;
use regatta_scenario::document::{Finding, Outcome};
use regatta_scenario::model::{Action, FaultKind, Tolerance};

use crate::run::session::{FaultOrigin, Session};

/// The fields of conditions that tell what the cluster has noticed.
const OF_THE_CLUSTER: [&str; 9] = [
    "members",
    "connections",
    "statuses",
    "names",
    "names_digest",
    "groups",
    "view",
    "nodes_down",
    "connections_down",
];

/// A run whose service uses only sockets of its own is invalid if it has such a fault. One that also uses the cluster gets a note.
pub(super) fn judge(session: &Session) {
    let reaches_all = matches!(session.world, World::Sim | World::Namespace);
    let observed = session.shared.instruments.observed.lock();
    let Some(node) = observed.own_sockets.first().filter(|_| !reaches_all).cloned() else {
        return;
    };
    drop(observed);
    let why = format!(
        "`{node}` has sockets of its own, and faults of packets reach those only in `sim` and `namespace`"
    );

    // Before the first fault, a file only waits for its cluster to form.
    let scenario = &session.scenario;
    let has_nemesis = !scenario.nemeses.is_empty();
    let steps =
        scenario.steps.iter().skip_while(|step| !has_nemesis && !matches!(step.action, Action::Fault(_)));
    let awaited = steps.filter_map(|step| match &step.action {
        Action::Await { condition, .. } => Some(condition),
        _ => None,
    });
    let expected = scenario.expectations.iter().filter_map(|expectation| expectation.rule.condition());

    let mut words = awaited.chain(expected).flat_map(Condition::words);
    let uses_cluster = words.any(|word| OF_THE_CLUSTER.contains(&word))
        || session.cluster.views().any(|(_, view)| view.counted.has_received_signals);
    let is_tolerated = uses_cluster || session.scenario.tolerates(Tolerance::IdleFaults);

    let mut faults = session.faults.records().into_values();
    match faults.find(|record| !matches!(record.fault.kind, FaultKind::Nodes(..))) {
        Some(record) if !is_tolerated => {
            let line = match record.origin {
                FaultOrigin::Step(step) => session.scenario.steps.get(step).map(|step| step.line),
                FaultOrigin::Nemesis(_) | FaultOrigin::Manual => None,
            };
            let message = format!("{} has not reached the service: {why}", record.describe());
            session.find(Finding {
                line,
                ..Finding::new(Outcome::Invalid, Subject::Fault { name: None }, message)
            });
        }
        Some(record) => {
            session.note(format!("{} has met only the cluster's packets: {why}", record.describe()));
        }
        None if session.scenario.network.is_shaped() => {
            session.note(format!("[network] has met only the cluster's packets: {why}"));
        }
        None => {}
    }
}
