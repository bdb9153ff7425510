//! The verdict on the bodies that HTTP loads have checked.
//!
//! A wrong body becomes a finding only at the end. An earlier finding would cancel the calm phase and the audits, so a known
//! wrong body would hide what they find.

use std::collections::BTreeSet;

use regatta_node::load::{RequestTotal, WrongBody};
use regatta_node::world::conditions;
use regatta_scenario::Scenario;
use regatta_scenario::condition::Condition;
use regatta_scenario::document::finding::{Kind, Subject};
use regatta_scenario::document::{Finding, WRONG_BODIES};
use regatta_scenario::model::{HttpRequests, Load, RequestCount};
use regatta_text::name_text;

use crate::run::session::{Gap, Part, Session};

/// The names of a file's checks of bodies, as their findings have them.
pub(crate) fn body_checks(scenario: &Scenario) -> BTreeSet<String> {
    let loads = scenario.loads.iter();
    loads.flat_map(|load| checked_requests(load).map(|name| subject(load, name).to_string())).collect()
}

/// The checks that have examined a response, in each load that has them.
pub(crate) fn judged_bodies(session: &Session) -> BTreeSet<String> {
    let results = session.results.lock();
    let mut judged = body_checks(&session.scenario);
    for load in &session.scenario.loads {
        for name in checked_requests(load) {
            let total = results.request_totals.get(&load.id).and_then(|totals| totals.get(name));
            if total.is_none_or(|total| total.count(RequestCount::Accepted) == 0 || total.vacuity.is_some()) {
                judged.remove(&subject(load, name).to_string());
            }
        }
    }
    judged
}

/// Adds a finding for each request with a wrong body, and returns a gap for each request that has tested nothing.
pub(super) fn judge(session: &Session) -> Vec<Gap> {
    let mut gaps = Vec::new();
    for (index, load) in session.scenario.loads.iter().enumerate() {
        let totals = session.results.lock().request_totals.get(&load.id).cloned();
        for (name, total) in totals.iter().flatten() {
            let request = shown(load, name);
            let why = if total.count(RequestCount::Accepted) == 0 {
                let has_check = checked_requests(load).any(|checked| checked == name);
                let lead = if has_check { "`check` had nothing to judge: " } else { "" };
                Some(format!("{lead}no request `{request}` is known to have got an accepted status"))
            } else if total.links_followed == 0 && total.wrong_bodies == 0 && has_pages(load, name) {
                Some(format!("the `next` of `{request}` has found no link in any response"))
            } else {
                let vacuity = total.vacuity.as_ref();
                vacuity.map(|why| {
                    format!("the `check` of `{request}` could not have failed: {}", name_text(why))
                })
            };
            gaps.extend(why.map(|why| Gap::no_evidence(Part::Load(index), why)));
            report_wrong_body(session, load, name, total);
        }
    }
    gaps
}

fn report_wrong_body(session: &Session, load: &Load, name: &str, total: &RequestTotal) {
    let Some(WrongBody { why, values }) = &total.first_wrong else { return };
    let accepted = total.count(RequestCount::Accepted);
    let share = format!("{} of {accepted} responses with an accepted status", total.wrong_bodies);

    let mut read = conditions(&session.scenario).flat_map(Condition::reads);
    let is_bounded_by_file = read.any(|chain| chain == ["loads", &load.id, WRONG_BODIES]);
    if is_bounded_by_file {
        session.note(format!("`{}` has a wrong body in {share}: {why}", shown(load, name)));
    } else {
        let values = format!("in {share}; in the first:\n{}", values.join("\n"));
        let found = Finding::failure(
            subject(load, name),
            Kind::WrongBody(why.clone()),
            format!("a body is wrong: {why}"),
        );
        session.find(Finding { line: Some(load.line), values: Some(values), ..found });
    }
}

/// The names of the requests that have a `check`. A single request may have the empty name.
fn checked_requests(load: &Load) -> impl Iterator<Item = &str> {
    let requests = load.http().into_iter().flat_map(HttpRequests::requests);
    requests.filter(|it| it.check.is_some()).map(|it| it.name.as_deref().unwrap_or_default())
}

fn has_pages(load: &Load, name: &str) -> bool {
    let mut requests = load.http().into_iter().flat_map(HttpRequests::requests);
    requests.any(|it| it.next.is_some() && it.name.as_deref().unwrap_or_default() == name)
}

fn subject(load: &Load, name: &str) -> Subject {
    Subject::Body { request: if name.is_empty() { &load.id } else { name }.to_owned() }
}

fn shown(load: &Load, name: &str) -> String {
    name_text(if name.is_empty() { &load.id } else { name })
}
