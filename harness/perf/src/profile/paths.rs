//! The call paths that have grown most.
//!
//! A growth belongs to the outermost function of the project that has a real part in it, with all that this calls. So a handler
//! that formats in a loop is named, and not the `Debug` that it calls; and a middleware that only passes a request on is not.
//! The path begins at the project's first function on the stack, and goes on for as long as one callee has most of the growth.

use std::collections::BTreeMap;

use super::tree::{FunctionId, NodeId, Profile, Quantity};
use crate::tiers::counts::Growth;

/// What stands between two functions of a path.
const CALLS: &str = " › ";
/// What a path begins with that has no function of the project.
const IN_LIBRARIES: &str = "(in libraries)";
/// A report shows so many paths.
const PATHS_MAX: usize = 5;
/// A path has at least this share of the growth of all functions that have grown.
const SHARE_MIN: f64 = 0.02;
/// A function has a real part in its growth if this share of that is in itself and in libraries that it calls.
const PART_MIN: f64 = 0.15;
/// A long path keeps so many functions up to the one that has grown, and so many after it.
const FUNCTIONS_MAX: usize = 3;

/// The parts of the name of a [`Growth`].
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct CallPath<'a> {
    pub(crate) callers: Option<&'a str>,
    /// The function that has grown, with its file. For a name that is no path, this is all of it.
    pub(crate) function: &'a str,
    pub(crate) callees: Option<&'a str>,
}

impl<'a> CallPath<'a> {
    pub(crate) fn of(name: &'a str) -> Self {
        // Only the function that has grown ends with a parenthesis.
        let end = name.find(&format!("){CALLS}")).map_or(name.len(), |at| at + 1);
        let (up_to_it, rest) = name.split_at(end);
        let (callers, function) = up_to_it.rsplit_once(CALLS).unzip();
        Self { callers, function: function.unwrap_or(up_to_it), callees: rest.strip_prefix(CALLS) }
    }
}

/// The costs that belong to one function of the project, or to none.
#[derive(Default)]
struct Blame {
    base: f64,
    head: f64,
    /// Its node that has grown most, with that growth.
    most: Option<(f64, NodeId)>,
}

impl Profile {
    /// The paths that have grown most, the project's own first.
    pub(crate) fn growth(&self, quantity: Quantity) -> Vec<Growth> {
        let is_blamed = self.blamed(quantity);
        let held = self.held(quantity, |node| is_blamed[node]);

        let mut blames = BTreeMap::<FunctionId, Blame>::new();
        for id in (0..self.nodes.len()).filter(|id| *id == Self::ROOT || is_blamed[*id]) {
            let [base, head] = held[id];
            let blame = blames.entry(self.nodes[id].function).or_default();
            blame.base += base;
            blame.head += head;
            blame.most = blame.most.filter(|(most, _)| *most >= head - base).or(Some((head - base, id)));
        }

        let grown = |blame: &Blame| grown([blame.base, blame.head]);
        let all: f64 = blames.values().map(|blame| grown(blame).max(0.0)).sum();
        let mut blames: Vec<_> = blames.into_values().filter(|it| grown(it) > all * SHARE_MIN).collect();
        // What grows in a library has its cause in the project, such as a further call or a larger state.
        let is_of_library = |blame: &Blame| blame.most.is_some_and(|(_, node)| node == Self::ROOT);
        blames.sort_by(|a, b| is_of_library(a).cmp(&is_of_library(b)).then(grown(b).total_cmp(&grown(a))));
        let of_library = blames.pop_if(|blame| is_of_library(blame));

        let shown = blames.into_iter().take(PATHS_MAX - 1).chain(of_library);
        let growth = |Blame { base, head, most }| {
            Some(Growth { name: self.describe(most?.1, &held, &is_blamed), base, head })
        };
        shown.filter_map(growth).collect()
    }

    /// For each node, whether it is a function of the project that answers for its costs itself.
    fn blamed(&self, quantity: Quantity) -> Vec<bool> {
        let totals = self.totals(quantity);
        let held = self.held(quantity, |node| self.is_own(node));
        let has_part = |node| self.is_own(node) && grown(held[node]) > grown(totals[node]).abs() * PART_MIN;

        let mut is_below_part = vec![false; self.nodes.len()];
        for (id, node) in self.nodes.iter().enumerate().skip(1) {
            // A handler behind a middleware answers for itself, however much that has grown.
            let is_awaited = self.name(id).ends_with("Future>::poll");
            is_below_part[id] = !is_awaited && (is_below_part[node.parent] || has_part(node.parent));
        }
        (0..self.nodes.len()).map(|node| self.is_own(node) && !is_below_part[node]).collect()
    }

