//! What each world supports.

use regatta_scenario::{Capability, Scenario, World};

/// Why a scenario cannot run in a world; empty if it can.
#[must_use]
pub fn unsupported(scenario: &Scenario, world: World) -> Vec<String> {
    let missing = scenario.needs.iter().filter(|need| !supports(world, **need));
    missing.map(|need| format!("the `{world}` world does not support {need} yet")).collect()
}

fn supports(world: World, need: Capability) -> bool {
    match (need.0, need.1) {
        // Both need real threads.
        ("fault kind", "cpu-hog") | ("model", "open") => world != World::Sim,
        _ => true,
    }
}
