//! The search for an order of the appends that no read shows. Only snapshot isolation needs it.
//!
//! Two transactions that append to one list must not overlap: one commits before the other takes its snapshot. The search
//! keeps a *schedule*, an order of all snapshots and commits that respects the dependencies.
//!
//! 1. The first schedule commits in the order of the answers, and takes each snapshot as late as possible.
//! 2. A cursor moves through the schedule until two writers of a list overlap. If it reaches the end, the history is correct.
//! 3. The search chooses an order of the two, adds it as a dependency, and repairs that part of the schedule.
//! 4. If the order closes a cycle, the opposite order is forced. If both do, the search reverses the latest choice that the
//!    cycles rest on. If they rest on no choice, they prove a violation.
//!
//! Withdrawing a choice leaves the schedule as it is, so the overlaps that have no part in a cycle stay resolved.
//!
//! A violation that this search proves is a *write conflict*. The stronger levels do not search, and report the same history as
//! a write skew.

use std::cmp::Reverse;
use std::collections::hash_map::Entry;
use std::collections::{BTreeSet, BinaryHeap};

use rustc_hash::FxHashMap;

use super::Isolation::SnapshotIsolation;
use super::dependencies::{Dependencies, Dependency, Kind, Party};
use super::graph::{Edge, Graph};
use super::lists::Lists;
use crate::search::STEPS_PER_OPERATION;

/// The cycles of a refutation that are kept for the report. Most refutations have two.
const CYCLES_MAX: usize = 8;
/// What remembering a choice costs, so that the bound on steps also bounds the memory.
const STEPS_PER_CHOICE: usize = 32;

pub(super) enum Found {
    Order,
    NoOrder(Refutation),
    /// The steps ran out while the search tried to place this append.
    Bound(usize),
}

/// Cycles of which each order of the unread appends has at least one.
pub(super) struct Refutation {
    pub(super) cycles: Vec<Vec<Dependency>>,
    /// Includes the cycles that were not kept.
    pub(super) count: usize,
    /// The indices of the choices that it takes for granted.
    rests_on: BTreeSet<usize>,
}

/// The dependencies must have no cycle that snapshot isolation forbids.
pub(super) fn search<K, V>(lists: &Lists<'_, K, V>, dependencies: &Dependencies, steps_max: u64) -> Found {
    if dependencies.unordered.is_empty() {
        return Found::Order;
    }
    let steps_max = steps_max.saturating_add(STEPS_PER_OPERATION * lists.transactions.len() as u64);
    Search::new(lists, dependencies).run(steps_max)
}

struct Search<'a, K, V> {
    lists: &'a Lists<'a, K, V>,
    dependencies: &'a Dependencies,
    /// For each node, the nodes that directly precede it. Those from choices come last.
    before: Vec<Vec<(usize, Cause)>>,
    /// For a snapshot or a commit, the unordered appends of its transaction.
    appends: Vec<Vec<Party>>,
    schedule: Vec<usize>,
    /// The index of each node in the schedule.
    places: Vec<usize>,
    /// No writers of one list overlap before this place.
    cursor: usize,
    /// For each list, the writer that is between its snapshot and its commit at the cursor.
    writers: Vec<Option<Party>>,
    choices: Vec<Choice>,
    steps: usize,
}

/// Why one node precedes another.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Cause {
    /// The index among [`Dependencies::edges`].
    Edge(usize),
    Choice(usize),
}

struct Choice {
    order: Dependency,
    /// Why the opposite order is impossible, if it was tried.
    forced_by: Option<Refutation>,
}

/// The nodes that lead to some node, each with the next node on the way.
type Paths = FxHashMap<usize, (usize, Cause)>;

