//! The variable `names`. A cluster may have thousands, of which few change, so only the entries of those few are made again.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use regatta_scenario::Scenario;
use regatta_scenario::condition::Value;
use regatta_scenario::condition::value::{list, record, text, texts};

use super::views::Views;
use crate::world::NodeView;

/// Each global name that any node knows, with its owners on each side.
#[derive(Debug, Default)]
pub(super) struct Names {
    entries: BTreeMap<String, Value>,
    /// What the entries were made from.
    views: Views,
    sides: Vec<Vec<String>>,
}

impl Names {
    pub(super) fn value(&mut self, scenario: &Scenario, views: &Views) -> Value {
        let sides = sides(scenario, views);
        if self.sides != sides {
            let sides = sides.iter().map(|side| side.iter().map(|node| (*node).to_owned()).collect());
            *self = Self { sides: sides.collect(), ..Self::default() };
        }

        let before = std::mem::replace(&mut self.views, views.clone());
        let changed = scenario.nodes.iter().flat_map(|node| {
            changed_names(before.get(&node.name).map(Arc::as_ref), views.get(&node.name).map(Arc::as_ref))
        });
        for name in BTreeSet::from_iter(changed.map(|(name, _)| name)) {
            match self.entry(name) {
                Some(entry) => self.entries.insert(name.to_owned(), entry),
                None => self.entries.remove(name),
            };
        }
        list(self.entries.values().cloned())
    }

    /// `None` if no node knows the name.
    fn entry(&self, name: &str) -> Option<Value> {
        let owners = BTreeSet::from_iter(self.views.values().filter_map(|view| view.owner(name)));
        let sides = self.sides.iter().map(|side| {
            let known = side.iter().filter_map(|node| self.views.get(node)?.owner(name));
            record([("nodes", texts(side)), ("owners", texts(BTreeSet::from_iter(known)))])
        });
        (!owners.is_empty())
            .then(|| record([("name", text(name)), ("owners", texts(owners)), ("sides", list(sides))]))
    }
}

/// The names that have another owner in the later view of a node, in order, each with that owner.
pub(super) fn changed_names<'a>(
    before: Option<&'a NodeView>,
    now: Option<&'a NodeView>,
) -> Vec<(&'a str, Option<&'a str>)> {
    let [mut old, mut new] = [before, now].map(|view| view.map(NodeView::names).unwrap_or_default());
    if std::ptr::eq(old, new) {
        return Vec::new();
    }

    let mut changed = Vec::new();
    loop {
        let order = match (old.first(), new.first()) {
            // Views share their texts, so this mostly compares addresses.
            (Some((one, _)), Some((other, _))) if one == other => Ordering::Equal,
            (Some((one, _)), Some((other, _))) => one.cmp(other),
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (None, None) => return changed,
        };
        let was = order.is_le().then(|| old.split_off_first()).flatten();
        match (was, order.is_ge().then(|| new.split_off_first()).flatten()) {
            (Some((_, was)), Some((_, is))) if was == is => {}
            (_, Some((name, owner))) => changed.push((name.as_str(), Some(owner.as_str()))),
            (gone, None) => changed.extend(gone.map(|(name, _)| (name.as_str(), None))),
        }
    }
}

/// The connected components of the cluster.
fn sides<'a>(scenario: &'a Scenario, views: &'a Views) -> Vec<Vec<&'a str>> {
    let known: BTreeSet<&str> = scenario.nodes.iter().map(|node| node.name.as_str()).collect();
    let mut sides: Vec<Vec<&str>> = Vec::new();
    let mut placed: BTreeSet<&str> = BTreeSet::new();
    for node in &scenario.nodes {
        if !placed.insert(&node.name) {
            continue;
        }
        let mut side = vec![node.name.as_str()];
        let mut next = 0;
        while let Some(name) = side.get(next).copied() {
            next += 1;
            for peer in views.get(name).iter().flat_map(|view| &view.connections) {
                // A node may not have noticed yet that its peer is gone.
                if views.contains_key(peer.as_str()) && known.contains(peer.as_str()) && placed.insert(peer) {
                    side.push(peer);
                }
            }
        }
        side.sort_unstable();
        sides.push(side);
    }
    sides
}

#[cfg(test)]
mod tests {
    use regatta_scenario::random::Random;
    use regatta_scenario::{Vocabulary, load_str};
    use serde_json::json;

    use super::*;

    #[test]
    fn the_entries_that_are_kept_equal_those_that_are_made_anew() {
        let file =
            "about = 'x'\nnode = [{ name = 'n', count = 3 }]\nstep = [{ await = 'names.size() == 1' }]";
        let scenario = load_str("x.toml", file, &Vocabulary::default()).expect("it is valid").remove(0);
        let (mut names, mut views, mut random) = (Names::default(), Views::new(), Random::new(1));
        let mut node = move || format!("n{}", 1 + random.below(3));

        for round in 0..500 {
            let owners = Vec::from_iter(
                (0..6).map(|name| (name.to_string(), node())).filter(|(_, owner)| owner != "n3"),
            );
            let mut view = json!(NodeView::default());
            (view["names"], view["connections"]) = (json!(owners), json!([node()]));
            views.insert(node(), Arc::new(serde_json::from_value(view).expect("a view")));
            views.retain(|name, _| round % 7 != 0 || *name != node());

            assert_eq!(
                names.value(&scenario, &views),
                Names::default().value(&scenario, &views),
                "round {round}"
            );
        }
    }
}
