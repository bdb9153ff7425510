//! Keys that refer to names which the file declares.

use std::collections::BTreeSet;

use super::choice::Choice;
use super::declared::{Names, around};
use super::fields::{Fields, Found, Given, Placeholder};
use super::schema;
use crate::diagnostic::{Problem, suggestion};
use crate::model::{Actor, Address, Target};

impl Placeholder for Target {
    fn placeholder() -> Self {
        Self::All
    }
}

impl Placeholder for Actor {
    fn placeholder() -> Self {
        Self::Node(String::new())
    }
}

impl Placeholder for Address {
    fn placeholder() -> Self {
        Self::Label(String::new())
    }
}

/// A receiver that is written as a table.
const RECEIVERS: &[Choice<Address>] = &[
    Choice::keys("global", "The holder of a global name.", |f, key| {
        Address::Global(f.text(key, "svc/echo").required())
    }),
    Choice::keys("process", "The process with this label.", |f, key| {
        Address::Label(f.process(key).required())
    }),
    Choice::keys("name", "The holder of a local name on `node`.", |f, key| Address::Local {
        name: f.text(key, "echo").required(),
        node: f.node("node").required(),
    }),
];

/// Reads a receiver that is written as a table.
pub(super) fn receiver(f: &Fields<'_>) -> Address {
    f.one_of("receiver", RECEIVERS).1
}

/// A target that is written as a table.
const CHOICES_IN_GROUP: &[Choice<Target>] = &[
    Choice::keys("one_of", "One of these nodes.", |f, key| Target::OneOf(group(f, key))),
    Choice::keys("minority_of", "The largest minority of these nodes.", |f, key| {
        let nodes = group(f, key);
        if f.is_right() && nodes.len() < 3 {
            f.report(key, "fewer than three nodes have no minority", "use `one_of`, or more nodes");
        }
        Target::MinorityOf(nodes)
    }),
    Choice::keys("majority_of", "The smallest majority of these nodes.", |f, key| {
        Target::MajorityOf(group(f, key))
    }),
    Choice::keys(
        "in_state",
        "One of the nodes whose service reports this state, or whose program passes that probe.",
        |f, key| Target::InState(f.text(key, "leader").required()),
    ),
];

/// Reads a target that is written as a table.
pub(super) fn choice_in_group(f: &Fields<'_>) -> Target {
    f.one_of("choice of nodes", CHOICES_IN_GROUP).1
}

fn group(f: &Fields<'_>, key: &'static str) -> Vec<String> {
    f.nodes_or(key, "nodes", &[], |nodes| nodes).not_empty().required()
}

