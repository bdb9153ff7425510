//! Removes the values of a file's `{{env.NAME}}` from the result of a run.
//!
//! Every report and stored file is made from that result, so no writer has to know about secrets. This comes after the verdict,
//! and the kind of a finding keeps its real data in memory, for comparisons with other runs.
//!
//! Only the fields that can hold text from outside are searched, and in a file only the places that can. Raw bytes may hold a value
//! in any form, so they are left out.

use std::collections::BTreeMap;
use std::mem::take;

use regatta_node::history::{Event, EventKind, line_time};
use regatta_scenario::document::Finding;
use regatta_scenario::document::evidence::{CheckResult, Evidence};
use regatta_scenario::secrets::Secrets;
use serde_json::Value;

use super::programs::CALLS;
use super::session::{Remark, RemarkKind};
use super::verdict::{Artifacts, RunReport};

const LEFT_OUT: &str = "the file reads the environment, so the run's folder has no bytes of packets or system calls, \
                        no disks, and no values of entities";
const LOG_LEVELS: [&str; 5] = ["TRACE ", "DEBUG ", "INFO ", "WARN ", "ERROR "];

/// Does nothing for a file that reads no variable.
pub(super) fn remove(report: &mut RunReport, secrets: &Secrets) {
    if report.scenario.variables().is_empty() {
        return;
    }

    let report = &mut report.result;
    report.findings.iter_mut().for_each(|finding| hide_in_finding(secrets, finding));
    for Remark { kind, text } in &mut report.notes {
        *text = secrets.hidden_in_sentence(text);
        if let RemarkKind::FailedFault { why, .. } = kind {
            *why = secrets.hidden(why);
        }
    }
    for sentence in &mut report.escapes {
        *sentence = secrets.hidden_in_sentence(sentence);
    }
    for exit in &mut report.exits {
        exit.process = name(secrets, &exit.process);
        exit.reason = secrets.hidden_in_sentence(&exit.reason);
    }
    for wait in &mut report.waits {
        wait.process = name(secrets, &wait.process);
        wait.waits_for = name(secrets, &wait.waits_for);
    }
    for (_, figures) in &mut report.figures {
        figures.breakdown.failures.reword(|kind| secrets.hidden_in_sentence(kind));
        figures.breakdown.hindrances.reword(|kind| secrets.hidden_in_sentence(kind));
    }
    report.evidence.iter_mut().for_each(|evidence| hide_in_evidence(secrets, evidence));

    if let Some(artifacts) = &mut report.artifacts {
        hide_in_artifacts(secrets, artifacts);
        leave_out_bytes(artifacts);
        report.notes.push(LEFT_OUT.into());
    }
}

fn hide_in_finding(secrets: &Secrets, finding: &mut Finding) {
    finding.message = secrets.hidden_in_sentence(&finding.message);
    if let Some(values) = &mut finding.values {
        let (lead, rest) = values.split_at_checked(finding.lead_bytes).unwrap_or(("", values));
        let lead = secrets.hidden_in_sentence(lead);
        finding.lead_bytes = lead.len();
        *values = lead + &secrets.hidden(rest);
    }
}

fn hide_in_evidence(secrets: &Secrets, evidence: &mut Evidence) {
    let reasons = evidence.checks.iter_mut().filter_map(|check| match &mut check.result {
        CheckResult::Unjudged { reason, .. } => Some(reason),
        _ => None,
    });
    for sentence in reasons.chain(evidence.tolerated_steps.iter_mut().map(|step| &mut step.error)) {
        *sentence = secrets.hidden_in_sentence(sentence);
    }
    evidence.clients.iter_mut().for_each(|client| hide_in_keys(secrets, &mut client.operations));
    evidence.faults.iter_mut().for_each(|fault| hide_in_keys(secrets, &mut fault.operations_during));
}

fn hide_in_artifacts(secrets: &Secrets, artifacts: &mut Artifacts) {
    let Artifacts { events, labels, logs, files, threads, registries, dependencies, written, disks, .. } =
        artifacts;
    events.iter_mut().for_each(|event| hide_in_event(secrets, event));
    for log in logs.values_mut() {
        *log = hidden_in_lines(secrets, log, start_of_logged_text);
    }
    for (file, text) in files {
        *text = hidden_in_file(secrets, file, text);
    }
    for loss in &mut disks.losses {
        loss.line = secrets.hidden_in_sentence(&loss.line);
    }
    for (global, _) in registries.iter_mut().flat_map(|(_, names)| names) {
        *global = secrets.hidden(global);
    }

    for text in labels.values_mut().chain(dependencies.values_mut()).chain([threads]) {
        *text = name(secrets, text);
    }
    hide_in_keys(secrets, dependencies);
    // `explore` would aim at such a file, and write its name into a scenario.
    written.retain(|file| name(secrets, file) == *file);
}

