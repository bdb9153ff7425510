//! Leaves out the HTTP requests that only the head serves, as when a commit adds a route to the service and to the load.
//!
//! A lost request counts as infinitely slow, so any build would look better than such a base. Several requests may share a name,
//! so a first run of both sides gives each request a name of its own.

use std::collections::BTreeSet;

use regatta_scenario::document::finding::Subject;
use regatta_scenario::document::{RequestTimes, ScenarioResult};
use regatta_scenario::{Scenario, Vocabulary, load_str};
use regatta_text::name_text;
use toml::{Table, Value};

use super::Metric;
use crate::error::{Error, TrialError};
use crate::trial::Arm;
use crate::trial::arm::{LONG, TRIAL_TIMEOUT};

/// Makes the base and the head run these scenarios.
pub(super) type Arms<'a> = &'a dyn Fn([&Table; 2]) -> Result<[Arm; 2], Error>;

/// The requests that neither side gets.
#[derive(Default)]
pub(super) struct LeftOut {
    /// Each with its method and path, for the report.
    shown: Vec<String>,
    /// The names of which no request is left, each with its load.
    gone: BTreeSet<(String, String)>,
}

/// A request of a sequence.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    load: usize,
    sequence: usize,
    request: usize,
}

/// Removes those requests from the scenarios of the base and the head. A load that would have none left stays as it is.
pub(super) fn leave_out_unserved(
    tables: &mut [Table; 2],
    arms: Arms<'_>,
    scenario: &Scenario,
    vocabulary: &Vocabulary,
) -> Result<LeftOut, Error> {
    let names_before = names(&mut tables[1]);
    let mut shown = Vec::new();
    // A failed request ends its sequence, so the requests behind it are tried only in the next round.
    while let Some(place) = first_unserved(tables, arms, scenario)? {
        let mut smaller = tables.clone();
        let [_, removed] = smaller.each_mut().map(|table| remove(table, place));

        // The load may have become empty, or an expectation may need that request.
        let mut without_gates = smaller[1].clone();
        without_gates.remove("gate");
        if load_str(&scenario.file, &without_gates.to_string(), vocabulary).is_err() {
            break;
        }
        shown.extend(removed.iter().filter_map(Value::as_table).map(describe));
        *tables = smaller;
    }

    let left_out = LeftOut { shown, gone: &names_before - &names(&mut tables[1]) };
    for gates in tables.iter_mut().filter_map(|table| table.get_mut("gate")?.as_array_mut()) {
        gates.retain(|gate| {
            !gate.get("metric").and_then(Value::as_str).is_some_and(|it| left_out.has_all_of(it))
        });
    }
    Ok(left_out)
}

impl LeftOut {
    pub(super) const fn is_empty(&self) -> bool {
        self.shown.is_empty()
    }

    /// Whether it has all requests that a metric measures.
    pub(super) fn has_all_of(&self, metric: &str) -> bool {
        let request = metric
            .split_once('.')
            .and_then(|(load, figure)| Some((load, RequestTimes::split_name(figure)?.0)));
        request.is_some_and(|(load, name)| self.gone.contains(&(load.to_owned(), name.to_owned())))
    }

    /// `uncompared` has the metrics of those requests.
    pub(super) fn sentence(&self, uncompared: &[Metric]) -> String {
        let gates =
            uncompared.iter().map(|metric| format!("; `{}` is not compared", name_text(&metric.name)));
        format!(
            "both sides ran without {}, which the base cannot serve{}",
            self.shown.join(", "),
            String::from_iter(gates)
        )
    }
}

