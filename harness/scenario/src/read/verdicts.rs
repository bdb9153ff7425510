//! Gates and checkers that have nothing to judge, and would pass whatever happens; upgrades that have nothing to move.
//!
//! `regatta replay` only warns about most of these, so that it can open a run that an earlier release stored.

use std::collections::{BTreeMap, BTreeSet};

use super::fields::Fields;
use crate::model::{Action, Build, GateRule, INSTRUCTIONS, JEPSEN, Load, Rule, SYSCALLS, Scenario, World};

/// Reports gates on figures that their load does not have, and a checker whose events no process records.
pub(super) fn check(f: &Fields<'_>, scenario: &Scenario) {
    let loads: BTreeMap<&str, &Load> = scenario.loads.iter().map(|load| (load.id.as_str(), load)).collect();
    for (index, gate) in scenario.gates.iter().enumerate() {
        let figure = gate.figure.as_str();
        let Some(load) = loads.get(gate.load.as_str()) else { continue };
        let is_counted = [INSTRUCTIONS, SYSCALLS].contains(&figure);
        let world = if gate.rule == GateRule::Exact { World::Sim } else { scenario.worlds[0] };

        if let Some(why) = load.why_never_measured(figure) {
            let message = format!("this gate is never judged: the load has no `{figure}`");
            f.nth("gate", index).flaw("metric", message, why);
        } else if is_counted && gate.rule == GateRule::Exact {
            let message = format!("this gate is never judged: a simulation does not count `{figure}`");
            f.nth("gate", index).flaw("exact", message, "use `paired`");
        } else if let Some(why) = scenario.why_not_measured(load, figure, world).filter(|_| !is_counted) {
            // Only a warning, because the file can still be run.
            let message =
                format!("`regatta gate` refuses this gate: `{figure}` is not measured in `{world}`");
            f.nth("gate", index).warn("metric", message, &why);
        } else if let Some(key) = scenario.missing_bound(gate) {
            let message = format!("`regatta gate` refuses this gate: it would pass any worse `{figure}`");
            f.nth("gate", index).warn("paired", message, &format!("use `{key}`"));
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

    check_absent_figures(f, scenario);
    check_counted_requests(f, scenario);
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

/// Reports a command that counts requests which no load sends.
fn check_counted_requests(f: &Fields<'_>, scenario: &Scenario) {
    for (index, expectation) in scenario.expectations.iter().enumerate() {
        let Rule::Command { run, .. } = &expectation.rule else { continue };
        for (id, name) in run.counted_requests() {
            if !scenario.loads.iter().any(|load| load.id == id && load.has_request(name)) {
                let message = format!("there is no load `{id}` with a request `{name}`");
                f.nth("expect", index).report(
                    "run",
                    message,
                    "use the `id` of a load and the `name` of its request",
                );
            }
        }
    }
}

fn check_printed_histories(f: &Fields<'_>, scenario: &Scenario) {
    let is_printed = scenario.programs().any(|(_, program)| program.prints_history);
    if is_printed || f.context.vocabulary.checkers.contains(JEPSEN) {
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

/// Warns of a condition that reads a figure which its load measures in none of the file's worlds.
fn check_absent_figures(f: &Fields<'_>, scenario: &Scenario) {
    for (index, expectation) in scenario.expectations.iter().enumerate() {
        let Some(condition) = expectation.rule.condition() else { continue };
        let figures: Vec<_> = Load::figures_that_may_be_absent()
            .filter(|figure| condition.words().any(|word| word == *figure))
            .collect();
        if figures.is_empty() {
            continue;
        }
        // Conditions take both kinds of quotes.
        let source = condition.source().replace('"', "'");

        for load in &scenario.loads {
            let id = &load.id;
            let is_read = |figure: &&&str| {
                source.contains(&format!("loads.{id}.{figure}"))
                    || source.contains(&format!("loads['{id}'].{figure}"))
            };
            for figure in figures.iter().filter(is_read) {
                let reasons =
                    scenario.worlds.iter().map(|world| scenario.why_not_measured(load, figure, *world));
                if let Some(reasons) = reasons.collect::<Option<Vec<_>>>() {
                    let message = format!("`{figure}` of the load `{id}` is always `null`");
                    f.nth("expect", index).warn(expectation.kind, message, &reasons[0]);
                }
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

const LINEARIZABLE: &str = "linearizable";
