//! An exploration: what to explore, how far it has come, and what it has found.
//!
//! The page counts the runs, and shows which situations they have reached. A failure appears as soon as it is found.
//! Its shrunk scenario file and its sequence diagram follow when the search has ended.

use maud::{Markup, html};
use regatta_scenario::World;
use regatta_scenario::document::explore::{Discovery, Exploration, Phase};
use regatta_text::plural;
use regatta_text::units::written;

use super::layout::{badge, card, prose};
use crate::catalog::{self, Catalog, Cells};
use crate::run::Explored;

/// How many sources a finding lists.
const SOURCES_SHOWN: usize = 5;

pub(crate) fn explore(explored: &Explored, files: &[Cells]) -> Markup {
    let Explored { job, document, .. } = explored;
    html! {
        header.row #heading {
            div {
                h1 { "Explore " @if let Some(status) = status(explored) { span #status role="status" { (badge(status)) } } }
                p.sub { "Runs seed after seed with random faults, and shrinks what fails to a scenario file." }
            }
            (controls(explored, files))
        }
        @if let Some(document) = document {
            (figures(explored, document))
            @for (index, found) in document.findings.iter().enumerate() {
                (finding(index, found, explored.files[index].as_deref()))
            }
            div.columns #coverage { (sources(document)) (situations(document)) }
        }
        @if !job.log.is_empty() {
            @let is_wrong = !job.is_running() && document.as_ref().is_none_or(|it| !it.wrong.is_empty());
            details.card #output open[is_wrong] { summary { "Output" } pre { (job.log) } }
        }
    }
}

fn status(explored: &Explored) -> Option<&'static str> {
    explored.request.as_ref()?;
    Some(match &explored.document {
        Some(document) if explored.job.is_running() && document.phase == Phase::Shrinking => "shrinking",
        _ if explored.job.is_running() => "running",
        Some(document) if !document.findings.is_empty() => "fail",
        Some(document) if document.phase != Phase::Done => "interrupted",
        Some(document) if document.exit_code() == 0 => "pass",
        _ => "no result",
    })
}

fn controls(explored: &Explored, files: &[Cells]) -> Markup {
    if explored.job.is_running() {
        return html! { form.row #running method="post" action="stop-exploring" { button #stop { "Stop" } } };
    }
    let last = explored.request.as_ref();
    let option = |value: &str, label: &str| {
        html! { option value=(value) selected[last.is_some_and(|last| last.choice == value)] { (label) } }
    };
    let scenarios = files.iter().flatten().flatten().filter(|scenario| scenario.worlds.contains(&World::Sim));
    let time = last.map_or_else(|| "1m".to_owned(), |last| written(last.time));
    let seeds = last.and_then(|last| last.seeds.as_ref()).map(|seeds| format!("{seeds:?}"));
    html! {
        form.row #controls method="post" action="explore" {
            select name="scenario" aria-label="What to explore" {
                (option("", "The suite's default"))
                (option(Catalog::ALL, "All scenarios"))
                @for scenario in scenarios { (option(&catalog::key(scenario), &scenario.full_title())) }
            }
            label.sub { "for " input name="time" value=(time) required; }
            label.sub { "seeds " input name="seeds" value=[seeds] placeholder="new" pattern=r"\d+(\.\.\d+)?"; }
            button.primary #start { "Explore" }
        }
    }
}

fn figures(explored: &Explored, document: &Exploration) -> Markup {
    let Exploration { runs, situations, first_seed, end_seed, .. } = document;
    let reached = situations.len() - document.unreached().count();
    let figures = [
        ("runs", Some(runs.total.to_string())),
        ("runs a second", Some(format!("{:.1}", document.rate()))),
        ("minutes simulated", Some((document.virtual_ms / 60_000).to_string())),
        (
            "situations reached",
            (!situations.is_empty()).then(|| format!("{reached} of {}", situations.len())),
        ),
        ("faults", Some(document.faults.values().sum::<u64>().to_string())),
        ("runs not judged", Some(runs.unjudged.to_string())),
        ("findings", Some(document.findings.len().to_string())),
    ];
    let time = explored.request.as_ref().filter(|_| explored.job.is_running()).map(|request| request.time);
    html! {
        section.card #figures aria-label="Progress" {
            dl.figures {
                @for (name, value) in figures { @if let Some(value) = value { div { dt.sub { (name) } dd { (value) } } } }
            }
            @if let Some(time) = time.filter(|_| document.phase == Phase::Exploring) {
                progress max=(time.as_millis()) value=(document.duration_ms) aria-label="Time that has passed" {}
            }
            p.note { "Seeds " (first_seed) ".." (end_seed) " in " (document.duration_ms / 1000) " s" }
            @for limit in &document.limits { p.note { (plural(limit.runs, "run")) " not judged: " (prose(&limit.finding.message)) } }
            @for (reason, count) in &document.unjudged { p.note { (plural(*count, "run")) " not judged: " (prose(reason)) } }
        }
    }
}

