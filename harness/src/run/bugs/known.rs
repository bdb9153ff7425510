//! Sorts the failures of a run into the bugs that its file lists in `known`, their consequences, and new bugs.
//!
//! Only a bug that ends code has consequences: missing progress, and failures that merely report that end. A wrong answer or
//! another panic may follow from a known bug too. But nothing proves that, so it is new. The outcome of the run never changes.

use std::collections::BTreeSet;

use regatta_node::behaviour::Behaviours;
use regatta_node::history::{ANSWERS_AGAIN, FINISHED};
use regatta_scenario::Scenario;
use regatta_scenario::document::finding::{Ending, Kind, Subject};
use regatta_scenario::document::{Finding, Outcome};
use regatta_scenario::draft::known_line;
use regatta_scenario::model::Rule;
use regatta_scenario::secrets::Secrets;
use regatta_text::name_text;

use super::signature::{Signature, is_silent};
use super::wording::with_causes;
use crate::run::verdict::{KnownBugs, RunReport};

/// How std and tokio say, by `Debug` or `Display`, that the other side of a lock, a join or a channel is gone.
const ECHOES: [&str; 9] = [
    "PoisonError",
    "poisoned lock",
    "Any { .. }",
    "JoinError::Panic",
    "panicked with message",
    "RecvError",
    "SendError",
    "channel closed",
    "closed channel",
];

/// The line of a scenario file that sets this failure aside, if it can be set aside.
pub(crate) fn line_to_set_aside(finding: &Finding, scenario: &Scenario) -> Option<String> {
    let signature = || Signature::shown(finding, &Secrets::of(scenario));
    can_be_known(finding).then(|| known_line(&signature().to_string(), "TODO: say why"))
}

/// Why a failure that has no such line cannot be set aside, if the user can change that.
pub(crate) fn why_not_known(finding: &Finding) -> Option<&'static str> {
    is_silent(&finding.kind)
        .then_some("to set this failure aside with `known`, let the command print what is wrong")
}

/// If the run has met known bugs, notes them, and moves its new failures to the front.
pub(in crate::run) fn sort_out(report: &mut RunReport, behaviours: &Behaviours) {
    let scenario = &*report.scenario;
    if scenario.known.is_empty() {
        return;
    }
    // Such a run lists all its panics and errors, and one bug can have several.
    let mut seen = BTreeSet::new();
    report.result.findings.retain(|it| !it.kind.ends_code() || seen.insert((it.line, Signature::of(it))));

    let bugs: BTreeSet<String> = report.findings.iter().filter_map(|it| key_of(it, scenario)).collect();
    if bugs.is_empty() {
        return;
    }
    for bug in &bugs {
        let reason = name_text(&scenario.known[bug]);
        let note = format!("this run has met a known bug, which only `explore` sets aside: {bug} ({reason})");
        report.result.notes.push(note.into());
    }

    let run = Run { scenario, behaviours, findings: &report.findings };
    let mut new = Vec::new();
    let mut rest = Vec::new();
    let mut consequences = BTreeSet::new();
    for finding in run.findings {
        if !matches!(finding.outcome, Outcome::Fail | Outcome::Internal)
            || key_of(finding, scenario).is_some()
        {
            rest.push(finding.clone());
        } else if finding.outcome == Outcome::Fail && run.is_consequence(finding) {
            let is_echo = finding.kind.ends_code();
            consequences.insert(if is_echo {
                Signature::shown(finding, &Secrets::of(scenario)).to_string()
            } else {
                finding.subject.to_string()
            });
            rest.push(finding.clone());
        } else {
            new.push(finding.clone());
        }
    }
    report.known = Some(KnownBugs { bugs, consequences, new_failures: new.len() });
    report.findings = [new, rest].concat();
}

/// All standstills have one signature, and so have all silent exits or audits with one status. One of them would hide the others.
fn can_be_known(finding: &Finding) -> bool {
    finding.outcome == Outcome::Fail && finding.kind != Kind::Standstill && !is_silent(&finding.kind)
}

/// The key of `known` that lists a failure: in its real words, whatever the variables are, or with a placeholder for a value.
fn key_of(finding: &Finding, scenario: &Scenario) -> Option<String> {
    let keys = [Secrets::default(), Secrets::of(scenario)].map(|secrets| Signature::keys(finding, &secrets));
    keys.into_iter().flatten().find(|key| can_be_known(finding) && scenario.known.contains_key(key))
}

/// A run that has met a known bug.
struct Run<'a> {
    scenario: &'a Scenario,
    behaviours: &'a Behaviours,
    findings: &'a [Finding],
}

impl Run<'_> {
    fn is_consequence(&self, finding: &Finding) -> bool {
        let may_be_cause = |cause: &Finding| {
            let is_later = millis_of(cause).zip(millis_of(finding)).is_some_and(|(cause, own)| cause > own);
            cause.kind.ends_code() && !is_later && key_of(cause, self.scenario).is_some()
        };
        let is_echo = |text: &str| ECHOES.iter().any(|echo| text.contains(echo));

        self.findings.iter().any(may_be_cause)
            && match &finding.kind {
                Kind::Panic(panic) => is_echo(&with_causes(&panic.message)),
                Kind::Error(text) | Kind::Exit { ending: Ending::CrashInShutdown { .. }, output: text } => {
                    is_echo(text)
                }
                Kind::Exit { .. } | Kind::Assertion(_) | Kind::Standstill => false,
                _ => self.needs_running_service(finding),
            }
    }

    /// Whether a check also fails if a correct service merely stops.
    fn needs_running_service(&self, finding: &Finding) -> bool {
        match self.rule_of(finding) {
            Some(Rule::Always(_) | Rule::Never(_)) => false,
            Some(Rule::Finally { .. } | Rule::Eventually { .. } | Rule::Sometimes(_)) => true,
            Some(Rule::History(name)) if !self.behaviours.audits.contains_key(name) => {
                [ANSWERS_AGAIN, FINISHED].contains(&&**name) || is_about_answered(finding)
            }
            // An audit asks the service. While clients get answers, what it finds is a bug of its own.
            Some(_) => self.findings.iter().any(|other| self.shows_outage(other)),
            // Steps, loads and time limits.
            None => !finding.subject.is_always_on() && !matches!(finding.subject, Subject::Body { .. }),
        }
    }

    fn shows_outage(&self, finding: &Finding) -> bool {
        is_about_answered(finding)
            || matches!(self.rule_of(finding), Some(Rule::History(name)) if name == ANSWERS_AGAIN)
    }

    fn rule_of(&self, finding: &Finding) -> Option<&Rule> {
        let mut all = self.scenario.expectations.iter();
        all.find(|it| finding.subject.expectation() == Some(&it.id)).map(|it| &it.rule)
    }
}

const fn is_about_answered(finding: &Finding) -> bool {
    matches!(finding.kind, Kind::TooFewAnswers(_) | Kind::FewAnswers | Kind::Hang | Kind::NoRecovery(_))
}

/// The time of a failure. Within a millisecond, an effect may be recorded before its cause.
fn millis_of(finding: &Finding) -> Option<f64> {
    finding.at_s.map(|seconds| (seconds * 1e3).round())
}
