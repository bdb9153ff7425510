//! The steps, expectations and events of a run.

use maud::{Markup, html};
use regatta_scenario::Scenario;
use regatta_scenario::document::ScenarioResult;
use regatta_scenario::document::live::{RunState, Stage};

use super::layout::{Selection, card};
use crate::run::Moment;

const EVENTS_SHOWN: usize = 8;
const TRIPLE_QUOTE: &str = "\"\"\"";

pub(super) fn cards(scenario: &Scenario, state: &RunState, result: Option<&ScenarioResult>) -> Markup {
    let item = |stage: Stage, id: Option<&str>, line: usize, key: &str| {
        let stage = match result {
            Some(result) if result.findings.iter().any(|finding| finding.line == Some(line)) => Stage::Failed,
            Some(result) if result.findings.is_empty() => Stage::Passed,
            _ => stage,
        };
        html! {
            li {
                span.mark.(stage.name()) role="img" aria-label=(stage.name()) title=(stage.name()) { (["○", "●", "✓", "✗"][stage as usize]) }
                span.muted[stage == Stage::Pending] { @if let Some(id) = id { strong { (id) } " " } code { (written(&scenario.source, line, key)) } }
            }
        }
    };
    html! {
        @if !scenario.steps.is_empty() {
            (card("steps", "Steps", &html! {
                ol.list { @for (step, stage) in scenario.steps.iter().zip(&state.steps) { (item(*stage, step.id.as_deref(), step.line, step.verb)) } }
            }))
        }
        @if !scenario.expectations.is_empty() {
            (card("expectations", "Expectations", &html! {
                ul.list { @for (it, stage) in scenario.expectations.iter().zip(&state.expectations) { (item(*stage, Some(&it.id), it.line.unwrap_or_default(), it.kind)) } }
            }))
        }
    }
}

/// A key of the table at `line` and its value, as written. For an inline table, only the key.
fn written(source: &str, line: usize, key: &str) -> String {
    let mut rest = source.lines().skip(line.saturating_sub(1)).map(str::trim_start);
    let mut table = rest.next().into_iter().chain(rest.take_while(|text| !text.starts_with("[[")));
    let value =
        table.find_map(|text| text.strip_prefix(key)?.trim_start().strip_prefix('=')?.split(" # ").next());
    let mut value = value.unwrap_or_default().trim().to_owned();
    let mut is_open = value.matches(TRIPLE_QUOTE).count() == 1;
    while is_open && let Some(next) = table.next() {
        value.truncate(value.trim_end_matches(['\\', ' ']).len());
        value.extend([" ", next]);
        is_open = !next.contains(TRIPLE_QUOTE);
    }
    let value = value.trim_matches('"').trim();
    format!("{key} {}", if value.is_empty() { "…" } else { value })
}

pub(super) fn events(moments: &[Moment], selection: &Selection) -> Markup {
    let latest =
        moments.iter().rev().flat_map(|moment| moment.events.iter().map(move |event| (moment, event)));
    let list = html! {
        ol.list {
            @for (moment, event) in latest.take(EVENTS_SHOWN) {
                li { time { a href=(selection.link(|to| to.at = Some(moment.number))) { (format!("{:.3} s", moment.frame.at_s)) } } span { (event) } }
            }
        }
    };
    card("events", "Latest events", &list)
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_condition_of_several_lines_is_shown_in_one() {
        let source = "[[expect]]\nalways = \"\"\"\na \\\n  && b\"\"\"\nuntil = 'end'";
        assert_eq!(super::written(source, 1, "always"), "always a && b");
    }
}
