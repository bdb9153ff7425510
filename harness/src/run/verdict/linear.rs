//! What a checker of linearizability adds to a run: a finding, and files for its folder.
//!
//! The built-in behaviour `client` and its checker `linearizable` write the same files as a client from `add_client`.

use regatta_linear::Verdict;
use regatta_node::history::{History, Linearizability};
use regatta_scenario::document::{Finding, Outcome};
use regatta_scenario::model::Rule;

use crate::run::session::{Session, finding};

/// The finding of the checker `name`, if the history is not shown to be linearizable. A violation leaves its timeline.
pub(crate) fn check(
    session: &Session,
    name: &str,
    checker: &dyn Linearizability,
    history: &History,
) -> Option<Finding> {
    let violates = format!("the history violates `{name}`");
    let (outcome, message, values) = match checker.verdict(history) {
        Ok(Verdict::Linearizable) => return None,
        Ok(Verdict::Violation(violation)) => {
            keep(session, "timeline", name, "svg", violation.timeline());
            (Outcome::Fail, violates, violation.to_string())
        }
        Ok(Verdict::Unknown(why)) => {
            (Outcome::Invalid, format!("`{name}` cannot judge the history"), why.to_string())
        }
        Err(why) => (Outcome::Fail, format!("a client of `{name}` went wrong"), why),
    };
    Some(Finding { values: Some(values), ..finding(outcome, "", message) })
}

/// Keeps the operations of each such checker that the scenario names, in Jepsen's format.
pub(crate) fn export(session: &Session, collect: impl Fn() -> Option<History>) {
    let mut history = None;
    for expectation in &session.scenario.expectations {
        if let Rule::History(name) = &expectation.rule
            && let Some(checker) = session.options.behaviours.linearizability.get(name)
            && let Some(history) = history.get_or_insert_with(&collect)
            && let Ok(text) = checker.export(history)
        {
            keep(session, "history", name, "edn", text);
        }
    }
}

fn keep(session: &Session, kind: &str, checker: &str, extension: &str, content: String) {
    let checker: String =
        checker.chars().take(NAME_MAX).map(|char| if char.is_alphanumeric() { char } else { '-' }).collect();
    session.results.lock().files.insert(format!("{kind}-{checker}.{extension}"), content);
}

/// Characters of a checker's name in that of a file.
const NAME_MAX: usize = 50;