fn finding(index: usize, found: &Discovery, file: Option<&str>) -> Markup {
    let finding = &found.finding;
    let seeds: Vec<String> = found.seeds.iter().map(ToString::to_string).collect();
    let diagram = format!("found-{index}?at={}", found.seeds[0]);
    html! {
        section.card.columns.finding id={ "finding-" (index) } aria-label=(finding.what) {
            div {
                strong.(finding.outcome.name()) { (prose(&finding.what)) }
                p { (prose(&finding.message)) }
                @if let Some(values) = &finding.values { pre.scroll tabindex="0" { (values) } }
                p.note {
                    "In " (plural(found.runs, "run")) " of " (found.sources[..found.sources.len().min(SOURCES_SHOWN)].join(", "))
                    @if found.sources.len() > SOURCES_SHOWN { " and others" } ". Seeds " (seeds.join(", ")) "."
                }
                @if let Some((before, after)) = found.before.zip(found.after) { p.note { "Shrunk to " strong { (after) } ", from " (before) "." } }
                @if let Some(note) = &found.note { p.note { (prose(note)) } }
                @for note in &found.run_notes { p.note { (prose(note)) } }
                @if let Some(again) = &found.again { pre { (again) } }
                @if let Some(line) = &found.set_aside_with { p.note { "To set it aside, add this line at the top of your scenario:" } pre { (line) } }
            }
            @if let Some(file) = file { pre.scroll tabindex="0" aria-label="The scenario file" { (file) } }
            @if found.folder.is_some() {
                a.scroll.from-end href=(diagram) { img src=(diagram) alt="Diagram of the time before the failure"; }
            }
        }
    }
}

fn sources(document: &Exploration) -> Markup {
    let table = html! {
        div.scroll tabindex="0" { table {
            thead { tr { th { "Name" } th { "Runs" } th { "Failed" } th { "Partly judged" } th { "Not judged" } } }
            tbody {
                @for source in &document.sources {
                    @let runs = source.runs;
                    tr { th scope="row" { (source.name) } td { (runs.total) } td.fail[runs.failed > 0] { (runs.failed) } td { (runs.partly_judged) } td { (runs.unjudged) } }
                }
            }
        } }
        @for source in &document.sources {
            @for check in &source.unjudged_checks { p.note { code { (check.id) } " in " (source.name) ": " (prose(&check.reason)) } }
            @for id in source.untested_checks() { p.note { code { (id) } " in " (source.name) ": judged in no run with faults" } }
            @for why in &source.untested_faults { p.note { (source.name) ": " (prose(why)) } }
            @for (step, counts) in &source.tolerated_steps { p.note { code { (step) } " in " (source.name) ": " (prose(&counts.to_string())) } }
            @for bug in &source.known { p.note { "Known, in " (plural(bug.runs, "run")) " of " (source.name) ": " code { (bug.signature) } " (" (bug.reason) ")" } }
            @for note in &source.notes { p.note { (source.name) ": " (prose(note)) } }
        }
    };
    card("sources", "Explored", &table)
}

fn situations(document: &Exploration) -> Markup {
    let mut situations: Vec<_> = document.situations.iter().collect();
    situations.sort_by_key(|(_, runs)| **runs);
    let list = html! {
        @if situations.is_empty() { p.note { "Each " code { "sometimes!" } " of your code appears here, with the runs in which it held." } }
        ul.list.scroll tabindex="0" {
            @for (name, runs) in situations {
                li { span.badge.(if *runs == 0 { "invalid" } else { "pass" }) { @if *runs == 0 { "never" } @else { (plural(*runs, "run")) } } span { (name) } }
            }
        }
    };
    card("situations", "Situations", &list)
}
