//! What all pages share.

use maud::{DOCTYPE, Markup, html};
use regatta_scenario::{Scenario, printable};
use serde::{Deserialize, Serialize};

use crate::catalog;

/// What the user has selected on a page: the query of its address.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Selection {
    pub(super) filter: Option<String>,
    /// The number of a moment. Without one, the page follows the run.
    pub(super) at: Option<u64>,
    pub(super) node: Option<String>,
    pub(super) process: Option<String>,
    pub(super) sort: Option<String>,
    /// The names of stored results.
    pub(super) left: Option<String>,
    pub(super) right: Option<String>,
}

impl Selection {
    /// A link to the same page with another selection.
    pub(super) fn link(&self, change: impl FnOnce(&mut Self)) -> String {
        let mut other = self.clone();
        change(&mut other);
        format!("?{}", serde_urlencoded::to_string(other).expect("it has only texts and numbers"))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tab {
    Run,
    Explore,
    Watch,
    Results,
}

/// A whole page. One without a tab gets no updates.
pub(crate) fn document(current: Option<Tab>, content: &Markup) -> String {
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { @if let Some(tab) = current { (format!("{tab:?} · ")) } "Regatta" }
                link rel="icon" href="data:,";
                link rel="stylesheet" href="page.css";
                script src="page.js" defer {}
            }
            body {
                nav {
                    strong { "Regatta" }
                    @for (tab, path) in [(Tab::Run, "./"), (Tab::Explore, "explore"), (Tab::Watch, "watch"), (Tab::Results, "results")] {
                        a href=(path) aria-current=[(current == Some(tab)).then_some("page")] { (format!("{tab:?}")) }
                    }
                }
                p #offline role="alert" hidden { "No connection to regatta ui. This page is not up to date. After a restart, open the new address." }
                main data-live[current.is_some()] { (content) }
            }
        }
    };
    printable(&page.0).into_owned()
}

pub(crate) fn notice(text: &str) -> Markup {
    html! { section.card { p { (text) } p { a href="./" { "All scenarios" } } } }
}

pub(super) fn card(id: &str, title: &str, content: &Markup) -> Markup {
    html! { section.card id=(id) aria-label=(title) { h2 { (title) } (content) } }
}

/// A word in the colour of its meaning.
pub(super) fn badge(word: &str) -> Markup {
    html! { span.badge.(word) { (word) } }
}

/// A form that starts a scenario. `controls` provide `seeds`, and `world` unless it is given.
pub(super) fn start_form(scenario: &Scenario, world: Option<&str>, controls: &Markup) -> Markup {
    html! {
        form.row method="post" action="runs" {
            input type="hidden" name="scenario" value=(catalog::key(scenario));
            @if let Some(world) = world { input type="hidden" name="world" value=(world); }
            (controls)
        }
    }
}

/// Shows what stands between backticks as code.
pub(super) fn prose(text: &str) -> Markup {
    html! { @for (at, part) in text.split('`').enumerate() { @if at % 2 == 0 { (part) } @else { code { (part) } } } }
}
