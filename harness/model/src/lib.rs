//! What `regatta explore` does without a scenario file: a random client uses the public API of the runtime, and a model of
//! `docs/MESSAGES.md` and `docs/CLUSTER.md` judges what it saw.
//!
//! This crate is internal, and any release may change its API.
//!
//! ```text
//! swarm ── a scenario file ──► client ── trace ──► facts ──► rules ── violations
//! ```
//!
//! The model knows the runtime only by the trace, and the faults only by the harness. A file never says what must come out,
//! so a step can be removed from it without adjusting the others.
//!
//! ```
//! let mut behaviours = regatta_harness::behaviour::Behaviours::default();
//! regatta_model::install(&mut behaviours);
//! assert!(behaviours.vocabulary().checkers.contains("semantics"));
//! ```

mod checks;
mod client;
mod dice;
mod drills;
mod facts;
mod patterns;
mod rules;
mod swarm;
#[cfg(test)]
mod tests;
mod trace;

use regatta_harness::behaviour::Behaviours;

/// Adds the behaviour `player`, the checker `semantics` and the generator `runtime`. They are made for the world `sim`.
pub fn install(behaviours: &mut Behaviours) {
    behaviours.add("player", client::play_role);
    behaviours.add_rules("semantics", rules::check);
    behaviours.add_generator("runtime", scenario);
}

/// The scenario file that the generator `runtime` writes for a seed.
#[must_use]
pub fn scenario(seed: u64) -> String {
    swarm::write(seed)
}
