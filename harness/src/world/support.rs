//! What each world supports.

use regatta_scenario::{Capability, Scenario, World};

/// Why a scenario cannot run in a world; empty if it can.
#[must_use]
pub fn unsupported(scenario: &Scenario, world: World) -> Vec<String> {
    let missing = scenario.needs.iter().filter(|need| !supports(world, **need));
    let reason = |need: &Capability| {
        if needs_container(*need) {
            format!("{need} needs containers, which the `{world}` world does not have; use `docker`")
        } else {
            format!("the `{world}` world does not support {need} yet")
        }
    };
    missing.map(reason).collect()
}

/// Whether each node is a program of its own, so that nodes can run different builds.
pub(crate) const fn runs_programs(world: World) -> bool {
    !matches!(world, World::Inproc | World::Sim)
}

fn supports(world: World, need: Capability) -> bool {
    match (need.0, need.1) {
        // These need real threads.
        ("fault kind", "cpu-hog") | ("model", "curve" | "search over rates") => world != World::Sim,
        _ => world == World::Docker || !needs_container(need),
    }
}

fn needs_container(need: Capability) -> bool {
    matches!((need.0, need.1), ("fault kind", "disconnect" | "cpu-limit" | "memory-limit" | "out-of-memory"))
}
