//! The checks that a run has although its file does not name them: no panic, and the model of each client.
//!
//! They are added to the scenario as expectations, so everything that judges, reports or counts an expectation covers them.

use std::collections::BTreeSet;
use std::sync::Arc;

use regatta_node::behaviour::Behaviours;
use regatta_node::history::{ClientLog, LINEARIZABLE};
use regatta_scenario::Scenario;
use regatta_scenario::document::Finding;
use regatta_scenario::document::finding::Kind;
use regatta_scenario::model::{Action, Expectation, JEPSEN, NO_PANIC, Rule, SpawnResult, Tolerance};
use serde_json::Value;

/// The scenario with the checks that it lacks.
pub(crate) fn with_implied_checks(mut scenario: Arc<Scenario>, behaviours: &Behaviours) -> Arc<Scenario> {
    let is_named = |checker: &str| scenario.expectations.iter().any(|it| it.checker() == Some(checker));
    let mut implied = Vec::new();

    // The harness does not see the panics within a program.
    if !is_named(NO_PANIC) && !has_only_programs(&scenario) {
        implied.push(Expectation::implied("no panic".to_owned(), NO_PANIC));
    }

    let checkers: BTreeSet<String> = clients(&scenario, behaviours).map(|client| client.checker).collect();
    for checker in checkers.iter().filter(|_| !scenario.tolerates(Tolerance::WrongAnswers)) {
        // A program may print operations that only an outside checker knows.
        let has_other_judge = checker == JEPSEN && reader_of_history(&scenario, behaviours).is_some();
        if !is_named(checker) && !has_other_judge {
            implied.push(Expectation::implied(format!("model of {checker}"), checker));
        }
    }

    if !implied.is_empty() {
        Arc::make_mut(&mut scenario).expectations.extend(implied);
    }
    scenario
}

/// Whether all code of the user that it runs is in programs.
pub(super) fn has_only_programs(scenario: &Scenario) -> bool {
    scenario.programs().next().is_some() && scenario.has_only_commands()
}

/// The index of the first expectation with which the user's own code may read the operations of clients.
pub(super) fn reader_of_history(scenario: &Scenario, behaviours: &Behaviours) -> Option<usize> {
    let own = behaviours.vocabulary().checkers;
    scenario.expectations.iter().position(|it| match &it.rule {
        Rule::History(name) => {
            own.contains(name)
                && !behaviours.linearizability.contains_key(name)
                && !behaviours.audits.contains_key(name)
        }
        Rule::Command { run, .. } => run.reads_history(),
        _ => false,
    })
}

/// The clients that the file starts, without their operations.
pub(super) fn clients(scenario: &Scenario, behaviours: &Behaviours) -> impl Iterator<Item = ClientLog> {
    let own = behaviours.vocabulary().behaviours;
    let listed = scenario.processes.iter().map(|it| (&it.label, &it.on, &it.behaviour, it.program.as_ref()));
    let spawned = scenario.steps.iter().filter_map(|step| match &step.action {
        Action::Spawn(it) if it.expect == SpawnResult::Ok => Some((&it.label, &it.on, &it.factory, None)),
        _ => None,
    });

    listed.chain(spawned).filter_map(move |(label, node, behaviour, program)| {
        let checker = match program {
            Some(program) => program.prints_history.then_some(JEPSEN)?,
            None if behaviours.linearizability.contains_key(behaviour) => behaviour,
            None => (behaviour == "client" && !own.contains(behaviour)).then_some(LINEARIZABLE)?,
        };
        Some(ClientLog {
            label: label.clone(),
            node: node.clone(),
            checker: checker.to_owned(),
            operations: Vec::new(),
        })
    })
}

/// Adds to the finding of an expectation the key with which a file says that it intends the failure, if there is such a key.
pub(super) fn with_opt_out(mut found: Finding, expectation: &Expectation) -> Finding {
    let key = match (&found.kind, expectation.checker()) {
        (Kind::Panic(panic), Some(NO_PANIC)) => {
            // A file cannot contain `${` except for its matrix.
            let first_line = panic.message.lines().next().unwrap_or_default();
            let start = first_line.split("${").next().unwrap_or_default();
            key_of(expectation, &format!("except = [{}]", Value::from(start)))
        }
        (_, Some(_)) if expectation.is_implied() => {
            "give the file `tolerate = [\"wrong-answers\"]`".to_owned()
        }
        _ => return found,
    };
    found.message += &format!("\nif that is intended, {key}");
    found
}

/// Says how to give an expectation a key. The file first needs the expectation if that is implied.
pub(super) fn key_of(expectation: &Expectation, key: &str) -> String {
    match expectation.checker().filter(|_| expectation.is_implied()) {
        Some(checker) => format!("add an [[expect]] with an `id`, `history = \"{checker}\"` and `{key}`"),
        None => format!("give the expectation `{}` the key `{key}`", expectation.id),
    }
}
