//! The costs of two builds, by call path.

use std::collections::{BTreeMap, HashMap};
use std::fmt::Write as _;

use super::callgrind::{CallGraph, Context};
use super::symbols::Symbols;

/// Where the instructions and the allocations of a message go in the base and in the head.
#[derive(Debug, Clone)]
pub struct Profile {
    /// The first is the root. A node comes after its parent.
    pub(super) nodes: Vec<Node>,
    pub(super) functions: Vec<Function>,
    function_ids: HashMap<String, FunctionId>,
}

/// An index of [`Profile::nodes`].
pub(crate) type NodeId = usize;
/// An index of [`Profile::functions`].
pub(super) type FunctionId = usize;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Build {
    Base,
    Head,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Quantity {
    Instructions,
    Allocations,
}

/// A function on one call path.
#[derive(Debug, Clone, Default)]
pub(super) struct Node {
    pub(super) function: FunctionId,
    pub(super) parent: NodeId,
    pub(super) children: BTreeMap<FunctionId, NodeId>,
    /// Without its children, by quantity and build.
    pub(super) own_costs: [[f64; 2]; 2],
}

#[derive(Debug, Clone)]
pub(super) struct Function {
    pub(super) name: String,
    /// A file of the project in which it was seen.
    file: Option<String>,
    /// At how many more addresses it was seen in the project than elsewhere. At a few, the debug information gives a function the
    /// file of another that is inlined there.
    votes: i64,
}

impl Function {
    fn named(name: &str) -> Self {
        Self { name: name.to_owned(), file: None, votes: 0 }
    }

    /// Its file, if it is a function of the project.
    pub(super) fn own_file(&self) -> Option<&str> {
        self.file.as_deref().filter(|_| self.votes > 0)
    }
}

impl Default for Profile {
    fn default() -> Self {
        let all = Function::named("all");
        Self { nodes: vec![Node::default()], functions: vec![all], function_ids: HashMap::new() }
    }
}

impl Profile {
    pub(crate) const ROOT: NodeId = 0;

    /// The instructions of each call path as folded stacks with two counts, which inferno and `flamegraph.pl` draw.
    #[must_use]
    pub fn folded(&self) -> String {
        let mut text = String::new();
        for (id, node) in self.nodes.iter().enumerate() {
            let [base, head] = node.own_costs[Quantity::Instructions as usize].map(|it| it.round().max(0.0));
            if base + head > 0.0 {
                let names: Vec<_> = self.path(id).iter().map(|id| self.name(*id).replace(';', ",")).collect();
                // Writing to a string does not fail.
                let _ = writeln!(text, "{} {base} {head}", names.join(";"));
            }
        }
        text
    }

    pub(crate) fn name(&self, node: NodeId) -> &str {
        &self.functions[self.nodes[node].function].name
    }

    /// Its name without most modules: `<Cart as Handle<Add>>::handle`, or `web::checkout`.
    pub(crate) fn short_name(&self, node: NodeId) -> String {
        let is_in_path = |it: char| it.is_alphanumeric() || it == '_' || it == ':';
        let shorten = |part: &str| {
            let kept = if part.ends_with(is_in_path) { 2 } else { 1 };
            // A part that begins with `::` follows a type, and has no module.
            let start = part.rmatch_indices("::").nth(kept - 1).filter(|_| !part.starts_with("::"));
            part[start.map_or(0, |(at, _)| at + 2)..].to_owned()
        };
        self.name(node).split_inclusive(|it| !is_in_path(it)).map(shorten).collect()
    }

    pub(crate) fn is_own(&self, node: NodeId) -> bool {
        self.functions[self.nodes[node].function].own_file().is_some()
    }

    pub(crate) fn children(&self, node: NodeId) -> impl Iterator<Item = NodeId> {
        self.nodes[node].children.values().copied()
    }

    /// For each node, the cost in the base and in the head, with that of its children.
    pub(crate) fn totals(&self, quantity: Quantity) -> Vec<[f64; 2]> {
        self.held(quantity, |_| false)
    }

    /// For each node, its cost with that of its callees, but for those that stand `apart`.
    pub(super) fn held(&self, quantity: Quantity, apart: impl Fn(NodeId) -> bool) -> Vec<[f64; 2]> {
        let mut held: Vec<_> = self.nodes.iter().map(|node| node.own_costs[quantity as usize]).collect();
        for id in (1..self.nodes.len()).rev().filter(|id| !apart(*id)) {
            let parent = self.nodes[id].parent;
            held[parent] = [0, 1].map(|build| held[parent][build] + held[id][build]);
        }
        held
    }

    /// The nodes from below the root to this one.
    pub(super) fn path(&self, node: NodeId) -> Vec<NodeId> {
        let up = std::iter::successors(Some(node), |node| Some(self.nodes[*node].parent));
        let mut path: Vec<_> = up.take_while(|node| *node != Self::ROOT).collect();
        path.reverse();
        path
    }

    /// Adds the costs of one run, each times `factor`.
    pub(super) fn add(&mut self, build: Build, graph: &CallGraph, symbols: &Symbols, factor: f64) {
        let mut at = HashMap::new();
        for (address, frames) in &symbols.0 {
            let ids = frames.iter().map(|frame| self.function(&frame.name, frame.own_file.as_deref()));
            at.insert(*address, ids.collect());
        }

        let mut walk = Walk { profile: self, graph, at, build };
        for root in graph.contexts.iter().filter(|context| context.called_for == 0) {
            walk.visit(root, Self::ROOT, factor, 0);
        }
    }

    fn function(&mut self, name: &str, own_file: Option<&str>) -> FunctionId {
        let id = self.function_ids.get(name).copied().unwrap_or_else(|| {
            self.functions.push(Function::named(name));
            self.function_ids.insert(name.to_owned(), self.functions.len() - 1);
            self.functions.len() - 1
        });
        let function = &mut self.functions[id];
        function.votes += if own_file.is_some() { 1 } else { -1 };
        if function.file.is_none() {
            function.file = own_file.map(str::to_owned);
        }
        id
    }

    /// A function and its closures are one node.
    fn child(&mut self, parent: NodeId, function: FunctionId) -> NodeId {
        if self.nodes[parent].function == function {
            return parent;
        }
        let next = self.nodes.len();
        let child = *self.nodes[parent].children.entry(function).or_insert(next);
        if child == next {
            self.nodes.push(Node { function, parent, ..Node::default() });
        }
        child
    }
}

/// Adds the contexts of one run to the tree.
struct Walk<'a> {
    profile: &'a mut Profile,
    graph: &'a CallGraph,
    /// The functions at each address of the program.
    at: HashMap<u64, Vec<FunctionId>>,
    build: Build,
}