/// The system calls come without their bytes: see [`programs`](super::programs).
fn leave_out_bytes(artifacts: &mut Artifacts) {
    // Their times, sizes and headers still show what the network did.
    artifacts.captured.iter_mut().for_each(|packet| packet.data.fill(0));
    artifacts.keys.clear();
    artifacts.disks.forget_files();
    take(&mut artifacts.entities);
}

fn hide_in_event(secrets: &Secrets, event: &mut Event) {
    match &mut event.kind {
        EventKind::Name { name: text, .. } | EventKind::TaskPanicked { message: text, .. } => {
            *text = secrets.hidden(text);
        }
        EventKind::Notified { reason: text, .. } => *text = secrets.hidden_in_sentence(text),
        EventKind::Exited { label, reason: text, .. } => {
            *label = name(secrets, label);
            *text = secrets.hidden_in_sentence(text);
        }
        EventKind::Recorded { kind, value, .. } => {
            *kind = name(secrets, kind);
            hide_in_json(secrets, value);
        }
        _ => {}
    }
}

fn hide_in_json(secrets: &Secrets, value: &mut Value) {
    match value {
        Value::String(text) => *text = secrets.hidden(text),
        Value::Number(number) => {
            let digits = number.to_string();
            let hidden = name(secrets, &digits);
            if hidden != digits {
                *value = hidden.into();
            }
        }
        Value::Array(all) => all.iter_mut().for_each(|it| hide_in_json(secrets, it)),
        Value::Object(all) => {
            all.values_mut().for_each(|it| hide_in_json(secrets, it));
            *all = take(all).into_iter().map(|(key, it)| (name(secrets, &key), it)).collect();
        }
        Value::Null | Value::Bool(_) => {}
    }
}

/// A file of an unknown kind counts as text from outside.
fn hidden_in_file(secrets: &Secrets, file: &str, text: &str) -> String {
    match file.rsplit_once('.') {
        _ if file == CALLS => hidden_in_lines(secrets, text, |line| line.find('"').unwrap_or(line.len())),
        Some((_, "edn")) => hidden_in_history(secrets, text),
        Some((_, "svg")) => secrets.hidden_except(text, |at| {
            let tag = &text[text[..at].rfind('<').unwrap_or(0)..at];
            !tag.contains('>') || tag.starts_with("<style")
        }),
        _ => secrets.hidden(text),
    }
}

/// `own_length` says how many bytes at the start of a line are the harness's.
fn hidden_in_lines(secrets: &Secrets, text: &str, own_length: fn(&str) -> usize) -> String {
    secrets.hidden_except(text, |at| {
        let start = text[..at].rfind('\n').map_or(0, |end| end + 1);
        at - start < own_length(text[start..].lines().next().unwrap_or_default())
    })
}

/// A line of a log begins with its time, and may then have a level.
fn start_of_logged_text(line: &str) -> usize {
    let rest = line_time(line).map_or(line, |(_, rest)| rest.trim_start());
    line.len() - LOG_LEVELS.iter().find_map(|level| rest.strip_prefix(level)).unwrap_or(rest).len()
}

/// The history stays one that `regatta linear` reads. That needs its keywords and short numbers, and a placeholder only in a string.
fn hidden_in_history(secrets: &Secrets, mut text: &str) -> String {
    let is_delimiter = |it: char| it.is_whitespace() || ",\"[]{}()".contains(it);
    let mut hidden = String::with_capacity(text.len());
    while let Some(first) = text.chars().next() {
        let length = match first {
            '"' => length_of_string(text),
            _ => text.find(is_delimiter).unwrap_or(text.len()).max(first.len_utf8()),
        };
        let (token, rest) = text.split_at(length);
        if let Some(content) = token.strip_prefix('"').and_then(|it| it.strip_suffix('"')) {
            hidden += &quoted_if_changed(token, content, &secrets.hidden(content));
        } else {
            hidden += &quoted_if_changed(token, token, &name(secrets, token));
        }
        text = rest;
    }
    hidden
}

/// A placeholder may have taken half of an escape, so the remaining backslashes are escaped again.
fn quoted_if_changed(token: &str, content: &str, hidden: &str) -> String {
    if hidden == content {
        return token.to_owned();
    }
    let quoted = format!("\"{hidden}\"");
    if serde_json::from_str::<String>(&quoted).is_ok() { quoted } else { Value::from(hidden).to_string() }
}

/// With both its quotes.
fn length_of_string(text: &str) -> usize {
    let mut is_escaped = true;
    let end = text.bytes().position(|byte| {
        let is_end = byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        is_end
    });
    end.map_or(text.len(), |end| end + 1)
}

fn hide_in_keys<T>(secrets: &Secrets, map: &mut BTreeMap<String, T>) {
    *map = take(map).into_iter().map(|(key, value)| (name(secrets, &key), value)).collect();
}

/// A name that code has chosen. A plain word in it is no value.
fn name(secrets: &Secrets, text: &str) -> String {
    secrets.hidden_except(text, |_| true)
}
