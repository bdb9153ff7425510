//! What each world supports.

use regatta_node::behaviour::Behaviours;
use regatta_os::{linked, platform};
use regatta_scenario::model::{DiskFault, Load, LoadModel, Process, RequestClient, Tcp};
use regatta_scenario::{Capability, Scenario, Words, World};

/// Why a scenario cannot run in a world on this operating system; empty if it can.
#[must_use]
pub(crate) fn unsupported(scenario: &Scenario, world: World) -> Vec<String> {
    let is_missing = |need: &Capability| {
        !supports(scenario, world, *need) || needs_simulated_disk(*need) && !linked::HAS_SOCKETS
    };
    let missing = scenario.needs.iter().copied().filter(is_missing);
    missing.map(|need| reason(need, world)).chain(needs_linux(scenario, world).map(str::to_owned)).collect()
}

/// The faults of a scenario that a world has on no operating system.
pub(crate) fn lacking_faults(scenario: &Scenario, world: World) -> Vec<String> {
    let missing =
        scenario.needs.iter().filter(|need| need.0 == "fault kind" && !supports(scenario, world, **need));
    missing.map(|need| reason(*need, world)).collect()
}

fn reason(need: Capability, world: World) -> String {
    if needs_container(need) {
        format!("{need} needs containers, which the `{world}` world does not have; use `docker`")
    } else if needs_namespaces(need) {
        format!("{need} needs the world `namespace` or `sim`")
    } else if need == Capability("key", "url") {
        "a load with `url` leaves the run, so it needs the world `inproc` or `process`, and is never explored"
            .to_owned()
    } else if needs_simulated_disk(need) {
        format!("{need} needs the world `sim`, on Linux with a dynamically linked glibc")
    } else {
        format!("the `{world}` world does not support {need} yet")
    }
}

/// Why a scenario does not run whose load leaves the run.
pub(crate) const URL_NOT_NAMED: &str =
    "it sends to a `url`; give its file by name to `regatta run` or `regatta bench`";

/// Why a simulation is unsupported whose service has sockets, where those cannot be simulated.
pub(crate) const NO_SOCKETS: &str = "the sockets of a service are simulated only on Linux, with a dynamically linked glibc; use `inproc` or `process`";

/// Whether that is known of a run before it starts.
pub(crate) fn lacks_sockets(scenario: &Scenario, world: World, behaviours: &Behaviours) -> bool {
    let has_service =
        scenario.processes.iter().any(|process| behaviours.services.contains(&process.behaviour));
    let mut requests = scenario.loads.iter().filter_map(|load| load.round.requests());
    let has_http = requests.any(|requests| matches!(requests.client, RequestClient::Http(_)));
    let has_threads = scenario.nodes.iter().any(|node| node.threads);
    (has_service || has_http || has_threads) && world == World::Sim && !linked::HAS_SOCKETS
}

/// Why a service that is a plain function cannot run, if it cannot.
pub(crate) fn cannot_run_programs(
    scenario: &Scenario,
    world: World,
    behaviours: &Behaviours,
) -> Option<String> {
    let has_threads = |name: &str| scenario.nodes.iter().any(|node| node.name == name && node.threads);
    let mut programs =
        scenario.processes.iter().filter(|process| behaviours.programs.contains(&process.behaviour));
    programs.find_map(|Process { behaviour, on, .. }| match world {
        World::Sim if !has_threads(on) => {
            Some(format!("`{behaviour}` runs on threads of its own; set `threads = true` for the node `{on}`"))
        }
        World::Inproc => Some(format!(
            "`{behaviour}` runs on threads of its own, which the `inproc` world cannot end; use `sim` or `process`"
        )),
        _ => None,
    })
}

/// Why a run needs Linux, if it does and this is another system.
pub(crate) fn needs_linux(scenario: &Scenario, world: World) -> Option<&'static str> {
    only_on_linux(scenario, world).filter(|_| !platform::IS_LINUX)
}

