//! Stored benchmarks and gates, side by side.

use std::path::{Path, PathBuf};

use maud::{Markup, html};
use regatta_perf::report::Report;
use regatta_perf::results::MANIFEST;

use super::layout::{Selection, card};
use crate::catalog;

pub(crate) fn results(selection: &Selection) -> Markup {
    let folders = catalog::stored(|folder| folder.join(MANIFEST).is_file());
    if folders.is_empty() {
        let how = html! { p { "Benchmarks and gates in results/runs appear here. Make one with:" } pre { "regatta bench --save before" } };
        return card("empty", "No results are stored", &how);
    }
    // By default, the latest is on the right.
    let sides = [("left", &selection.left, folders.get(1)), ("right", &selection.right, folders.first())];
    html! {
        header #heading { h1 { "Results" } p.sub { "Stored benchmarks and regression gates, side by side." } }
        div.columns #reports {
            @for (side, chosen, default) in sides {
                @if let Some(folder) = folders.iter().find(|folder| Some(name(folder)) == *chosen).or(default) { (column(side, folder, &folders)) }
            }
        }
    }
}

fn column(side: &str, folder: &Path, all: &[PathBuf]) -> Markup {
    let report = Report::stored(folder);
    html! {
        div.stack id=(side) {
            form { select name=(side) aria-label={ "Result on the " (side) } {
                @for other in all { option value=(name(other)) selected[other == folder] { (name(other)) } }
            } }
            article.card {
                @match report {
                    Ok(report) => (report.unwrap_or_default().body()),
                    Err(error) => p.bad { (error) },
                }
            }
        }
    }
}

fn name(folder: &Path) -> String {
    catalog::form_value(folder.file_name().unwrap_or_default())
}