impl Fields<'_> {
    /// One node.
    pub(super) fn node(&self, key: &'static str) -> Found<'_, String> {
        self.value(key, "n1", &schema::text, Given::node).about("The name of one node.")
    }

    /// Nodes, by their names and those of groups.
    pub(super) fn nodes(&self, key: &'static str) -> Found<'_, Vec<String>> {
        self.nodes_or(key, "nodes", &[], |nodes| nodes).warn_if_empty().about("The nodes.")
    }

    /// Nodes, or a word or table that chooses them.
    pub(super) fn target(&self, key: &'static str) -> Found<'_, Target> {
        let is_table = self.table.get(key).is_some_and(|entry| entry.node.as_table().is_some());
        if is_table || self.describing {
            return self
                .value(key, "n1", &|| schema::reference("target"), |given| given.table(choice_in_group))
                .about("The nodes.");
        }
        self.nodes_or(key, "target", &Target::WORDS, Target::Nodes).warn_if_empty()
    }

    /// Nodes, or one of `words`.
    pub(super) fn nodes_or<T: Clone>(
        &self,
        key: &'static str,
        schema: &'static str,
        words: &[(&str, T)],
        nodes: impl FnOnce(Vec<String>) -> T,
    ) -> Found<'_, T> {
        let schema = &|| schema::reference(schema);
        let word = self.table.only_text(key).and_then(|text| words.iter().find(|(word, _)| *word == text));
        match word {
            Some((_, value)) => self.value(key, "n1", schema, |_| Some(value.clone())),
            None => self.list(key, "n1", schema, Given::nodes).map(|all| nodes(all.concat())),
        }
    }

    /// Names of nodes and groups as they stand in the file.
    pub(super) fn groups(&self, key: &'static str) -> Found<'_, Vec<String>> {
        self.list(key, "n1", &|| schema::reference("nodes"), |given| {
            given.nodes()?;
            given.node.as_text().map(str::to_owned)
        })
    }

    /// A process of the file, by its label.
    pub(super) fn process(&self, key: &'static str) -> Found<'_, String> {
        self.value(key, "receiver", &schema::text, |given| {
            given.declared("process", &given.context.names.labels, Some("no process has this label"))
        })
        .about("The label of a process.")
    }

    /// The id of a step, an expectation or a load.
    pub(super) fn point(&self, key: &'static str) -> Found<'_, String> {
        let label = Some("no step, expectation or load has this id");
        self.value(key, "heal", &|| schema::reference("point"), |given| {
            given.declared("point", &given.context.names.points, label)
        })
    }

    /// Ids among `known`, or the word `all` if that is given; `what` they are ids of.
    pub(super) fn ids(
        &self,
        key: &'static str,
        what: &str,
        known: &BTreeSet<String>,
        all: Option<&str>,
    ) -> Found<'_, Vec<String>> {
        let id = |given: Given<'_>| {
            let id = &given.text()?.text;
            if known.contains(id) || all == Some(id) {
                return Some(id.clone());
            }
            given.unknown(what, id, around(known, id).into_iter().chain(all), None)
        };
        self.list(key, "cut", &|| schema::one_or_many(schema::text()), id).warn_if_empty()
    }

    /// An entry of `[trust]`.
    pub(super) fn trust(&self, key: &'static str) -> Found<'_, String> {
        self.value(key, "member", &schema::text, |given| {
            given.declared("trust", &given.context.names.trusts, Some("not in [trust]"))
        })
    }

    /// Who acts: a node, or a process by its label.
    pub(super) fn actor(&self, key: &'static str) -> Found<'_, Actor> {
        self.value(key, "n1", &schema::text, |given| {
            let Names { nodes, labels, .. } = &given.context.names;
            let name = &given.text()?.text;
            if nodes.contains_key(name) {
                return given.node().map(Actor::Node);
            }
            if labels.contains(name) {
                return Some(Actor::Process(name.clone()));
            }
            given.unknown(
                "node or process",
                name,
                nodes.keys().map(String::as_str).chain(around(labels, name)),
                None,
            )
        })
        .about("The node that acts, or the label of the process that acts.")
    }

    /// A process that something is sent to.
    pub(super) fn receiver(&self, key: &'static str) -> Found<'_, Address> {
        self.value(key, "svc/echo", &|| schema::reference("receiver"), Given::receiver)
            .about("The process that it is meant for.")
    }

    /// Processes that something is sent to.
    pub(super) fn receivers(&self, key: &'static str) -> Found<'_, Vec<Address>> {
        let schema = &|| schema::one_or_many(schema::reference("receiver"));
        self.list(key, "svc/echo", schema, Given::receiver)
    }
}

impl<'a> Given<'a> {
    /// The only node that the name stands for.
    fn node(self) -> Option<String> {
        let nodes = self.nodes()?;
        if let [one] = nodes {
            return Some(one.clone());
        }
        let name = self.node.as_text().unwrap_or_default();
        self.report(format!("`{name}` stands for {} nodes, and one is needed here", nodes.len()), None);
        None
    }

    /// The nodes that the name stands for.
    pub(super) fn nodes(self) -> Option<&'a [String]> {
        let nodes = &self.context.names.nodes;
        let name = &self.text()?.text;
        let known = nodes.keys().map(String::as_str);
        nodes
            .get(name)
            .map(Vec::as_slice)
            .or_else(|| self.unknown("node", name, known, Some("no [[node]] has this name")))
    }

    /// A text is a global name, a label, or `name@node`, in this order.
    fn receiver(self) -> Option<Address> {
        if self.node.as_table().is_some() {
            return self.table(receiver);
        }
        let Names { globals, labels, nodes, .. } = &self.context.names;
        let name = &self.text()?.text;
        if globals.contains(name) {
            return Some(Address::Global(name.clone()));
        }
        if labels.contains(name) {
            return Some(Address::Label(name.clone()));
        }
        if let Some((name, on)) = name.rsplit_once('@')
            && let Some([on]) = nodes.get(on).map(Vec::as_slice)
        {
            return Some(Address::Local { name: name.to_owned(), node: on.clone() });
        }
        let known = suggestion(
            name,
            around(globals, name).into_iter().chain(around(labels, name)),
            "names and labels",
        );
        let key = self.key;
        let help =
            format!("{known}\nto send to a name that no process takes: `{key} = {{ global = {name:?} }}`");
        self.report(format!("unknown process `{name}`"), &*help);
        None
    }

    /// The name, which must be in the short list `known`; `what` says of what.
    pub(super) fn known<'k>(
        self,
        what: &str,
        known: impl Iterator<Item = &'k str> + Clone,
    ) -> Option<String> {
        let name = &self.text()?.text;
        if known.clone().any(|known| known == name) {
            Some(name.clone())
        } else {
            self.unknown(what, name, known, None)
        }
    }

    /// The name, which the file must have declared. `label` stands under the caret if it has not.
    fn declared(self, what: &str, known: &BTreeSet<String>, label: Option<&str>) -> Option<String> {
        let name = &self.text()?.text;
        known.get(name).cloned().or_else(|| self.unknown(what, name, around(known, name), label))
    }

    /// Reports that there is no `what` with this name, and suggests one of `known`.
    pub(super) fn unknown<'k, T>(
        self,
        what: &str,
        name: &str,
        known: impl IntoIterator<Item = &'k str>,
        label: Option<&str>,
    ) -> Option<T> {
        let plural = if what.ends_with('s') { "es" } else { "s" };
        let help = suggestion(name, known, &format!("{what}{plural}"));
        let problem = Problem::new(self.node.span.clone(), format!("unknown {what} `{name}`")).help(help);
        self.context.problems.report(Problem { label: label.map(str::to_owned), ..problem });
        None
    }
}
