//! A cluster as a graph. Nodes stand in a circle, and during a partition in one circle for each side.
//!
//! The graph shows the active faults, round-trip times, and the packets lost in the last 3 to 6 s. Jitter can show as a
//! small loss, because a packet that is overtaken can count as lost.

use std::f64::consts::TAU;

use maud::{Markup, html};
use regatta_console::Value;
use regatta_scenario::document::live::{Belief, Frame, NodeState, PathState};

use super::layout::{self, Selection};
use crate::run::some_of;

const WIDTH: f64 = 520.0;
const HEIGHT: f64 = 320.0;
/// The space between two sides.
const RIFT: f64 = 36.0;
/// Further sides share the last box.
const SIDES_MAX: usize = 3;
/// With more nodes, only the connections of the selected one have labels.
const LABELLED_MAX: usize = 5;
/// With more nodes, only the selected node's connections are drawn, and nodes are dots.
const DETAILED_MAX: usize = 12;

struct Graph<'a> {
    frame: &'a Frame,
    nodes: &'a [NodeState],
    selected: Option<usize>,
    places: Vec<(f64, f64)>,
}

pub(super) fn card(frame: &Frame, selection: &Selection) -> Markup {
    let (nodes, sides) = (&frame.state.nodes[..], sides(&frame.state.nodes));
    let selected = nodes.iter().position(|node| Some(&node.name) == selection.node.as_ref());
    let mut graph = Graph { frame, nodes, selected, places: vec![(0.0, 0.0); nodes.len()] };
    let boxes = graph.place(&sides);
    let names =
        |side: &Vec<usize>| some_of(&side.iter().map(|node| nodes[*node].name.as_str()).collect::<Vec<_>>());
    let pairs = || (0..nodes.len()).flat_map(|one| (0..one).map(move |other| (other, one)));
    let content = html! {
        svg.graph.dense[graph.is_dense()] viewBox={ "0 0 " (WIDTH) " " (HEIGHT) } role="group"
            aria-label=(sides.iter().map(names).collect::<Vec<_>>().join(" cut off from ")) {
            g { @if sides.len() > 1 { @for (left, width) in &boxes { rect.side x=(left) width=(width) height=(HEIGHT) rx="16" {} } } }
            g { @for (one, other) in pairs() { (graph.edge(one, other).unwrap_or_default()) } }
            g { @for (left, _) in boxes.iter().skip(1) { path.rift d={ "M" (left - RIFT / 2.0 - 6.0) " 0" ("l12 20l-12 20".repeat(8)) } {} } }
            g { @for (one, other) in pairs() { (graph.label(one, other).unwrap_or_default()) } }
            g { @for node in 0..nodes.len() { (graph.node(node, selection)) } }
        }
        ul.legend {
            @for (class, meaning) in [("up", "connected"), ("impaired", "impaired"), ("suspect", "suspect"), ("down", "cut or lost")] {
                li { span.key.stroke.(class) {} (meaning) }
            }
            @for fault in &frame.state.faults { li { span.badge.bad { "fault: " (fault) } } }
        }
        @if graph.is_dense() { p.note { "The lines are the connections of " (nodes[selected.unwrap_or(0)].name) ". Choose a node to see its own." } }
    };
    layout::card("cluster", if sides.len() > 1 { "Cluster: partitioned" } else { "Cluster" }, &content)
}

fn path(nodes: &[NodeState], from: usize, to: usize) -> PathState {
    nodes[from].paths.get(to).copied().unwrap_or_default()
}

/// The groups of nodes that a fault separates, or that regard each other as down.
fn sides(nodes: &[NodeState]) -> Vec<Vec<usize>> {
    let is_cut = |from: usize, to: usize| path(nodes, from, to) == PathState::Cut;
    let is_lost = |from: usize, to: usize| {
        nodes[from].beliefs.get(to).is_none_or(|belief| matches!(belief, Belief::Down | Belief::Unknown))
    };
    let has_cuts = nodes.iter().any(|node| node.paths.contains(&PathState::Cut));
    let is_apart = |one, other| {
        if has_cuts {
            is_cut(one, other) || is_cut(other, one)
        } else {
            is_lost(one, other) && is_lost(other, one)
        }
    };
    let (mut rest, mut sides): (Vec<usize>, Vec<Vec<usize>>) = ((0..nodes.len()).rev().collect(), Vec::new());
    while let Some(first) = rest.pop() {
        let (mut side, mut next) = (vec![first], 0);
        while let Some(&member) = side.get(next) {
            side.extend(rest.extract_if(.., |other| !is_apart(member, *other)));
            next += 1;
        }
        side.sort_unstable();
        sides.push(side);
    }
    // Nodes that have stopped, or have not met yet, are no partition.
    let has_lost_nodes =
        |side: &&Vec<usize>| side.iter().any(|node| nodes[*node].beliefs.contains(&Belief::Down));
    let is_partition = has_cuts || sides.iter().filter(has_lost_nodes).count() > 1;
    if !is_partition {
        return vec![(0..nodes.len()).collect()];
    }
    let is_running = |side: &Vec<usize>| has_cuts || side.iter().any(|node| !nodes[*node].beliefs.is_empty());
    sides.sort_by_key(|side| !is_running(side));
    let last = sides.split_off(sides.partition_point(is_running).min(SIDES_MAX) - 1).concat();
    sides.push(last);
    sides
}

