//! A differential flame graph as plain HTML, which needs no script and follows the page into dark mode.
//!
//! Callers are above their callees. A box is as wide as its cost in the head, and the more of that is new, the redder it is.

use maud::{Markup, html};

use super::number::figure;
use crate::profile::{NodeId, Profile, Quantity};

/// Narrower boxes are left out, as a share of the whole. So a level has at most 250.
const WIDTH_MIN: f64 = 0.004;
/// Within a library, a function with one callee that has this share of its cost is left out. Async stacks have dozens of those.
const PASSES_ON: f64 = 0.98;
/// Bounds the height of the graph.
const LEVELS_MAX: usize = 40;

impl Profile {
    /// The graphs for instructions and for allocations.
    pub(super) fn flame_graphs(&self) -> Markup {
        let graph =
            |quantity| Graph { profile: self, totals: self.totals(quantity) }.frame(Self::ROOT, 1.0, 0);
        html! {
            h2 { "Instructions by call path" }
            p.note {
                "Callers are above their callees, and your functions are bold. The width is the cost in this build. "
                "Red has grown, and blue has shrunk. Point at a box for its figures."
            }
            div.flame { (graph(Quantity::Instructions)) }
            details { summary { "Allocations by call path" } div.flame { (graph(Quantity::Allocations)) } }
        }
    }
}

struct Graph<'a> {
    profile: &'a Profile,
    totals: Vec<[f64; 2]>,
}

impl Graph<'_> {
    /// The box of a node with those below it. `width` is a share of the box above.
    fn frame(&self, node: NodeId, width: f64, level: usize) -> Markup {
        let [base, head] = self.totals[node];
        let name = self.profile.name(node);
        let change = ((head - base) / head.max(base).max(f64::MIN_POSITIVE)).clamp(-1.0, 1.0);
        let colour = if change > 0.0 { "--bad" } else { "--c0" };
        // The square root keeps a small change visible, and a name stays readable on the strongest colour.
        let strength = change.abs().sqrt() * 60.0;

        let mut children: Vec<_> = self.profile.children(node).map(|child| self.first_shown(child)).collect();
        children
            .retain(|child| level < LEVELS_MAX && self.head(*child) > self.head(Profile::ROOT) * WIDTH_MIN);
        children.sort_by_key(|child| self.profile.name(*child));
        html! {
            div style={ "width:" (format!("{:.2}", width.min(1.0) * 100.0)) "%" } {
                span.own[self.profile.is_own(node)]
                    title={ (name) "\n" (figure(base)) " → " (figure(head)) }
                    style={ "background:color-mix(in srgb,var(" (colour) ") " (format!("{strength:.0}")) "%,var(--soft))" }
                    { (self.profile.short_name(node)) }
                @for child in children { (self.frame(child, self.head(child) / head, level + 1)) }
            }
        }
    }

    fn first_shown(&self, mut node: NodeId) -> NodeId {
        while !self.profile.is_own(node)
            && let Some(callee) =
                self.profile.children(node).find(|it| self.head(*it) > self.head(node).abs() * PASSES_ON)
        {
            node = callee;
        }
        node
    }

    fn head(&self, node: NodeId) -> f64 {
        self.totals[node][1]
    }
}
