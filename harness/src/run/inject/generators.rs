//! Keeps crashes that name no node away from the nodes that only send an HTTP load, and kills away from those without a server.
//!
//! Such a crash would end the load, and take its counts and its wrong bodies with it. The run would then test nothing.

use regatta_scenario::Scenario;
use regatta_scenario::model::{NodeFault, Target};

use crate::run::session::Session;

/// The target of a fault, without those nodes.
pub(super) fn spare(session: &Session, fault: NodeFault, target: &Target) -> Target {
    let is_spared = match fault {
        NodeFault::Crash | NodeFault::PowerCut | NodeFault::Stop => is_generator,
        NodeFault::KillProcess => lacks_server,
        _ => return target.clone(),
    };
    let names = session.scenario.nodes.iter().map(|node| node.name.clone());
    let (spared, others): (Vec<_>, Vec<_>) = names.partition(|node| is_spared(&session.scenario, node));

    match target {
        _ if spared.is_empty() || others.is_empty() => target.clone(),
        Target::One => Target::OneOf(others),
        Target::Minority => Target::MinorityOf(others),
        Target::Majority => Target::MajorityOf(others),
        Target::All => {
            let running: Vec<_> =
                session.running().into_iter().filter(|node| others.contains(node)).collect();
            // A choice among nodes that are all down fails with the usual message.
            if running.is_empty() { Target::OneOf(others) } else { Target::Nodes(running) }
        }
        _ => target.clone(),
    }
}

fn is_generator(scenario: &Scenario, node: &String) -> bool {
    let mut loads = scenario.loads.iter().filter(|load| load.http().is_some());
    loads.any(|load| load.from == *node || load.also_from.contains(node))
        && scenario.processes.iter().all(|process| process.on != *node)
}

fn lacks_server(scenario: &Scenario, node: &String) -> bool {
    !scenario.programs().any(|(process, program)| process.on == *node && program.is_server())
}