impl Graph<'_> {
    const fn is_dense(&self) -> bool {
        self.nodes.len() > DETAILED_MAX
    }

    /// Places the nodes. Returns the left edge and the width of each side.
    fn place(&mut self, sides: &[Vec<usize>]) -> Vec<(f64, f64)> {
        let weight = |side: &Vec<usize>| if side.len() <= 2 { 1.0 } else { 2.0 };
        let unit = (WIDTH + RIFT - RIFT * sides.len() as f64) / sides.iter().map(weight).sum::<f64>();
        let (margin, mut left, mut boxes) = (if self.is_dense() { 14.0 } else { 52.0 }, 0.0, Vec::new());
        for side in sides {
            let width = (unit * weight(side)).round();
            let (across, up) = if side.len() == 1 {
                (0.0, 0.0)
            } else {
                ((width / 2.0 - margin).min(180.0), HEIGHT / 2.0 - margin)
            };
            // A pair that is alone lies side by side.
            let start = if self.nodes.len() == 2 { -TAU / 4.0 } else { 0.0 };
            let angle = |at: usize| start + TAU * at as f64 / side.len() as f64;
            // Stretches a triangle or pentagon to the whole height.
            let bottom = if side.len() > 2 { angle(side.len() / 2).cos() } else { -1.0 };
            for (at, node) in side.iter().enumerate() {
                let depth = 2.0 * (1.0 - angle(at).cos()) / (1.0 - bottom) - 1.0;
                self.places[*node] = (
                    (left + width / 2.0 + across * angle(at).sin()).round(),
                    (HEIGHT / 2.0 + up * depth).round(),
                );
            }
            boxes.push((left, width));
            left += width + RIFT;
        }
        boxes
    }

    /// The state of a connection, as its class. `None` if it is not drawn.
    fn state(&self, one: usize, other: usize) -> Option<&'static str> {
        if self.is_dense() && ![one, other].contains(&self.selected.unwrap_or(0)) {
            return None;
        }
        let worst = *self.nodes[one].beliefs.get(other).max(self.nodes[other].beliefs.get(one))?;
        match (worst, path(self.nodes, one, other).max(path(self.nodes, other, one))) {
            (Belief::Unknown | Belief::Left, _) => None,
            (_, fault @ PathState::Cut) | (Belief::Up, fault @ PathState::Impaired) => Some(fault.name()),
            (Belief::Unreachable, _) => Some(Belief::Down.name()),
            (belief, _) => Some(belief.name()),
        }
    }

    fn edge(&self, one: usize, other: usize) -> Option<Markup> {
        let (state, (x1, y1), (x2, y2)) = (self.state(one, other)?, self.places[one], self.places[other]);
        Some(html! { g.edge.(state) { path d={ "M" (x1) " " (y1) "L" (x2) " " (y2) } {} } })
    }

    fn label(&self, one: usize, other: usize) -> Option<Markup> {
        let has_room =
            self.nodes.len() <= LABELLED_MAX || !self.is_dense() && [one, other].contains(&self.selected?);
        self.state(one, other).filter(|state| has_room && ["up", "impaired"].contains(state))?;
        let gauge = |from: usize, to: usize| {
            self.frame.gauges.get(from)?.connections.iter().find(|it| it.peer == self.nodes[to].name)
        };
        let (there, back) = (gauge(one, other)?, gauge(other, one)?);
        let (loss, (x1, y1), (x2, y2)) =
            (100.0 * there.loss.max(back.loss), self.places[one], self.places[other]);
        // The diagonals of four nodes cross in their middles.
        let share = if self.nodes.len() == 4 && other - one == 2 { 0.3 } else { 0.5 };
        let (x, y) = ((x1 + share * (x2 - x1)).round(), (y1 + share * (y2 - y1)).round());
        Some(html! {
            text x=(x) y=(y + 5.0) { (Value::Nanos(there.rtt_ns)) }
            @if loss >= 0.05 { text.state.warn x=(x) y=(y + 21.0) { (Value::Percent(loss)) " lost" title { "Packets lost in the last 3 to 6 s" } } }
        })
    }

    fn node(&self, at: usize, selection: &Selection) -> Markup {
        let (NodeState { name, trouble, beliefs, .. }, (x, y)) = (&self.nodes[at], self.places[at]);
        let class = if beliefs.is_empty() {
            "down"
        } else if trouble.is_some() {
            "suspect"
        } else {
            "up"
        };
        let (link, state) = (
            selection.link(|to| (to.node, to.process) = (Some(name.clone()), None)),
            trouble.as_deref().unwrap_or("running"),
        );
        html! {
            g.node.(class) transform={ "translate(" (x) " " (y) ")" } {
                a href=(link) aria-current=[(self.selected == Some(at)).then_some("true")] {
                    title { (name) ": " (state) }
                    @if self.is_dense() {
                        circle r=((400 / self.nodes.len()).clamp(2, 10)) {}
                    } @else {
                        @let half = (5 * name.len() + 12).max(25);
                        rect x={ "-" (half) } y="-25" width=(2 * half) height="50" rx="25" {}
                        text.name y="6" { (name) }
                        @if let Some(trouble) = trouble { text.state y="44" { (trouble) } }
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stopped_nodes_neither_make_nor_hide_a_partition() {
        let alone = |own| NodeState {
            beliefs: (0..4).map(|at| if at == own { Belief::Up } else { Belief::Down }).collect(),
            ..NodeState::default()
        };
        let stopped = NodeState::default;
        assert_eq!(sides(&[stopped(), alone(1), stopped(), stopped()]).len(), 1);
        assert_eq!(sides(&[stopped(), alone(1), alone(2), stopped()]), [vec![1], vec![2, 0, 3]]);
        assert_eq!(sides(&[0, 1, 2, 3].map(alone)).len(), SIDES_MAX);
    }
}
