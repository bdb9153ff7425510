//! What the nodes believe about their peers and about global names. Nodes that agree share a row.

use maud::{Markup, html};
use regatta_console::Value;
use regatta_scenario::Words;
use regatta_scenario::document::live::{Belief, FRAME_NAMES_MAX, Frame, NodeState};

use super::layout::{self, Selection, badge};
use crate::run::some_of;

const ROWS_MAX: usize = 8;

pub(super) fn card(frame: &Frame, selection: &Selection) -> Markup {
    let nodes = &frame.state.nodes;
    let mut camps: Vec<(&NodeState, Vec<&str>)> = Vec::new();
    for node in nodes.iter().filter(|node| !node.beliefs.is_empty()) {
        match camps
            .iter_mut()
            .find(|(first, _)| (&first.beliefs, &first.names) == (&node.beliefs, &node.names))
        {
            Some((_, members)) => members.push(&node.name),
            None => camps.push((node, vec![&node.name])),
        }
    }
    camps.sort_by_key(|(_, members)| {
        selection.node.as_deref().is_none_or(|selected| !members.contains(&selected))
    });
    let is_contested = |name: &String, holder: &String| {
        camps.iter().flat_map(|(node, _)| &node.names).any(|other| other.0 == *name && other.1 != *holder)
    };
    let content = html! {
        table.beliefs {
            thead { tr { th scope="col" { "Nodes" } th scope="col" { "Members" } th scope="col" { "Global names" } } }
            tbody {
                @for (node, members) in camps.iter().take(ROWS_MAX) {
                    tr {
                        th scope="row" { (some_of(members)) }
                        td { @for belief in Belief::ALL { (peers(node, *belief, nodes)) } }
                        td { @for (name, holder) in &node.names {
                            div { code { (name) } " on " (holder) @if is_contested(name, holder) { " " span.badge.bad { "conflict" } } }
                        } }
                    }
                }
            }
        }
        @if nodes.iter().any(|node| node.names.len() >= FRAME_NAMES_MAX) { p.note { "Only the first " (FRAME_NAMES_MAX) " names are shown and compared." } }
        @if camps.len() > ROWS_MAX { p.note { (camps.len() - ROWS_MAX) " more views. Choose a node in the graph to see its own." } }
    };
    html! { (layout::card("beliefs", "What each node believes", &content)) (connections(frame, selection).unwrap_or_default()) }
}

fn peers(node: &NodeState, wanted: Belief, all: &[NodeState]) -> Markup {
    let peers: Vec<&str> = node
        .beliefs
        .iter()
        .zip(all)
        .filter(|(belief, _)| **belief == wanted)
        .map(|(_, peer)| peer.name.as_str())
        .collect();
    html! { @if !peers.is_empty() { div { (badge(wanted.name())) " " (some_of(&peers)) } } }
}

/// The connections of the selected node.
fn connections(frame: &Frame, selection: &Selection) -> Option<Markup> {
    let name = selection.node.as_ref()?;
    let (_, gauges) = frame
        .state
        .nodes
        .iter()
        .zip(&frame.gauges)
        .find(|(node, gauges)| node.name == *name && !gauges.connections.is_empty())?;
    let content = html! {
        table {
            thead { tr { th.text scope="col" { "Peer" } th scope="col" { "Round trip" } th scope="col" { "Recent loss" } } }
            tbody { @for connection in &gauges.connections {
                tr { td.text { (connection.peer) } td { (Value::Nanos(connection.rtt_ns)) } td { (Value::Percent(100.0 * connection.loss)) } }
            } }
        }
    };
    Some(layout::card("connections", &format!("Connections of {name}"), &content))
}