    fn describe(&self, node: NodeId, held: &[[f64; 2]], is_blamed: &[bool]) -> String {
        let own = self.path(node).into_iter().filter(|node| self.is_own(*node));
        let mut names: Vec<String> = own.map(|node| self.short_name(node)).collect();
        names.dedup();
        shorten(&mut names, 1);
        match (names.last_mut(), self.functions[self.nodes[node].function].own_file()) {
            (Some(name), Some(file)) => *name = format!("{name} ({file})"),
            _ => names.push(IN_LIBRARIES.to_owned()),
        }

        // The growth in libraries is spread over much of them, so its path follows a smaller part.
        let least = grown(held[node]) * if node == Self::ROOT { 0.1 } else { 0.5 };
        let next = |parent: &NodeId| {
            let callees = self.children(*parent).filter(|it| !is_blamed[*it] && grown(held[*it]) > least);
            callees.max_by(|a, b| grown(held[*a]).total_cmp(&grown(held[*b])))
        };
        let callees = std::iter::successors(next(&node), next).map(|node| self.short_name(node));
        // How the allocator gets to `malloc` says nothing.
        let mut callees: Vec<_> = callees.take_while(|name| !name.starts_with("__rustc::")).collect();
        // Without a function of the project, the first one starts a thread.
        shorten(&mut callees, usize::from(node != Self::ROOT));
        names.extend(callees);
        names.join(CALLS)
    }
}

/// Leaves out the middle of a long path, behind the `first` functions.
fn shorten(names: &mut Vec<String>, first: usize) {
    if names.len() > FUNCTIONS_MAX + 1 {
        names.splice(first..names.len() - (FUNCTIONS_MAX - first), ["…".to_owned()]);
    }
}

fn grown([base, head]: [f64; 2]) -> f64 {
    head - base
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::super::callgrind::CallGraph;
    use super::super::symbols::Symbols;
    use super::super::tree::Build;
    use super::*;

    /// `dispatch` of a library has two handlers inlined, at 0x10 and 0x20. Both allocate.
    const SYMBOLS: &str = "0x1\nshop::main\n/shop/src/main.rs:3\n\
        0x10\nshop::add::{{closure}}\n/shop/src/cart.rs:7\nlib::dispatch\n/lib/src/lib.rs:9\n\
        0x20\n<shop::wallet::Wallet as lib::Handle<shop::Pay>>::handle\n/shop/src/wallet.rs:7 (discriminator 2)\nlib::dispatch\n/lib/src/lib.rs:9\n\
        0x30\nlib::dispatch\n/lib/src/lib.rs:11\n";

    fn run(allocations_of_pay: u64, in_library: u64) -> CallGraph {
        let of_pay = 50 * allocations_of_pay;
        let text = format!(
            "ob=(1) /tmp/suite\nfn=(1) main\n0x1 5\ncfn=(2) dispatch'main\ncalls=1 0x10\n0x1 {}\n\
             fn=(2)\n0x10 100\n0x20 100\n0x30 {in_library}\n\
             cob=(2) /lib/libc.so.6\ncfn=(3) malloc'dispatch'main\ncalls=2 0x10\n0x10 100\n\
             cob=(2)\ncfn=(3)\ncalls={allocations_of_pay} 0x10\n0x20 {of_pay}\n\
             ob=(2)\nfn=(3)\n0x10 {}\n",
            300 + in_library + of_pay,
            100 + of_pay
        );
        CallGraph::read(text.as_bytes(), "suite").expect("it is in memory")
    }

    fn growth(quantity: Quantity) -> Vec<(String, f64)> {
        let symbols = Symbols::parse(SYMBOLS, Some(Path::new("/shop")));
        let mut profile = Profile::default();
        profile.add(Build::Base, &run(1, 10), &symbols, 1.0);
        profile.add(Build::Head, &run(9, 1_000), &symbols, 1.0);
        profile.growth(quantity).into_iter().map(|it| (it.name, (it.head - it.base).round())).collect()
    }

    #[test]
    fn a_path_is_split_at_the_function_with_the_file() {
        let parts = |name| {
            let CallPath { callers, function, callees } = CallPath::of(name);
            (callers, function, callees)
        };
        assert_eq!(parts("a › b › c (c.rs) › d › e"), (Some("a › b"), "c (c.rs)", Some("d › e")));
        assert_eq!(parts("a › c (c.rs)"), (Some("a"), "c (c.rs)", None));
        assert_eq!(parts("sendmsg"), (None, "sendmsg", None));
    }

    #[test]
    fn the_inlined_function_of_the_project_comes_first_with_what_it_calls() {
        let of_pay = ("<Wallet as Handle<Pay>>::handle (src/wallet.rs) › malloc".to_owned(), 400.0);
        let of_library = ("(in libraries) › shop::main › lib::dispatch".to_owned(), 990.0);
        assert_eq!(growth(Quantity::Instructions), [of_pay, of_library]);
        assert_eq!(
            growth(Quantity::Allocations),
            [("<Wallet as Handle<Pay>>::handle (src/wallet.rs)".to_owned(), 8.0)]
        );
    }
}
