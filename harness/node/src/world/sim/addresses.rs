//! Gives the nodes of a scenario their names and addresses.

use regatta_os::sockets::Subnet;
use regatta_scenario::model::NO_PANIC;
use regatta_scenario::model::{JEPSEN, Rule, Scenario};

use super::Sim;
use crate::behaviour::SharedState;
use crate::history::ANSWERS_AGAIN;

/// The built-in checkers that a file with only programs has, or gets from `explore`.
const FOR_PROGRAMS: [&str; 3] = [JEPSEN, ANSWERS_AGAIN, NO_PANIC];

pub(super) fn subnet_of(scenario: &Scenario) -> Subnet {
    // The requests and audits of a suite are linked code too.
    let may_be_audit = |rule: &Rule| matches!(rule, Rule::History(name) if !FOR_PROGRAMS.contains(&&**name));
    let may_open_real_sockets = !scenario.has_only_commands()
        || scenario.loads.iter().any(|load| load.http().is_none())
        || scenario.expectations.iter().any(|it| may_be_audit(&it.rule));
    if may_open_real_sockets { Subnet::Loopback } else { Subnet::Private }
}

pub(super) fn add_hosts(sim: &Sim, scenario: &Scenario, shared: &SharedState) {
    let subnet = subnet_of(scenario);
    shared.prepare(scenario, |node| subnet.address_of(node).into());
    sim.network.lock().subnet = subnet;
    sim.system.with_sockets(|sockets| {
        sockets.stack.hosts.subnet = subnet;
        scenario.nodes.iter().for_each(|node| sockets.stack.hosts.add(&node.name));
    });
}
