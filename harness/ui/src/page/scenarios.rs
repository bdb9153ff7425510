//! The list of scenarios.

use maud::{Markup, html};
use regatta_scenario::Scenario;

use super::layout::{Selection, badge, prose, start_form};
use crate::app::App;
use crate::catalog::{self, LastResult};

pub(crate) fn scenarios(app: &App, selection: &Selection) -> Markup {
    let (files, runs, filter) =
        (app.catalog.files(), app.runs(), selection.filter.as_deref().unwrap_or_default());
    let all = files.iter().flatten().flatten().map(|scenario| (scenario, app.catalog.last_result(scenario)));
    let shown: Vec<_> = all
        .filter(|(scenario, last)| {
            filter.split_whitespace().all(|word| matches(scenario, last.as_ref(), word))
        })
        .collect();
    html! {
        header.row #heading {
            div {
                h1 { "Scenarios " span.sub role="status" { "(" (shown.len()) ")" } }
                p.sub { "Each starts a cluster, breaks it, and checks what must hold. Run one with a seed, or with a range such as 0..100." }
            }
            form role="search" { input type="search" name="filter" value=(filter) placeholder="Filter by name, tag, world or result" aria-label="Filter"; }
        }
        @if !runs.is_empty() {
            div.row #recent {
                span.sub { "Recent runs" }
                @for run in runs.iter().rev() {
                    a.button href={ "run-" (run.id) } { (run.request.scenario.name) " " (badge(run.status(&run.record.borrow()))) }
                }
            }
        }
        section.card #scenarios {
            @for mistakes in files.iter().filter_map(|file| file.as_ref().err()) { pre.bad { (mistakes) } }
            @if shown.is_empty() { p.note { "No scenario matches." } }
            ul.list.scenarios #list { @for (scenario, last) in shown { (item(scenario, last, selection)) } }
        }
    }
}

fn matches(scenario: &Scenario, last: Option<&LastResult>, word: &str) -> bool {
    scenario.matches(word)
        || scenario.worlds.iter().any(|world| world.name() == word)
        || last.is_some_and(|last| last.outcome == word)
}

fn item(scenario: &Scenario, last: Option<LastResult>, selection: &Selection) -> Markup {
    let title = scenario.full_title();
    let controls = html! {
        select name="world" aria-label="World" { @for world in &scenario.worlds { option { (world) } } }
        label.sub { "seed " input name="seeds" value=(scenario.seed.unwrap_or(1)) required pattern=r"\d+(\.\.\d+)?"; }
        button.primary aria-label={ "Run " (title) } { "Run" }
    };
    html! {
        li id=(catalog::key(scenario)) {
            div {
                strong { (title) }
                @for tag in &scenario.tags { " " a.badge href=(selection.link(|to| to.filter = Some(tag.clone()))) { (tag) } }
                @for world in &scenario.worlds { " " span.badge.muted { (world) } }
                p.note { (prose(&scenario.about)) }
            }
            span {
                @if let Some(LastResult { outcome, world, seed }) = last {
                    (start_form(scenario, Some(&world), &html! {
                        button.badge.(outcome) name="seeds" value=(seed) title="Run this seed again" { (outcome) " in " (world) ", seed " (seed) }
                    }))
                }
            }
            (start_form(scenario, None, &controls))
        }
    }
}
