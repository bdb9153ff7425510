//! Gates and checkers that have nothing to judge, and would pass whatever happens; upgrades that have nothing to move.
//!
//! `regatta replay` only warns about most of these, so that it can open a run that an earlier release stored.

use std::collections::{BTreeMap, BTreeSet};

use super::fields::Fields;
use crate::model::{
    Action, Build, GateRule, INSTRUCTIONS, JEPSEN, Load, LoadModel, Rule, SYSCALLS, Scenario,
};

/// Reports gates on figures that their load does not have, and a checker whose events no process records.
pub(super) fn check(f: &Fields<'_>, scenario: &Scenario) {
    let loads: BTreeMap<&str, &Load> = scenario.loads.iter().map(|load| (load.id.as_str(), load)).collect();
    for (index, gate) in scenario.gates.iter().enumerate() {
        let figure = gate.figure.as_str();
        if let Some(why) = loads.get(gate.load.as_str()).and_then(|load| lacks(&load.model, figure)) {
            let message = format!("this gate is never judged: the load has no `{figure}`");
            f.nth("gate", index).flaw("metric", message, why);
        } else if gate.rule == GateRule::Exact && [INSTRUCTIONS, SYSCALLS].contains(&figure) {
            let message = format!("this gate is never judged: a simulation does not count `{figure}`");
            f.nth("gate", index).flaw("exact", message, "use `paired`");
        }
    }

    let vocabulary = f.context.vocabulary;
    for (index, expectation) in scenario.expectations.iter().enumerate() {
        if let Rule::History(checker) = &expectation.rule
            && ["order", "delivery"].contains(&checker.as_str())
            && !vocabulary.checkers.contains(checker)
            && !scenario.loads.is_empty()
        {
            let message = format!("`{checker}` cannot be judged: a run with a load records no messages");
            f.nth("expect", index).warn("history", message, "remove it, or move the load to another file");
        }
    }

    check_times_of_floods(f, scenario);
    check_printed_histories(f, scenario);

    // A user's own behaviour may record operations too.
    let records = |behaviour: &str| behaviour == "client" || vocabulary.behaviours.contains(behaviour);
    if scenario.started().any(|(behaviour, _)| records(behaviour))
        || vocabulary.checkers.contains(LINEARIZABLE)
    {
        return;
    }
    for (index, expectation) in scenario.expectations.iter().enumerate() {
        if matches!(&expectation.rule, Rule::History(checker) if checker == LINEARIZABLE) {
            let message =
                "this expectation cannot fail: `linearizable` judges what `client`s do, and there is none";
            f.nth("expect", index).flaw("history", message, "add a process with `behaviour = \"client\"`");
        }
    }
}

fn check_printed_histories(f: &Fields<'_>, scenario: &Scenario) {
    let is_replaced = f.context.vocabulary.checkers.contains(JEPSEN);
    if is_replaced || scenario.programs().any(|(_, program)| program.prints_history) {
        return;
    }
    for (index, expectation) in scenario.expectations.iter().enumerate() {
        if matches!(&expectation.rule, Rule::History(checker) if checker == JEPSEN) {
            let message = "this expectation cannot fail: no program prints a history";
            f.nth("expect", index).flaw(
                "history",
                message,
                "give the client's process `history = \"jepsen\"`",
            );
        }
    }
}

/// The response times of a flood are 0, so every upper bound on them holds.
fn check_times_of_floods(f: &Fields<'_>, scenario: &Scenario) {
    let floods: Vec<_> = scenario.loads.iter().filter(|load| load.model == LoadModel::Flood).collect();
    for (index, expectation) in scenario.expectations.iter().enumerate() {
        let Some(condition) = expectation.rule.condition() else { continue };
        // Conditions take both kinds of quotes.
        let source = condition.source().replace('"', "'");

        for Load { id, .. } in &floods {
            let is_read = |figure: &&str| {
                source.contains(&format!("loads.{id}.{figure}"))
                    || source.contains(&format!("loads['{id}'].{figure}"))
            };
            if let Some(figure) = RESPONSE_TIMES.into_iter().find(is_read) {
                let message = format!("`{figure}` of the load `{id}` is always 0");
                f.nth("expect", index).warn(expectation.kind, message, FLOOD_HAS_NO_REPLIES);
            }
        }
    }
}

/// Reports an `upgrade` step before which no node can be on the other build.
pub(super) fn check_upgrades(f: &Fields<'_>, scenario: &Scenario) {
    let mut builds: BTreeSet<Build> = scenario.nodes.iter().map(|node| node.build).collect();
    for (index, step) in scenario.steps.iter().enumerate() {
        let Action::Upgrade { to, .. } = step.action else { continue };
        if builds.iter().all(|build| *build == to) {
            let message = format!("this step moves no node: all are on the {} build", to.name());
            let help = match to {
                Build::Current => "give a [[node]] `build = \"previous\"`",
                Build::Previous => "a rollback follows an upgrade; leave `to` out for that",
            };
            f.nth("step", index).flaw("upgrade", message, help);
        }
        builds.insert(to);
    }
}

/// Why a load of this model does not have a figure, if it does not.
fn lacks(model: &LoadModel, figure: &str) -> Option<&'static str> {
    let searches_rates = matches!(model, LoadModel::Search { .. }) && model.is_open();
    match figure {
        _ if *model == LoadModel::Flood && RESPONSE_TIMES.contains(&figure) => Some(FLOOD_HAS_NO_REPLIES),
        "rate_margin" | "normalized_rate" | "normalized_rate_margin" if !searches_rates => {
            Some("only a `search` without `in_flight` has this figure")
        }
        _ => None,
    }
}

const LINEARIZABLE: &str = "linearizable";
const RESPONSE_TIMES: [&str; 6] = ["mean_us", "p50_us", "p90_us", "p99_us", "p999_us", "max_us"];
const FLOOD_HAS_NO_REPLIES: &str = "a `flood` gets no replies; bound its `rate`, or use a `closed` load";
