//! The verdict on a command that is an expectation.

use regatta_node::world::NoAnswer;
use regatta_scenario::document::Finding;
use regatta_scenario::document::evidence::Examined;
use regatta_scenario::document::finding::Kind;
use regatta_scenario::model::{Expectation, RequestCount, RunCommand, Target};
use regatta_text::name_text;

use super::grounds::{Checked, failure, listed, no_verdict};
use crate::run::session::{Gap, Part, Session};

/// Reads the result that the run has kept after its calm phase.
pub(super) fn check(session: &Session, expectation: &Expectation) -> Checked {
    match session.results.lock().commands.get(&expectation.id) {
        Some(Ok(())) => Checked::Held(Examined::Ran),
        Some(Err(found)) => found.clone().into(),
        None => Checked::CutShort,
    }
}

/// Whether a command reads counts of requests, of which none was accepted. An empty database passes such an audit.
pub(super) fn has_nothing_to_audit(session: &Session, run: &RunCommand) -> bool {
    let results = session.results.lock();
    let accepted = run.counted_requests().map(|(load, name)| {
        let total = results.request_totals.get(load).and_then(|totals| totals.get(name));
        total.map_or(0, |total| total.count(RequestCount::Accepted))
    });
    accepted.max() == Some(0)
}

/// Adds a gap if the command of the expectation with this index has printed `errors`. A pipe or a script succeeds even if a
/// command within it fails.
pub(crate) fn judge_errors(session: &Session, index: usize, errors: &str) {
    if let Some(last) = errors.lines().map(str::trim).rfind(|line| !line.is_empty()) {
        let why = format!(
            "a part of the command may have failed, because its standard error ends with: {}\n\
             if that text is harmless, silence it or redirect it with `2>&1`",
            name_text(last)
        );
        session.lack(Gap::no_evidence(Part::Expectation(index), why));
    }
}

/// Adds a gap if the expectation with this index leaves nodes out, because `"all"` stands only for the running nodes.
pub(crate) fn judge_nodes_down(session: &Session, index: usize, on: &Target) {
    let names = session.scenario.nodes.iter().map(|node| &node.name);
    if matches!(on, Target::All)
        && let Some(down) = listed(names.filter(|name| !session.cluster.is_running(name)))
    {
        let why =
            format!("the command did not run on {down}, which is down; start it, or name the other nodes");
        session.lack(Gap::no_evidence(Part::Expectation(index), why));
    }
}

/// The finding of a command that has not succeeded on a node. `file` has its output.
pub(crate) fn failed(session: &Session, node: &str, file: &str, why: NoAnswer) -> Finding {
    let why = match why {
        NoAnswer::Failed(why) => why,
        NoAnswer::Broken(why) => return unjudged(&format!("on `{node}`, {why}")),
    };
    let (reason, output) = why.split_once('\n').unwrap_or((&why, ""));
    let message = format!("the command fails: {reason}");
    let mut values: Vec<String> = output.lines().map(str::to_owned).collect();
    let kind = Kind::Command { reason: reason.to_owned(), output: output.to_owned() };

    let results = session.results.lock();
    let output = if results.files.contains_key(file) {
        format!("its output is in {file}")
    } else {
        "printed nothing".to_owned()
    };
    values.push(format!("in this run, it ran on `{node}`, and {output}"));
    if let Some(index) = results.steps.iter().position(|step| !step.has_succeeded()) {
        values.push(format!(
            "before that, step {} had not succeeded; if the command needs that step, set `despite`",
            index + 1
        ));
    }
    Finding { values: Some(values.join("\n")), ..failure(kind, message) }
}

/// The finding of a command whose end says nothing about the service.
pub(crate) fn unjudged(why: &str) -> Finding {
    no_verdict(format!("the command cannot judge the run: {why}"))
}