impl<'a, K, V> Search<'a, K, V> {
    fn new(lists: &'a Lists<'a, K, V>, dependencies: &'a Dependencies) -> Self {
        let (nodes, mut edges) = dependencies.edges(SnapshotIsolation);
        let known = edges.len();
        let mut appends = vec![Vec::new(); nodes];
        for &writer in &dependencies.unordered {
            let commit = dependencies.commit(writer.node);
            appends[writer.node].push(writer);
            appends[commit].push(writer);
            edges.push(Edge { from: commit, to: writer.node, is_free: true });
        }

        // Those edges put each writer's snapshot and commit into one component. Components can run one after the other, so
        // the edges between them do not matter, and a serializable history needs no choice at all.
        let graph = Graph::new(nodes, edges);
        let mut before = vec![Vec::new(); nodes];
        for index in graph.edges_in_cycles().take_while(|index| *index < known) {
            let Edge { from, to, .. } = graph.edges[index];
            before[to].push((from, Cause::Edge(index)));
        }

        let mut transactions: Vec<usize> = (0..lists.transactions.len()).collect();
        transactions.sort_by_cached_key(|it| {
            (graph.components[dependencies.commit(*it)], lists.transactions[*it].answered_at())
        });
        let schedule = first_schedule(&before, transactions.iter().map(|it| dependencies.commit(*it)));
        let mut places = vec![0; nodes];
        schedule.iter().enumerate().for_each(|(place, node)| places[*node] = place);

        let writers = vec![None; lists.lists.len()];
        Self {
            lists,
            dependencies,
            before,
            appends,
            schedule,
            places,
            cursor: 0,
            writers,
            choices: Vec::new(),
            steps: 0,
        }
    }

    fn run(mut self, steps_max: u64) -> Found {
        let mut forced = None;
        while let Some(choice) = forced.take().or_else(|| self.next_overlap()) {
            if self.steps as u64 > steps_max {
                return Found::Bound(choice.order.from.step);
            }
            if let Err(refutation) = self.choose(choice) {
                match self.backjump(refutation) {
                    Ok(opposite) => forced = Some(opposite),
                    Err(refutation) => return Found::NoOrder(refutation),
                }
            }
        }

        let is_in_place =
            |node: &usize| self.before[*node].iter().all(|(it, _)| self.places[*it] < self.places[*node]);
        debug_assert!(self.schedule.iter().all(is_in_place), "the schedule respects the dependencies");
        Found::Order
    }

    /// Moves the cursor to the next snapshot that makes two writers overlap, and proposes the order of their answers.
    fn next_overlap(&mut self) -> Option<Choice> {
        loop {
            let node = *self.schedule.get(self.cursor)?;
            for &writer in self.appends[node].iter().filter(|it| it.node == node) {
                if let Some(other) = self.writers[self.lists.appends[writer.step].list] {
                    let mut pair = [other, writer];
                    pair.sort_by_key(|it| self.lists.transactions[it.node].answered_at());
                    let order = Dependency { kind: Kind::Assumed, from: pair[0], to: pair[1] };
                    return Some(Choice { order, forced_by: None });
                }
            }
            self.cross(node);
            self.cursor += 1;
        }
    }

    /// The cursor passes `node`, in either direction, and thereby enters or leaves its transaction.
    fn cross(&mut self, node: usize) {
        self.steps += 1 + self.appends[node].len();
        for &append in &self.appends[node] {
            let writer = &mut self.writers[self.lists.appends[append.step].list];
            *writer = writer.xor(Some(append));
        }
    }

