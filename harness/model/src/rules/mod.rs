//! The model: the promises of `docs/MESSAGES.md`, `docs/CLUSTER.md` and the runtime's API documentation as rules over
//! the facts of a run, one file for each topic.
//!
//! Many promises have two sides, and a rule for each: what happened had a cause, and a cause had its effect in time.
//!
//! The rules overlap with the scenarios that use the behaviours `linker`, `watcher`, `mixer`, `asker` and `unique`.
//! Those scenarios are still needed, because some of them also run in real time, and some check promises in figures.

mod addresses;
mod busy;
mod calls;
mod claims;
mod confirmed;
mod delivery;
mod detection;
mod ends;
mod evidence;
mod exits;
mod groups;
mod idle;
mod leaving;
mod links;
mod mailboxes;
mod membership;
mod monitors;
mod names;
mod news;
mod order;
mod patterns;
mod readiness;
mod results;
mod rule;
mod situations;
mod spawns;
mod supervisors;
mod timers;
mod views;
mod waits;

use regatta_harness::history::{FinishedRun, Violation};

use crate::facts::Facts;
use rule::Rule;

/// The checker `semantics`. Rules about connections come first: if they are broken, others are likely to be broken too.
pub(crate) fn check(run: &FinishedRun<'_>) -> Vec<Violation> {
    let facts = match Facts::of(run) {
        Ok(facts) => facts,
        Err(error) => return vec![Violation::new("the trace can be read", error)],
    };

    let mut verdict = Verdict(facts.wrong.clone());
    let parts = [
        membership::check,
        detection::check,
        evidence::check,
        views::check,
        readiness::check,
        leaving::check,
        waits::check,
        results::check,
        delivery::check,
        order::check,
        busy::check,
        idle::check,
        mailboxes::check,
        timers::check,
        calls::check,
        monitors::check,
        exits::check,
        links::check,
        names::check,
        news::check,
        confirmed::check,
        groups::check,
        spawns::check,
        supervisors::check,
        patterns::check,
    ];
    for part in parts {
        part(&facts, &mut verdict);
    }
    situations::note(&facts);
    verdict.0
}

struct Verdict(Vec<Violation>);

impl Verdict {
    fn broken(&mut self, rule: Rule, details: String) {
        self.0.push(Violation::new(rule.text(), details));
    }
}
