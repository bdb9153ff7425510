//! Texts with placeholders such as `{{ip}}`. Double braces around anything but a name stay text.

use std::collections::BTreeMap;
use std::sync::Arc;

use regatta_types::Words;
use serde_json::Value as Json;

use super::fields::Given;
use crate::diagnostic::{Problem, suggestion};
use crate::model::{NodeFact, NodeList, Piece, RequestCount, Template};
use crate::tree::Value;

/// The placeholders that are about no node.
const OF_THE_RUN: [(&str, Piece); 2] = [("project", Piece::Project), ("seed", Piece::Seed)];
const HISTORY: &str = "history";
const LOADS: &str = "loads.";

/// The placeholders that one table adds.
#[derive(Default)]
pub(super) struct Scope<'a> {
    pub(super) args: Option<&'a Json>,
    pub(super) lists: BTreeMap<String, Arc<NodeList>>,
    /// Whether the table is an expectation, which runs when the history is complete.
    pub(super) has_history: bool,
}

impl Scope<'_> {
    /// A number or a boolean counts as its text, because a matrix may have put it there.
    pub(super) fn template(&self, given: Given<'_>) -> Option<Template> {
        if let plain @ (Value::Integer(_) | Value::Float(_) | Value::Boolean(_)) = &given.node.value {
            return Some(Template(vec![Piece::Text(plain.plain())]));
        }
        let text = given.text()?;

        let mut pieces = Vec::new();
        let mut done = 0;
        for (start, name) in placeholders(&text.text) {
            pieces.push(Piece::Text(text.text[done..start].to_owned()));
            done = start + name.len() + "{{}}".len();
            let Some(piece) = self.piece(name, given) else {
                let problem = Problem::new(text.place(start..done), format!("unknown placeholder `{name}`"));
                given.context.problems.report(problem.help(self.help(name, given)));
                return None;
            };
            pieces.push(piece);
        }
        pieces.push(Piece::Text(text.text[done..].to_owned()));
        Some(Template(pieces))
    }

    fn piece(&self, name: &str, given: Given<'_>) -> Option<Piece> {
        let Some((owner, part)) = name.rsplit_once('.') else {
            let list = || self.lists.get(name).cloned().map(Piece::List);
            let history = (self.has_history && name == HISTORY).then_some(Piece::History);
            return built_in(name).or_else(list).or(history);
        };
        if let Some((load, request)) = owner.strip_prefix(LOADS).and_then(|rest| rest.rsplit_once('.')) {
            let count = RequestCount::from_name(part).filter(|_| self.has_history)?;
            return Some(Piece::Requests { load: load.to_owned(), name: request.to_owned(), count });
        }
        match owner {
            "env" => Some(Piece::Variable(part.to_owned())),
            "args" => match self.args?.get(part)? {
                Json::String(text) => Some(Piece::Text(text.clone())),
                other => Some(Piece::Text(other.to_string())),
            },
            node => match given.context.names.nodes.get(node)?.as_slice() {
                [node] => Some(Piece::Node(Some(node.clone()), NodeFact::from_name(part)?)),
                _ => None,
            },
        }
    }

    fn help(&self, name: &str, given: Given<'_>) -> String {
        if name == HISTORY {
            return "only the `run` of an [[expect]] can read the history".to_owned();
        }
        if name.starts_with(LOADS) {
            return "the `run` of an [[expect]] can read `loads.ID.REQUEST.accepted` and `loads.ID.REQUEST.sent`".to_owned();
        }
        let facts = NodeFact::ALL.iter().map(|fact| fact.name());
        let Some((owner, part)) = name.rsplit_once('.') else {
            let others =
                OF_THE_RUN.iter().map(|(name, _)| *name).chain(self.lists.keys().map(String::as_str));
            return suggestion(name, others.chain(facts.map(|fact| -> &str { fact })), "placeholders");
        };
        let nodes = &given.context.names.nodes;
        match nodes.get(owner).map(Vec::len) {
            _ if owner == "args" => format!("give the process `args = {{ {part} = … }}`"),
            Some(1) => suggestion(part, facts, "placeholders of a node"),
            Some(_) => format!("`{owner}` is a group; name one of its nodes, or use `lists`"),
            None => suggestion(owner, nodes.keys().map(String::as_str).chain(["args", "env"]), "names"),
        }
    }
}

/// The placeholder with this name that every text can have.
pub(super) fn built_in(name: &str) -> Option<Piece> {
    let of_the_run = || OF_THE_RUN.into_iter().find(|(known, _)| *known == name).map(|(_, piece)| piece);
    // With these, a text can have a `${` that the matrix leaves alone, or a `{{` that begins no placeholder.
    let signs = [("dollar", "$"), ("brace", "{")];
    let sign =
        || signs.iter().find(|(known, _)| *known == name).map(|(_, sign)| Piece::Text((*sign).to_owned()));
    NodeFact::from_name(name).map(|fact| Piece::Node(None, fact)).or_else(of_the_run).or_else(sign)
}

/// Where each placeholder begins, and its name.
pub(super) fn placeholders(text: &str) -> impl Iterator<Item = (usize, &str)> {
    text.match_indices('{').filter_map(|(start, _)| {
        let rest = text[start..].strip_prefix("{{")?;
        // The columns of a table have names in any script.
        let is_column = rest.starts_with("row.") || rest.starts_with("user.");
        let is_in_name = |char: char| {
            char.is_ascii_alphanumeric()
                || "_-.".contains(char)
                || is_column && !char.is_ascii() && !char.is_whitespace()
        };
        let end = rest.find(|char| !is_in_name(char))?;
        let is_name = rest.starts_with(|char: char| char.is_ascii_alphanumeric());
        (is_name && rest[end..].starts_with("}}")).then(|| (start, &rest[..end]))
    })
}
