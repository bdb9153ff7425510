//! Why a run has not passed, and what to do next.

use maud::{Markup, html};
use regatta_scenario::World;
use regatta_scenario::document::live::Ending;

use super::layout::prose;
use crate::run::{Record, Run};

pub(super) fn card(run: &Run, record: &Record) -> Markup {
    let Some(Ending { result, again, folder }) =
        record.ending.as_deref().filter(|ending| !ending.result.findings.is_empty())
    else {
        return html! {};
    };
    let shrinking = &record.shrinking;
    html! {
        section.card.columns #failure aria-label="Why the run did not pass" {
            div {
                @for finding in &result.findings {
                    strong.(finding.outcome.name()) { (finding.what) }
                    @if let Some(line) = finding.line { span.note { " " (result.file) ":" (line) } }
                    p { (prose(&finding.message)) }
                    @if let Some(values) = &finding.values { pre.scroll tabindex="0" { (values) } }
                }
                p.note { "Replay it with" }
                pre { (again) }
                form.row #shrinking method="post" action={ "shrink-" (run.id) } {
                    @if shrinking.is_running() {
                        button #shrink formaction={ "stop-" (run.id) } { "Stop shrinking" }
                    } @else if run.request.world == World::Sim && folder.is_some() && !record.is_busy() {
                        button.primary #shrink { "Shrink" }
                        span.note { "Writes the smallest scenario that fails in the same way." }
                    }
                }
                @if !shrinking.log.is_empty() { pre #shrunk role="log" { (shrinking.log) } }
            }
            @if folder.is_some() {
                a.scroll.from-end href={ "sequence-" (run.id) } { img src={ "sequence-" (run.id) } alt="Sequence diagram of the time before the failure"; }
            }
        }
        @for index in 0..record.timelines().len() {
            @let address = format!("timeline-{}?index={index}", run.id);
            section.card.violation aria-label="Timeline of a violation" {
                a href=(address) { img src=(address) alt="The operations around the first answer that no order explains"; }
            }
        }
    }
}
