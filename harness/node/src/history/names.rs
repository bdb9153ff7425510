//! At the end, connected nodes agree on the owner of each global name, and the owner's node runs.

use std::collections::{BTreeMap, BTreeSet};

use super::checker::{History, Problems};
use super::event::EventKind;

/// What a running node knew last.
#[derive(Default)]
struct Known<'a> {
    peers: BTreeSet<&'a str>,
    owners: BTreeMap<&'a str, &'a str>,
}

pub(super) fn check(history: &History) -> Result<(), String> {
    let mut nodes: BTreeMap<&str, Known<'_>> = BTreeMap::new();
    for event in &history.events {
        match &event.kind {
            EventKind::Node { node, runs: true } => drop(nodes.entry(node).or_default()),
            EventKind::Node { node, runs: false } => drop(nodes.remove(node.as_str())),
            EventKind::Connection { node, peer, up } => {
                let peers = &mut nodes.entry(node).or_default().peers;
                if *up {
                    peers.insert(peer)
                } else {
                    peers.remove(peer.as_str())
                };
            }
            EventKind::Name { node, name, owner } => {
                let owners = &mut nodes.entry(node).or_default().owners;
                match owner {
                    Some(owner) => owners.insert(name, owner),
                    None => owners.remove(name.as_str()),
                };
            }
            _ => {}
        }
    }
    let names: BTreeSet<&str> = nodes.values().flat_map(|node| node.owners.keys()).copied().collect();
    let mut problems = Problems::default();
    for name in names {
        // Most names need no comparison of all pairs of nodes.
        let is_disputed =
            nodes.values().map(|known| known.owners.get(name)).collect::<BTreeSet<_>>().len() > 1;
        for (node, known) in &nodes {
            let owner = known.owners.get(name).copied();
            let peers = known.peers.iter().take_while(|_| is_disputed);
            for (peer, of_peer) in peers.filter_map(|peer| nodes.get_key_value(peer)) {
                let other = of_peer.owners.get(name).copied();
                if owner != other && node < peer {
                    let (owner, other) = (owner.unwrap_or("nobody"), other.unwrap_or("nobody"));
                    problems.add(|| format!(
                        "`{name}` is {owner}'s for `{node}` and {other}'s for `{peer}`, which are connected"
                    ));
                }
            }
            if let Some(owner) = owner.filter(|owner| !nodes.contains_key(owner)) {
                problems
                    .add(|| format!("`{name}` is owned by {owner} for `{node}`, but {owner} does not run"));
            }
        }
    }
    problems.report()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::testing::history;

    fn name(node: &str, owner: Option<&str>) -> EventKind {
        EventKind::Name { node: node.into(), name: "x".into(), owner: owner.map(str::to_owned) }
    }

    fn with(more: Vec<EventKind>) -> History {
        let runs = |node: &str| EventKind::Node { node: node.into(), runs: true };
        let connection =
            |node: &str, peer: &str| EventKind::Connection { node: node.into(), peer: peer.into(), up: true };
        let mut whats = vec![runs("a"), runs("b"), connection("a", "b"), connection("b", "a")];
        whats.extend(more);
        history(whats)
    }

    #[test]
    fn connected_nodes_agree_on_one_owner_that_runs() {
        assert_eq!(check(&with(vec![name("a", Some("a")), name("b", Some("a"))])), Ok(()));
        let two = with(vec![name("a", Some("a")), name("b", Some("b"))]);
        assert!(check(&two).unwrap_err().contains("`x` is a's for `a` and b's for `b`"));
        assert!(check(&with(vec![name("a", Some("a"))])).unwrap_err().contains("nobody's for `b`"));
        let apart = EventKind::Connection { node: "a".into(), peer: "b".into(), up: false };
        let back = EventKind::Connection { node: "b".into(), peer: "a".into(), up: false };
        assert_eq!(check(&with(vec![name("a", Some("a")), apart, back])), Ok(()), "they are not connected");
        let gone = EventKind::Node { node: "b".into(), runs: false };
        assert!(check(&with(vec![name("a", Some("b")), gone])).unwrap_err().contains("does not run"));
    }
}
