//! The agreed view: equal on nodes that hear each other, and true to their connections.

use regatta::Pid;

use super::{Rule, Verdict};
use crate::facts::{Facts, Node, SECOND, Span, Time, shown};
use crate::trace::View;

/// News have spread when nothing has changed for so long.
const QUIET: Time = 6 * SECOND;

pub(super) fn check(facts: &Facts<'_>, verdict: &mut Verdict) {
    let has_news =
        |span: &Span| facts.nodes.iter().flat_map(|it| &it.events).any(|it| span.covers(Span::at(it.at)));
    let spans = (QUIET..facts.end).step_by(SECOND as usize).map(|until| Span::before(until, QUIET));

    let broken = spans
        .filter(|span| !has_news(span) && facts.is_stable(*span))
        .find_map(|span| difference(facts, span).or_else(|| untruth(facts, span)));
    if let Some((rule, details)) = broken {
        verdict.broken(rule, details);
    }
}

fn difference(facts: &Facts<'_>, span: Span) -> Option<(Rule, String)> {
    let (here, peer) = facts.pairs().find(|(here, peer)| {
        here.is_full()
            && peer.is_full()
            && here.view.at(span.until) != peer.view.at(span.until)
            && hear_each_other(facts, here, peer, span)
            && knows_members(facts, here, peer, span)
            && knows_members(facts, peer, here, span)
    })?;

    let [one, other] = [here, peer].map(|node| format!("{node}: {}", told(facts, node.view.at(span.until))));
    Some((Rule::View, format!("at {}\n{one}\n{other}", shown(span.until))))
}

/// Whether `here` must know all members that `peer` lists: it or one of its peers has been connected to each.
fn knows_members(facts: &Facts<'_>, here: &Node<'_>, peer: &Node<'_>, span: Span) -> bool {
    let mut members =
        peer.view.at(span.until).into_iter().flat_map(|view| &view.members).map(|pid| pid.incarnation());
    members.all(|member| {
        let mut near = facts.nodes.iter().filter(|it| facts.is_steady(here, it, span));
        near.any(|it| {
            it.id == member || it.connections_to(member).any(|connection| connection.from < span.from)
        })
    })
}

fn untruth(facts: &Facts<'_>, span: Span) -> Option<(Rule, String)> {
    let running: Vec<_> = facts.nodes.iter().filter(|node| node.life.covers(span)).collect();
    // Each connection is either certain or certainly absent.
    let is_plain = running.iter().all(|here| {
        let mut open = here.connections.iter().filter(|it| it.span.overlaps(span));
        !here.was_paused(span)
            && open.all(|it| facts.node(it.peer).is_some_and(|peer| hear_each_other(facts, here, peer, span)))
    });
    if !is_plain {
        return None;
    }

    running.iter().filter(|here| here.is_full()).find_map(|here| {
        let expected = true_view(facts, &running, here, span)?;
        let view = here.view.at(span.until);
        (view != Some(&expected)).then(|| {
            let [had, due] = [view, Some(&expected)].map(|view| told(facts, view));
            (Rule::TrueView, format!("at {}, {here} had {had}\nnot {due}", shown(span.until)))
        })
    })
}

/// `None` if `here` may not know a node that it reaches.
fn true_view(facts: &Facts<'_>, running: &[&Node<'_>], here: &Node<'_>, span: Span) -> Option<View> {
    let are_joined = |one: &Node<'_>, other: &Node<'_>| facts.is_steady(one, other, span);
    let visible = || running.iter().filter(|it| !it.file.hidden);

    let mut reached = vec![here.id];
    let is_next = |node: &Node<'_>, reached: &[_]| {
        !reached.contains(&node.id) && visible().any(|it| reached.contains(&it.id) && are_joined(it, node))
    };
    while let Some(next) = visible().find(|it| is_next(it, &reached)) {
        reached.push(next.id);
    }

    let members = || visible().filter(|it| reached.contains(&it.id));
    let is_known = |node: &Node<'_>| members().any(|peer| are_joined(here, peer) && are_joined(peer, node));
    if !members().all(|node| is_known(node)) {
        return None;
    }

    let pairs = members().flat_map(|one| members().map(move |other| (one, other)));
    let cuts = pairs.filter(|(one, other)| {
        one.pid() < other.pid() && one.is_full() && other.is_full() && !are_joined(one, other)
    });
    Some(View {
        members: members().map(|node| node.pid()).collect(),
        cuts: cuts.map(|(one, other)| (one.pid(), other.pid())).collect(),
    })
}

fn hear_each_other(facts: &Facts<'_>, here: &Node<'_>, peer: &Node<'_>, span: Span) -> bool {
    facts.is_steady(here, peer, span) && facts.is_calm(here, peer, span)
}

/// A view in a message.
fn told(facts: &Facts<'_>, view: Option<&View>) -> String {
    let Some(view) = view else { return "no view".to_owned() };
    let name = |pid: &Pid| facts.node(pid.incarnation()).map_or_else(|| pid.to_string(), ToString::to_string);

    let cuts = view.cuts.iter().map(|(one, other)| format!("{} is cut from {}", name(one), name(other)));
    view.members.iter().map(name).chain(cuts).collect::<Vec<_>>().join(", ")
}