    /// Adds a choice. The schedule follows it, unless it closes a cycle.
    fn choose(&mut self, choice: Choice) -> Result<(), Refutation> {
        let commit = self.dependencies.commit(choice.order.from.node);
        let snapshot = choice.order.to.node;
        let cause = Cause::Choice(self.choices.len());
        self.before[snapshot].push((commit, cause));
        self.choices.push(choice);
        self.steps += STEPS_PER_CHOICE;

        let paths = self.paths_to(commit, snapshot, cause);
        if paths.contains_key(&snapshot) {
            return Err(self.cycle(commit, paths));
        }

        // The commit, and all that must precede it, moves in front of the snapshot.
        let window = self.places[snapshot]..self.places[commit] + 1;
        while self.cursor > window.start {
            self.cursor -= 1;
            self.cross(self.schedule[self.cursor]);
        }
        self.steps += window.len();
        let (moved, others): (Vec<usize>, _) =
            self.schedule[window.clone()].iter().partition(|node| paths.contains_key(node));
        for (place, node) in window.zip(moved.into_iter().chain(others)) {
            self.schedule[place] = node;
            self.places[node] = place;
        }
        Ok(())
    }

    /// What leads to `commit` from the place of `snapshot` on. It stops if `snapshot` does.
    ///
    /// Paths with early choices are preferred, which lets the search jump far back, and then short paths.
    fn paths_to(&mut self, commit: usize, snapshot: usize, cause: Cause) -> Paths {
        let mut paths = Paths::default();
        let mut queue = BinaryHeap::from([Reverse((None, 0, commit, (snapshot, cause)))]);
        while let Some(Reverse((latest_choice, length, node, next))) = queue.pop() {
            let Entry::Vacant(entry) = paths.entry(node) else { continue };
            entry.insert(next);
            if node == snapshot {
                break;
            }

            self.steps += self.before[node].len();
            for &(earlier, cause) in &self.before[node] {
                if self.places[earlier] >= self.places[snapshot] {
                    let choice = if let Cause::Choice(index) = cause { Some(index) } else { None };
                    queue.push(Reverse((latest_choice.max(choice), length + 1, earlier, (node, cause))));
                }
            }
        }
        paths
    }

    /// Follows the paths from `node` back to itself.
    fn cycle(&self, mut node: usize, mut paths: Paths) -> Refutation {
        let mut cycle = Vec::new();
        let mut rests_on = BTreeSet::new();
        while let Some((next, cause)) = paths.remove(&node) {
            match cause {
                Cause::Edge(index) => cycle.extend(self.dependencies.all.get(index)),
                Cause::Choice(index) => {
                    cycle.push(self.choices[index].order);
                    rests_on.insert(index);
                }
            }
            node = next;
        }
        Refutation { cycles: vec![self.dependencies.without_junctions(cycle)], count: 1, rests_on }
    }

    /// Withdraws choices up to the latest that the refutation rests on and that was not forced, and returns its opposite.
    fn backjump(&mut self, mut refutation: Refutation) -> Result<Choice, Refutation> {
        while let Some(Choice { order, forced_by }) = self.choices.pop() {
            self.before[order.to.node].pop();
            if !refutation.rests_on.remove(&self.choices.len()) {
                continue;
            }
            let Some(mut both) = forced_by else {
                let order = Dependency { from: order.to, to: order.from, ..order };
                return Ok(Choice { order, forced_by: Some(refutation) });
            };

            self.steps += refutation.rests_on.len();
            both.rests_on.extend(refutation.rests_on);
            both.count += refutation.count;
            both.cycles.extend(refutation.cycles);
            both.cycles.truncate(CYCLES_MAX);
            refutation = both;
        }
        Err(refutation)
    }
}

/// The commits in their order, each directly behind the nodes that it still waits for.
fn first_schedule(before: &[Vec<(usize, Cause)>], commits: impl Iterator<Item = usize>) -> Vec<usize> {
    let mut schedule = Vec::new();
    let mut is_visited = vec![false; before.len()];
    let mut visit =
        |node: usize| (!std::mem::replace(&mut is_visited[node], true)).then(|| (node, before[node].iter()));
    let mut path = Vec::new();
    for commit in commits {
        path.extend(visit(commit));
        while let Some((node, left)) = path.last_mut() {
            if let Some((earlier, _)) = left.next() {
                path.extend(visit(*earlier));
            } else {
                schedule.push(*node);
                path.pop();
            }
        }
    }
    schedule
}