fn only_on_linux(scenario: &Scenario, world: World) -> Option<&'static str> {
    match world {
        World::Sim => None,
        World::Docker => {
            Some("the `docker` world needs Linux, because its containers run this program; use `process`")
        }
        World::Namespace => Some("the `namespace` world needs Linux; run it in a virtual machine"),
        _ if scenario.nodes.iter().any(|node| node.pin) => {
            Some("`pin` needs Linux, which can keep a thread on one core; remove it to run here")
        }
        // A stream leaves from any port, so only its IP address tells which rules apply to the replies.
        _ if scenario.has_faults() && scenario.nodes.iter().any(|node| node.tcp != Tcp::Off) => {
            Some("faults together with `tcp` need Linux, where each node has its own IP address; use `sim`")
        }
        _ => None,
    }
}

/// Whether each node is a program of its own, so that nodes can run different builds.
pub(crate) const fn runs_programs(world: World) -> bool {
    !matches!(world, World::Inproc | World::Sim)
}

fn supports(scenario: &Scenario, world: World, need: Capability) -> bool {
    match (need.0, need.1) {
        // This needs real threads.
        ("fault kind", "cpu-hog") => world != World::Sim,
        ("model", "curve" | "search over rates") => {
            world != World::Sim || !scenario.loads.iter().any(seeks_limit_of_processor)
        }
        ("key", "url") => matches!(world, World::Inproc | World::Process),
        ("key", "during_write" | "after_write") => world == World::Sim,
        _ if needs_namespaces(need) => matches!(world, World::Namespace | World::Sim),
        _ if needs_simulated_disk(need) => world == World::Sim,
        _ => world == World::Docker || !needs_container(need),
    }
}

/// Whether a load raises the rate of messages until the processor is the limit, which a simulated one never is. A service
/// behind a client has other limits, such as its connections and its database.
fn seeks_limit_of_processor(load: &Load) -> bool {
    let seeks =
        matches!(load.model, LoadModel::Search { .. } | LoadModel::Curve { .. }) && load.model.is_open();
    seeks && load.round.requests().is_none()
}

fn needs_simulated_disk(need: Capability) -> bool {
    need.0 == "fault kind" && DiskFault::from_name(need.1).is_some()
}

fn needs_namespaces(need: Capability) -> bool {
    matches!((need.0, need.1), ("key", "command") | ("verb" | "rule", "run"))
}

fn needs_container(need: Capability) -> bool {
    matches!((need.0, need.1), ("fault kind", "disconnect" | "cpu-limit" | "memory-limit" | "out-of-memory"))
}

#[cfg(test)]
mod tests {
    use regatta_scenario::{Vocabulary, load_stored};

    use super::*;

    #[test]
    fn containers_pins_and_faults_on_real_streams_are_unsupported_without_linux() {
        let calm = "sleep = '1s'";
        let fault = "fault = { drop-nth = 1 }";
        for (node, step, world, cause) in [
            ("tcp = 'off'", fault, World::Process, None),
            ("tcp = 'prefer'", calm, World::Process, None),
            ("tcp = 'prefer', pin = true", fault, World::Sim, None),
            ("tcp = 'fallback'", fault, World::Inproc, Some("tcp")),
            ("pin = true", calm, World::Process, Some("pin")),
            ("pin = false", calm, World::Docker, Some("docker")),
        ] {
            let text =
                format!("about = 'x'\nnode = [{{ name = 'n', count = 2, {node} }}]\nstep = [{{ {step} }}]");
            let scenario =
                load_stored("it.toml", &text, &Vocabulary::default()).expect("it is valid").cells.remove(0);

            let reason = only_on_linux(&scenario, world);
            assert_eq!(reason.and_then(|reason| reason.split('`').nth(1)), cause, "{text}");
            assert_eq!(
                unsupported(&scenario, world).is_empty(),
                platform::IS_LINUX || cause.is_none(),
                "{text}"
            );
        }
    }
}
