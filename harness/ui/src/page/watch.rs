//! A running cluster.

use std::sync::Arc;

use maud::{Markup, PreEscaped, html};
use regatta_console::{Response, Value};

use super::layout::{Selection, card};
use super::{beliefs, graph};
use crate::cluster::{Attached, REFRESH_EVERY, pause};

const SORTS: [&str; 4] = ["mailbox", "messages", "memory", "age"];

pub(crate) async fn watch(cluster: Option<&Arc<Attached>>, selection: &Selection) -> Markup {
    let Some(cluster) = cluster else {
        let how = html! { p { "Give the address of any node, or the name of one on this machine:" } pre { "regatta ui --attach ADDR|NAME" } };
        return card("detached", "No cluster is attached", &how);
    };
    let (check, frame) = (cluster.check(), cluster.frame().await);
    let answering: Vec<&String> =
        frame.state.nodes.iter().filter(|node| node.trouble.is_none()).map(|node| &node.name).collect();
    let node = selection.node.as_ref().unwrap_or(&cluster.console.node);
    let nodes = cluster.cached(&["nodes"]).await;
    let inside = if answering.contains(&node) {
        html! { (keys(cluster, &nodes, node, selection).await) (inside(cluster, node, selection).await) }
    } else {
        let why = cluster.cached(&["why-down", "--", node]).await;
        card("why", &format!("{node} does not answer"), &text(&why))
    };
    let findings = match &check {
        None => html! { p.note { "Checking…" } },
        Some(check) if check.has_findings => table(check, selection),
        Some(check) => html! { p.good { (check.lines.concat()) } (errors(check)) },
    };
    html! {
        header #heading {
            h1 {
                "Live cluster "
                span.badge.(if answering.len() == frame.state.nodes.len() { "good" } else { "bad" }) #status role="status" {
                    (answering.len()) " of " (frame.state.nodes.len()) " nodes answer"
                }
            }
            p.sub { "Choose a node, and then a process to trace it. " @if !cluster.may_operate { "This page only observes." } }
        }
        div.columns #now {
            div.stack { (graph::card(&frame, selection)) (beliefs::card(&frame, selection)) }
            div.stack { (card("check", "Health check", &findings)) (shards(&nodes)) (inside) }
        }
    }
}

/// The shards and entities of each node, if any node hosts entities.
fn shards(nodes: &Response) -> Markup {
    let Some(first) = nodes.table.keys.iter().position(|key| *key == "shards") else { return html! {} };
    card(
        "shards",
        "Entities",
        &html! {
            table {
                thead { tr { th { "Node" } th { "Shards" } th { "Live entities" } } }
                tbody { @for row in &nodes.table.rows { tr { td { (row[0]) } td { (row[first]) } td { (row[first + 1]) } } } }
            }
        },
    )
}

/// The hot and slow keys of a node, if any node hosts entities.
async fn keys(cluster: &Attached, nodes: &Response, node: &str, selection: &Selection) -> Markup {
    if !nodes.table.keys.contains(&"shards") {
        return html! {};
    }
    let keys = cluster.cached(&["entity", "top", "--", node]).await;
    let content = if keys.table.rows.is_empty() { text(&keys) } else { table(&keys, selection) };
    card("keys", &format!("Hot and slow keys of {node}"), &content)
}

/// The processes and supervisors of a node.
async fn inside(cluster: &Attached, node: &str, selection: &Selection) -> Markup {
    let (sort, filter) =
        (selection.sort.as_deref().unwrap_or(SORTS[0]), selection.filter.as_deref().unwrap_or_default());
    let processes = cluster
        .cached(&["ps", node, "--limit=12", &format!("--sort={sort}"), &format!("--filter={filter}")])
        .await;
    let every = pause(REFRESH_EVERY, processes.cost.work);
    let tree = cluster.cached(&["tree", node, "--limit=40"]).await;
    let info = match &selection.process {
        Some(process) => Some((process, cluster.cached(&["info", "--", process]).await)),
        None => None,
    };
    html! {
        (card("processes", &format!("Processes of {node}"), &html! {
            form.row {
                label.sub { "Sort by " select name="sort" { @for column in SORTS { option selected[column == sort] { (column) } } } }
                input type="search" name="filter" value=(filter) placeholder="Filter by name" aria-label="Filter";
            }
            (table(&processes, selection))
            p.note { (processes.table.rows.len()) " of " (processes.summary.get("processes").unwrap_or(&0.into())) " shown, every " (every.as_secs()) " s; " (processes.cost) }
        }))
        @if let Some((name, info)) = info { (card("process", &format!("Process {name}"), &process(cluster, name, &info))) }
        (card("tree", &format!("Supervision tree of {node}"), &text(&tree)))
    }
}

fn process(cluster: &Attached, name: &str, info: &Response) -> Markup {
    let json = info.json();
    let pid = json["rows"][0]["full_pid"].as_str();
    // A process that was killed has no pid to compare.
    let action = cluster.last_action.lock().clone().filter(|action| pid.is_none_or(|pid| pid == action.pid));
    html! {
        @if let Some(pid) = pid {
            form.row #actions method="post" action="watch" {
                input type="hidden" name="pid" value=(pid);
                button.primary #trace name="verb" value="trace" { "Trace" }
                @if cluster.may_operate {
                    button #suspend name="verb" value="suspend" { "Suspend" }
                    button #resume name="verb" value="resume" { "Resume" }
                    button.bad #kill name="verb" value="kill" data-confirm={ "Kill " (name) "?" } { "Kill" }
                }
            }
        }
        div #action role="status" {
            @match action.as_ref().map(|action| (&action.verb, action.response.get())) {
                None => {}
                Some((verb, None)) => p.note { "The " (verb) " is under way…" },
                Some((verb, Some(response))) => {
                    p.note { "Last " (verb) ": " (response.lines.last().map_or("", String::as_str)) }
                    (errors(response))
                    @if let Some(svg) = &response.svg { div.scroll tabindex="0" { (PreEscaped(svg)) } }
                }
            }
        }
        (text(info))
    }
}

fn table(response: &Response, selection: &Selection) -> Markup {
    let table = &response.table;
    let cell = |key: &str, value: &Value| match key {
        "pid" => {
            html! { a id=(value) href=(selection.link(|to| to.process = Some(value.to_string()))) { (value) } }
        }
        "problem" => html! { span.badge.bad { (value) } },
        "see" => html! { code { (value) } },
        _ => html! { (value) },
    };
    html! {
        div.scroll tabindex="0" {
            table {
                thead { tr { @for (at, heading) in table.headings().iter().enumerate() { th.text[!table.is_numeric(at)] scope="col" { (heading) } } } }
                tbody { @for row in &table.rows {
                    tr { @for (at, value) in row.iter().enumerate() { td.text[!table.is_numeric(at)] { (cell(table.keys[at], value)) } } }
                } }
            }
        }
        (errors(response))
    }
}

fn text(response: &Response) -> Markup {
    html! { @if !response.lines.is_empty() { pre.scroll.lines tabindex="0" { (response.lines.join("\n")) } } (errors(response)) }
}

fn errors(response: &Response) -> Markup {
    html! { @for error in response.errors() { p.bad { (error) } } }
}