/// The first request that the head answers, and that the base only fails.
fn first_unserved(tables: &[Table; 2], arms: Arms<'_>, scenario: &Scenario) -> Result<Option<Place>, Error> {
    let mut probes = tables.clone();
    for probe in &mut probes {
        // These may name requests, and an expectation may fail the base for the very loss that is looked for.
        probe.retain(|key, _| !["expect", "gate"].contains(&key));
        for (place, request) in requests(probe) {
            request.insert("name".to_owned(), place.name().into());
        }
    }
    let places: Vec<Place> = requests(&mut probes[1]).into_iter().map(|(place, _)| place).collect();
    if places.len() < 2 {
        return Ok(None);
    }

    let [base, head] = arms(probes.each_ref())?;
    let count = |run: &Option<ScenarioResult>, place: &Place, figure| {
        let figures = run.as_ref()?.figures.get(&scenario.loads[place.load].id)?;
        figures.get(&RequestTimes::figure_name(&place.name(), figure))
    };
    let base = probe(&base, scenario)?;
    let is_refused = |place: &Place| {
        // A load has no figures if the first request of each sequence fails.
        let load = Subject::Load { id: Some(scenario.loads[place.load].id.clone()) };
        let has_failed = base.iter().flat_map(|run| &run.findings).any(|found| found.subject == load);
        match count(&base, place, "replies") {
            Some(replies) => replies == 0.0 && count(&base, place, "errors") > Some(0.0),
            None => has_failed && place.request == 0,
        }
    };
    if !places.iter().any(is_refused) {
        return Ok(None);
    }
    let head = probe(&head, scenario)?;
    Ok(places.into_iter().find(|place| is_refused(place) && count(&head, place, "replies") > Some(0.0)))
}

/// `None` if the side cannot run the scenario, which the comparison then reports.
fn probe(arm: &Arm, scenario: &Scenario) -> Result<Option<ScenarioResult>, Error> {
    match arm.run(1, &[LONG], TRIAL_TIMEOUT.max(scenario.timeout)) {
        Err(error @ TrialError::Interrupted) => Err(error.into()),
        runs => Ok(runs.ok().and_then(|mut runs| runs.pop())),
    }
}

/// Removes a request, and with one that keeps values also the rest of its sequence. Returns what it has removed.
fn remove(scenario: &mut Table, place: Place) -> Vec<Value> {
    let (_, sequences) =
        sequences(scenario).find(|(load, _)| *load == place.load).expect("both sides have the same loads");
    let requests = sequences[place.sequence].get_mut("request").and_then(Value::as_array_mut);
    let requests = requests.expect("the place is that of a request");

    let keeps_values = requests[place.request].get("keep").is_some();
    let end = if keeps_values { requests.len() } else { place.request + 1 };
    let removed = requests.drain(place.request..end).collect();
    if requests.is_empty() {
        sequences.remove(place.sequence);
    }
    removed
}

/// The sequences of each load that has some, with the index of the load.
fn sequences(scenario: &mut Table) -> impl Iterator<Item = (usize, &mut Vec<Value>)> {
    let loads = scenario.get_mut("load").and_then(Value::as_array_mut).into_iter().flatten().enumerate();
    loads
        .filter_map(|(index, load)| Some((index, load.get_mut("http")?.get_mut("sequence")?.as_array_mut()?)))
}

fn requests(scenario: &mut Table) -> Vec<(Place, &mut Table)> {
    let mut all = Vec::new();
    for (load, sequences) in sequences(scenario) {
        for (sequence, table) in sequences.iter_mut().enumerate() {
            let requests = table.get_mut("request").and_then(Value::as_array_mut).into_iter().flatten();
            let requests = requests.filter_map(Value::as_table_mut).enumerate();
            all.extend(requests.map(|(request, table)| (Place { load, sequence, request }, table)));
        }
    }
    all
}

/// The name of each request, with the id of its load.
fn names(scenario: &mut Table) -> BTreeSet<(String, String)> {
    let named: Vec<(usize, String)> = requests(scenario)
        .into_iter()
        .map(|(place, request)| (place.load, text(request, "name").to_owned()))
        .collect();
    let id_of = |load: usize| scenario["load"][load]["id"].as_str().unwrap_or_default().to_owned();
    named.into_iter().map(|(load, name)| (id_of(load), name)).collect()
}

/// As `GET /orders`, without the query, which may have a secret.
fn describe(request: &Table) -> String {
    let method = Some(text(request, "method")).filter(|method| !method.is_empty()).unwrap_or("GET");
    let path = text(request, "path").split('?').next().unwrap_or_default();
    format!("`{}`", name_text(format!("{method} {path}")))
}

fn text<'a>(request: &'a Table, key: &str) -> &'a str {
    request.get(key).and_then(Value::as_str).unwrap_or_default()
}

impl Place {
    fn name(self) -> String {
        format!("r{}_{}", self.sequence, self.request)
    }
}
