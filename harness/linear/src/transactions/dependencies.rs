//! Which transaction must come before which, and the cycles of those dependencies that each level forbids.
//!
//! Where each of many transactions precedes each of many others, the dependencies go through a *junction*, a node that is no
//! transaction. That keeps their number linear in the length of the history.

use std::cmp::Reverse;

use super::Isolation;
use super::graph::{Edge, Graph};
use super::lists::{List, Lists};
use crate::history::History;

/// The dependencies among the committed transactions of a history.
pub(super) struct Dependencies {
    pub(super) all: Vec<Dependency>,
    /// The unread appends to each list that has such appends of several transactions, one for each transaction.
    pub(super) unordered: Vec<Party>,
    /// The nodes below this are transactions, in the order of their invocations. The others are junctions.
    transactions: usize,
    nodes: usize,
}

#[derive(Clone, Copy)]
pub(super) struct Dependency {
    pub(super) kind: Kind,
    pub(super) from: Party,
    pub(super) to: Party,
}

/// One end of a dependency.
#[derive(Clone, Copy)]
pub(super) struct Party {
    pub(super) node: usize,
    /// The index of its read or its append, if the kind of the dependency has one.
    pub(super) step: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// From an append to a later one.
    WriteWrite,
    /// The same, if no read shows either append and the search tries this order.
    Assumed,
    /// From an append to a read that shows it.
    WriteRead,
    /// From a read to an append that it lacks.
    ReadWrite,
    /// The same, if the reader appends to that list too and neither append was read. The two transactions cannot overlap under
    /// snapshot isolation, so the reader has committed before the other took its snapshot.
    Conflict,
    /// From an answer to a later invocation.
    RealTime,
    /// Continues a `ReadWrite` from a junction.
    ToWriter,
    /// Continues a `RealTime` from a junction.
    ToLater,
}

impl Dependencies {
    pub(super) fn new<K, V>(lists: &Lists<'_, K, V>) -> Self {
        let transactions = lists.transactions.len();
        let mut dependencies =
            Self { all: Vec::new(), unordered: Vec::new(), transactions, nodes: transactions };
        lists.lists.iter().for_each(|list| dependencies.add_list(lists, list));
        dependencies
    }

    fn add_list<K, V>(&mut self, lists: &Lists<'_, K, V>, list: &List<'_, K, V>) {
        let Some(order) = &list.order else { return };
        let writer = |step: &usize| Party { node: lists.appends[*step].transaction, step: *step };
        for pair in order.windows(2) {
            self.add(Kind::WriteWrite, writer(&pair[0]), writer(&pair[1]));
        }

        let mut last_readers = Vec::new();
        for &step in &list.reads {
            let read = &lists.reads[step];
            let reader = Party { node: read.transaction, step };
            if let Some(last) = order[..read.of_others].last() {
                self.add(Kind::WriteRead, writer(last), reader);
            }
            match order.get(read.of_others) {
                Some(next) => self.add(Kind::ReadWrite, reader, writer(next)),
                None => last_readers.push(reader),
            }
        }

        // The committed appends that no read shows come after all others, in an unknown order.
        let unread = list.appends.iter().filter(|it| lists.appends[**it].read_by.is_none()).map(writer);
        let mut unread: Vec<Party> = unread.filter(|it| lists.is_committed[it.node]).collect();
        if let Some(last) = order.last() {
            unread.iter().for_each(|later| self.add(Kind::WriteWrite, writer(last), *later));
        }

        // A junction would lead a transaction that is on both sides back to itself. It takes the junction's place.
        let on_both_sides = last_readers.iter().find_map(|reader| {
            let place = unread.binary_search_by_key(&reader.node, |it| it.node).ok()?;
            Some((unread[place], Kind::Conflict, *reader))
        });
        let (entry, kind, exit) = on_both_sides.unwrap_or_else(|| {
            let junction = self.junction();
            (junction, Kind::ToWriter, junction)
        });
        last_readers.iter().for_each(|reader| self.add(Kind::ReadWrite, *reader, entry));
        unread.iter().for_each(|later| self.add(kind, exit, *later));

        unread.dedup_by_key(|it| it.node);
        if unread.len() > 1 {
            self.unordered.extend(unread);
        }
    }

