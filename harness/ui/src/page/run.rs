//! A run: while it goes on, and at any earlier moment.

use maud::{Markup, html};
use regatta_scenario::World;
use regatta_scenario::document::ScenarioResult;

use super::layout::{Selection, badge, card, prose, start_form};
use super::{beliefs, curves, failure, graph, progress};
use crate::run::{Moment, Record, Run, RunRequest, Speed};

/// Seeds of each outcome that get a button.
const SEEDS_SHOWN: usize = 60;

pub(crate) fn run(run: &Run, record: &Record, selection: &Selection) -> Markup {
    let RunRequest { scenario, world, seeds, .. } = &run.request;
    let (moments, is_range) = (record.recording.until(selection.at), run.request.seed_count() > 1);
    // The result decides what was still open in the last frame.
    let result = record
        .ending
        .as_ref()
        .filter(|_| moments.len() == record.recording.moments.len())
        .map(|ending| &ending.result);
    let seeds = if is_range { format!("{seeds:?}") } else { seeds.start.to_string() };
    html! {
        header.row #heading {
            div {
                h1 { (scenario.full_title()) " " span #status role="status" { (badge(run.status(record))) } " " span.badge.muted { (world) ", seed " (seeds) } }
                p.sub { (prose(&scenario.about)) }
            }
            (controls(run, record, &seeds))
        }
        @if is_range { (outcomes(run, record)) }
        (failure::card(run, record))
        @if let Some(ending) = &record.ending { (losses(&ending.result)) }
        @if let Some(moment) = moments.last() {
            (slider(record, moment, selection))
            div.columns #moment {
                div.stack { (graph::card(&moment.frame, selection)) (beliefs::card(&moment.frame, selection)) }
                div.stack { (curves::cards(&record.recording.moments, selection.at.map(|_| moment))) }
                div.stack { (progress::cards(scenario, &moment.frame.state, result)) (progress::events(moments, selection)) }
            }
        }
        @if !record.job.log.is_empty() {
            details.card #output open[record.ending.is_none() && moments.is_empty()] { summary { "Output" } pre { (record.job.log) } }
        }
    }
}

/// What each load has lost. The charts cannot show it: a request counts as lost only at the end of its load.
fn losses(result: &ScenarioResult) -> Markup {
    let losses: Vec<_> =
        result.figures.iter().filter_map(|(id, figures)| Some((id, figures.loss()?))).collect();
    if losses.is_empty() {
        return html! {};
    }

    let content = html! {
        @for (id, loss) in losses { p.invalid { code { (id) } " has lost " (loss) } }
        p.note { "A lost request is slower than every answer. The chart of latency shows only the answers." }
    };
    card("lost", "Lost requests", &content)
}

fn controls(run: &Run, record: &Record, seeds: &str) -> Markup {
    let RunRequest { scenario, world, .. } = &run.request;
    let (has_speed, now) = (*world == World::Sim && run.request.seed_count() == 1, run.pace.speed());
    if !record.job.is_running() {
        return start_form(
            scenario,
            Some(world.name()),
            &html! {
                input type="hidden" name="seeds" value=(seeds);
                @if has_speed { button #stepwise name="speed" value="step" { "Again, step by step" } }
                button.primary #again { "Run again" }
            },
        );
    }
    let step = if now == Speed::Step { "Next event" } else { "Step by step" };
    html! {
        form.row #controls method="post" action={ "speed-" (run.id) } aria-label="Speed" {
            @if has_speed {
                @for (speed, value, label) in [(Speed::Step, "step", step), (Speed::Real, "real", "Real time"), (Speed::Fast, "fast", "Fast")] {
                    button id=(value) name="speed" value=(value) aria-pressed=(speed == now) { (label) }
                }
            }
            button #stop formaction={ "stop-" (run.id) } { "Stop" }
        }
    }
}

fn slider(record: &Record, moment: &Moment, selection: &Selection) -> Markup {
    let (all, time) = (&record.recording.moments, format!("{:.3} s", moment.frame.at_s));
    let eventful = || all.iter().filter(|other| !other.events.is_empty()).map(|other| other.number);
    let jump = |id, at: Option<u64>, label| html! { a.button id=(id) href=(selection.link(|to| to.at = at)) { (label) } };
    html! {
        form.card.row #timeline {
            output aria-live="off" { (time) }
            input #slider type="range" name="at" max=(all.last().map_or(0, |last| last.number)) value=(moment.number)
                aria-label="Moment of the run" aria-valuetext=(time);
            (jump("earlier", eventful().rfind(|number| *number < moment.number).or(Some(0)), "Earlier event"))
            (jump("later", eventful().find(|number| *number > moment.number), "Later event"))
            @if let Some(failure) = record.recording.failure { (jump("to-failure", Some(failure), "Failure")) }
            (jump("latest", None, "Latest"))
        }
    }
}

fn outcomes(run: &Run, record: &Record) -> Markup {
    let ended: usize = record.outcomes.values().map(Vec::len).sum();
    let content = html! {
        progress max=(run.request.seed_count()) value=(ended) aria-label="Seeds that have ended" {}
        p.note { "Choose a seed to watch it." }
        @for (outcome, seeds) in &record.outcomes {
            p { (seeds.len()) " " (badge(outcome)) }
            (start_form(&run.request.scenario, Some(run.request.world.name()), &html! {
                @for seed in seeds.iter().take(SEEDS_SHOWN) { button.(outcome) name="seeds" value=(seed) { (seed) } }
            }))
        }
    };
    card("seeds", &format!("{ended} of {} seeds", run.request.seed_count()), &content)
}

#[cfg(test)]
mod tests {
    use regatta_scenario::document::Figures;

    use super::*;

    #[test]
    fn only_a_load_that_has_lost_requests_has_a_card() {
        let page = |errors| {
            let figures = [("ask".to_owned(), Figures { requests: 8, errors, ..Figures::default() })].into();
            losses(&ScenarioResult { figures, ..ScenarioResult::default() }).into_string()
        };
        assert!(page(2).contains("<code>ask</code> has lost 2 of 8 requests (25.0 %)"), "{}", page(2));
        assert_eq!(page(0), "");
    }
}
