//! A directed graph and its shortest cycle. Nothing here recurses: a path can have millions of nodes.

use std::collections::VecDeque;

use rustc_hash::FxHashMap;

/// The shortest cycle can take quadratic time. Once this many edges were followed, the shortest so far is taken.
const STEPS_MAX: usize = 10_000_000;
/// No transaction depends on itself.
const LENGTH_MIN: usize = 2;
/// Stands for a number that a node does not have yet.
const UNSET: usize = usize::MAX;

#[derive(Clone, Copy)]
pub(super) struct Edge {
    pub(super) from: usize,
    pub(super) to: usize,
    /// Whether it adds nothing to the length of a cycle.
    pub(super) is_free: bool,
}

pub(super) struct Graph {
    pub(super) edges: Vec<Edge>,
    /// The indices of the edges, sorted by the node that they leave.
    sorted: Vec<usize>,
    /// Where those of each node begin, and where the last ones end.
    offsets: Vec<usize>,
    /// The strongly connected component of each node.
    pub(super) components: Vec<usize>,
}

impl Graph {
    pub(super) fn new(nodes: usize, edges: Vec<Edge>) -> Self {
        let mut offsets = vec![0; nodes + 1];
        edges.iter().for_each(|edge| offsets[edge.from] += 1);
        (0..nodes).for_each(|node| offsets[node + 1] += offsets[node]);
        let mut sorted = vec![0; edges.len()];
        for (index, edge) in edges.iter().enumerate().rev() {
            offsets[edge.from] -= 1;
            sorted[offsets[edge.from]] = index;
        }

        let graph = Self { edges, sorted, offsets, components: Vec::new() };
        Self { components: graph.find_components(nodes), ..graph }
    }

    pub(super) fn edges_in_cycles(&self) -> impl Iterator<Item = usize> {
        (0..self.edges.len()).filter(|edge| self.is_in_cycle(*edge))
    }

    /// The edges of the shortest cycle that begins where one of the edges `starts` ends.
    pub(super) fn shortest_cycle(&self, starts: &[usize]) -> Option<Vec<usize>> {
        let mut shortest = None;
        let mut length = usize::MAX;
        let mut steps = 0;
        for start in starts {
            if let Some(cycle) = self.cycle_through(self.edges[*start].to, length, &mut steps) {
                length = cycle.iter().filter(|edge| !self.edges[**edge].is_free).count();
                shortest = Some(cycle);
            }
            if length == LENGTH_MIN || shortest.is_some() && steps > STEPS_MAX {
                break;
            }
        }
        shortest
    }

    /// The shortest cycle through `start`, if its length is below `limit`. The search is breadth first.
    fn cycle_through(&self, start: usize, limit: usize, steps: &mut usize) -> Option<Vec<usize>> {
        let mut reached_by = FxHashMap::default();
        let mut queue = VecDeque::new();
        let mut node = start;
        let mut length = 0;
        while !reached_by.contains_key(&start) {
            *steps += self.leaving(node).len();
            for &edge in self.leaving(node).iter().filter(|edge| self.is_in_cycle(**edge)) {
                if self.edges[edge].is_free {
                    queue.push_front((edge, length));
                } else if length + 1 < limit {
                    queue.push_back((edge, length + 1));
                }
            }

            let mut waiting = std::iter::from_fn(|| queue.pop_front());
            let (edge, distance) =
                waiting.find(|(edge, _)| !reached_by.contains_key(&self.edges[*edge].to))?;
            node = self.edges[edge].to;
            length = distance;
            reached_by.insert(node, edge);
        }

        let mut cycle = Vec::new();
        while let Some(edge) = reached_by.remove(&node) {
            cycle.push(edge);
            node = self.edges[edge].from;
        }
        cycle.reverse();
        Some(cycle)
    }

    /// Tarjan's algorithm. A component is known by its first node.
    fn find_components(&self, nodes: usize) -> Vec<usize> {
        let mut components = vec![UNSET; nodes];
        // The nodes that were visited and have no component yet, and the lowest place among them that each node reaches.
        let mut stack = Vec::new();
        let mut lowest = vec![UNSET; nodes];
        // The nodes from the root on, each with the edges that are left.
        let mut path = Vec::new();

        for root in 0..nodes {
            if lowest[root] == UNSET {
                path.push((root, self.leaving(root)));
            }
            while let Some((node, edges)) = path.pop() {
                if lowest[node] == UNSET {
                    lowest[node] = stack.len();
                    stack.push(node);
                }
                match edges.first().map(|edge| self.edges[*edge].to) {
                    // The edge stays, and is looked at again after the visit.
                    Some(next) if lowest[next] == UNSET => {
                        path.extend([(node, edges), (next, self.leaving(next))]);
                    }
                    Some(next) => {
                        if components[next] == UNSET {
                            lowest[node] = lowest[node].min(lowest[next]);
                        }
                        path.push((node, &edges[1..]));
                    }
                    None if stack[lowest[node]] == node => {
                        stack.drain(lowest[node]..).for_each(|member| components[member] = node);
                    }
                    None => {}
                }
            }
        }
        components
    }

    fn is_in_cycle(&self, edge: usize) -> bool {
        self.components[self.edges[edge].from] == self.components[self.edges[edge].to]
    }

    fn leaving(&self, node: usize) -> &[usize] {
        &self.sorted[self.offsets[node]..self.offsets[node + 1]]
    }
}