    /// Each answer gets a junction, which leads to the next one and to the invocations in between.
    pub(super) fn add_real_time<I, O>(&mut self, history: &History<I, O>) {
        let mut now = self.junction();
        for (node, answer) in history.in_order() {
            let transaction = Party { node, step: 0 };
            if answer.is_some() {
                let next = self.junction();
                self.add(Kind::RealTime, transaction, next);
                self.add(Kind::ToLater, now, next);
                now = next;
            } else {
                self.add(Kind::ToLater, now, transaction);
            }
        }
    }

    fn add(&mut self, kind: Kind, from: Party, to: Party) {
        if from.node != to.node {
            self.all.push(Dependency { kind, from, to });
        }
    }

    const fn junction(&mut self) -> Party {
        self.nodes += 1;
        Party { node: self.nodes - 1, step: 0 }
    }

    /// The node of a transaction's commit under snapshot isolation. The transaction's own node is then its snapshot.
    pub(super) const fn commit(&self, transaction: usize) -> usize {
        self.nodes + transaction
    }

    fn counted(&self, level: Isolation) -> impl Iterator<Item = &Dependency> {
        self.all.iter().filter(move |it| it.kind.counts_at(level))
    }

    /// The number of nodes and the edges in which `level` forbids a cycle. The dependencies that it counts come first, in order.
    pub(super) fn edges(&self, level: Isolation) -> (usize, Vec<Edge>) {
        // Snapshot isolation allows a cycle with two `ReadWrite` in a row. So a transaction has two nodes there, its snapshot
        // and its commit. A `ReadWrite` leads from a snapshot to a commit, and the other kinds from a commit to a snapshot.
        let split = if level == Isolation::SnapshotIsolation { self.transactions } else { 0 };
        let commit = |node| if node < split { self.commit(node) } else { node };
        let edges = self.counted(level).map(|Dependency { kind, from, to }| {
            let is_free = from.node >= self.transactions;
            match kind {
                Kind::ReadWrite | Kind::ToWriter => Edge { from: from.node, to: commit(to.node), is_free },
                _ => Edge { from: commit(from.node), to: to.node, is_free },
            }
        });
        let within = (0..split).map(|node| Edge { from: node, to: commit(node), is_free: true });
        (self.nodes + split, edges.chain(within).collect())
    }

    /// A shortest cycle that `level` forbids, without junctions, from its earliest transaction on.
    pub(super) fn shortest_cycle(&self, level: Isolation) -> Option<Vec<Dependency>> {
        let counted: Vec<&Dependency> = self.counted(level).collect();
        let (nodes, edges) = self.edges(level);
        let graph = Graph::new(nodes, edges);

        // Each cycle has a dependency on a transaction that began earlier. The further back, the likelier it is the culprit.
        let distance = |edge: &usize| {
            let dependency = counted.get(*edge).filter(|it| it.kind != Kind::ToLater)?;
            dependency.from.node.checked_sub(dependency.to.node)
        };
        let mut starts: Vec<usize> =
            graph.edges_in_cycles().filter(|edge| distance(edge).is_some()).collect();
        starts.sort_by_key(|edge| Reverse(distance(edge)));

        let edges = graph.shortest_cycle(&starts)?;
        let mut cycle =
            self.without_junctions(edges.iter().filter_map(|edge| counted.get(*edge)).map(|it| **it));
        let earliest = (0..cycle.len()).min_by_key(|index| cycle[*index].from.node)?;
        cycle.rotate_left(earliest);
        Some(cycle)
    }

    /// Joins the dependencies that meet at a junction. The path begins at a transaction.
    pub(super) fn without_junctions(&self, path: impl IntoIterator<Item = Dependency>) -> Vec<Dependency> {
        let mut joined: Vec<Dependency> = Vec::new();
        for next in path {
            match joined.last_mut() {
                Some(last) if next.from.node >= self.transactions => last.to = next.to,
                _ => joined.push(next),
            }
        }
        joined
    }
}

impl Kind {
    fn counts_at(self, level: Isolation) -> bool {
        match self {
            Self::WriteWrite | Self::Assumed | Self::WriteRead => true,
            Self::ReadWrite | Self::Conflict | Self::ToWriter => level != Isolation::ReadCommitted,
            Self::RealTime | Self::ToLater => level == Isolation::StrictSerializable,
        }
    }
}