impl Walk<'_> {
    /// A context may be called from several inlined functions. Each gets the `share` of it that its calls have taken.
    fn visit(&mut self, context: &Context, parent: NodeId, share: f64, depth: usize) {
        for (address, instructions) in &context.costs {
            let node = self.node(context, *address, parent);
            self.count(node, Quantity::Instructions, share * *instructions as f64);
        }

        // Calls from one inlined function to one callee are walked once.
        let mut calls = BTreeMap::<(NodeId, usize), u64>::new();
        for call in &context.calls {
            let node = self.node(context, call.address, parent);
            *calls.entry((node, call.callee)).or_default() += call.instructions;
            let callee = &self.graph.contexts[call.callee];
            if context.is_in_program && ALLOCATORS.contains(&&*callee.symbol) {
                self.count(node, Quantity::Allocations, share * call.count as f64);
            }
        }
        for ((node, callee), instructions) in calls {
            let callee = &self.graph.contexts[callee];
            let cost = share * instructions as f64;
            if cost.abs() >= INSTRUCTIONS_MIN && depth < DEPTH_MAX {
                self.visit(callee, node, cost / callee.called_for as f64, depth + 1);
            } else {
                self.count(node, Quantity::Instructions, cost);
            }
        }
    }

    fn node(&mut self, context: &Context, address: u64, parent: NodeId) -> NodeId {
        if let Some(functions) = self.at.get(&address).filter(|_| context.is_in_program) {
            return functions.iter().fold(parent, |node, function| self.profile.child(node, *function));
        }
        let function = self.profile.function(&context.symbol, None);
        self.profile.child(parent, function)
    }

    fn count(&mut self, node: NodeId, quantity: Quantity, amount: f64) {
        self.profile.nodes[node].own_costs[quantity as usize][self.build as usize] += amount;
    }
}

/// What the system's allocator calls in the C library.
const ALLOCATORS: [&str; 4] = ["malloc", "calloc", "realloc", "posix_memalign"];
/// Calls that cost a message less count for their caller. That bounds the tree.
const INSTRUCTIONS_MIN: f64 = 1.0;
/// Beyond the callers that callgrind tells apart, a recursion is a cycle.
const DEPTH_MAX: usize = 150;
