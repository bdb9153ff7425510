//! Whether the processes have got the arguments that the file gives them. Only a run shows what a user's behaviour reads.

use std::collections::BTreeSet;

use regatta_node::instrument::{Misread, Wanted};
use regatta_scenario::document::finding::Subject;
use regatta_scenario::document::{Finding, Outcome};
use regatta_scenario::model::Action;
use regatta_text::diagnostic::nearest;
use regatta_text::name_text;

use crate::run::session::{Gap, Part, Session};

/// Names each argument for which a process has used its default.
pub(crate) fn judge_arguments(session: &Session) {
    let reads = session.shared.instruments.observed.lock().arguments.clone();
    for Misread { key, given, wanted } in &reads.misread {
        let kind = match wanted {
            Wanted::Number => "a whole number of 0 or more",
            Wanted::Text => "a text in quotes",
        };
        let message = format!("`args.{}` is {given}, but is read as {kind}", name_text(key));

        // A behaviour may accept several types, such as a number or "auto", and try them in turn.
        let is_numeric =
            given.trim_start_matches(['"', '-']).starts_with(|first: char| first.is_ascii_digit());
        if *wanted == Wanted::Number && is_numeric {
            session.find(Finding::new(
                Outcome::Invalid,
                Subject::Argument,
                format!("{message}, so its default was used"),
            ));
        } else {
            session.note(format!("{message}, so it may have been ignored"));
        }
    }

    if reads.has_all_keys() {
        judge_misspelt_keys(session, &reads.asked);
    }
}

/// A behaviour can also read `Setup::args` directly. So a key that was not asked for is suspect only if it resembles one that was.
fn judge_misspelt_keys(session: &Session, asked: &BTreeSet<String>) {
    let scenario = &session.scenario;
    let started = scenario.processes.iter().map(|process| (&process.behaviour, &process.args));
    let spawned = scenario.steps.iter().filter_map(|step| match &step.action {
        Action::Spawn(spawn) => Some((&spawn.factory, &spawn.args)),
        _ => None,
    });
    // The keys of built-in behaviours were checked when the file was read.
    let added = session.options.behaviours.vocabulary().behaviours;

    for (behaviour, args) in started.chain(spawned).filter(|(behaviour, _)| added.contains(*behaviour)) {
        let Some(args) = args.as_ref().and_then(|args| args.as_object()) else { continue };
        for key in args.keys().filter(|key| !asked.contains(*key)) {
            let missing = asked.iter().filter(|asked| !args.contains_key(*asked));
            if let Some(meant) = nearest(key, missing.map(String::as_str)) {
                let [behaviour, key, meant] = [behaviour, key, meant].map(name_text);
                let why = format!("`{behaviour}` has not asked for `args.{key}`; did you mean `{meant}`?");
                session.lack(Gap::no_evidence(Part::File(Subject::Argument), why));
            }
        }
    }
}
