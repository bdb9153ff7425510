//! What a checker of clients adds to a run: a finding, and files for its folder.
//!
//! The built-in behaviour `client` and its checker `linearizable` write the same files as a client from `add_client`.

use std::collections::BTreeSet;

use regatta_linear::{Undecided, Verdict};
use regatta_scenario::document::Finding;
use regatta_scenario::document::finding::Kind;
use regatta_scenario::model::Rule;

use super::grounds::{failure, no_verdict};
use super::judge::KeptHistory;
use crate::run::session::Session;

/// What a checker says about the operations of its clients.
pub(super) enum Judged {
    Accepted,
    /// It could not have refused them, for this reason.
    NoEvidence(String),
    /// No operation has an answer.
    NoAnswer(Box<Finding>),
    Refused(Box<Finding>),
}

/// Reads the verdict of the checker `name`. A violation leaves its picture, and its full text if the finding has only a part.
pub(super) fn check(session: &Session, name: &str, verdict: Result<Verdict, String>) -> Judged {
    let (found, values) = match verdict {
        Ok(Verdict::Linearizable) => return Judged::Accepted,
        Ok(Verdict::Violation(violation)) => {
            keep(session, "timeline", name, "svg", violation.timeline());
            let mut text = violation.to_string();
            let full = format!("{violation:#}");
            if full != text {
                text += &format!("\n{} lists them", keep(session, "violation", name, "txt", full + "\n"));
            }
            (failure(Kind::Violation(text.clone()), format!("the history violates `{name}`")), text)
        }
        Ok(Verdict::Unknown(Undecided::NoEvidence(why))) => return Judged::NoEvidence(why),
        Ok(Verdict::Unknown(why)) => {
            let found = no_verdict(format!("`{name}` cannot judge the history"));
            if matches!(why, Undecided::NoAnswer { .. }) {
                return Judged::NoAnswer(Box::new(Finding { values: Some(why.to_string()), ..found }));
            }
            (found, why.to_string())
        }
        Err(why) => {
            (failure(Kind::WrongClient(name.to_owned()), format!("a client of `{name}` went wrong")), why)
        }
    };
    Judged::Refused(Box::new(Finding { values: Some(values), ..found }))
}

/// Keeps the operations of each such checker that the scenario names, in Jepsen's format.
pub(crate) fn export(session: &Session, collect: impl Fn() -> KeptHistory) {
    let mut history = None;
    let mut exported = BTreeSet::new();
    for expectation in &session.scenario.expectations {
        if let Rule::History(name) = &expectation.rule
            && let Some(checker) = session.options.behaviours.linearizability.get(name)
            && exported.insert(name)
            && let Some(history) = history.get_or_insert_with(&collect).of_clients()
            && let Ok(text) = checker.export(history)
        {
            keep(session, "history", name, "edn", text);
        }
    }
}

/// Returns the name of the file.
fn keep(session: &Session, kind: &str, checker: &str, extension: &str, content: String) -> String {
    let checker: String =
        checker.chars().take(NAME_MAX).map(|char| if char.is_alphanumeric() { char } else { '-' }).collect();
    let name = format!("{kind}-{checker}.{extension}");
    session.results.lock().files.insert(name.clone(), content);
    name
}

/// Characters of a checker's name in that of a file.
const NAME_MAX: usize = 50;
