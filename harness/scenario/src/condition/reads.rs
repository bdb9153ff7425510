//! What a condition reads of an observation, as far as its text tells.

use super::Condition;
use super::datum::Datum;
use super::expression::{Expression, Kind};

/// The fields of a node that describe its connections within a Regatta cluster.
#[doc(hidden)]
pub const OF_CONNECTIONS: &[&str] = &[
    "members",
    "statuses",
    "view",
    "connections",
    "nodes_down",
    "connections_down",
    "handshakes_refused",
    "requests_denied",
];
/// The fields that describe the mailboxes on a node.
#[doc(hidden)]
pub const OF_MAILBOXES: &[&str] = &["messages_dropped", "mailbox"];

impl Condition {
    /// Each chain of a variable with its fields and indexes: `nodes[0].view` gives `nodes`, `0` and `view`. A part that is
    /// computed is empty, and so is the variable of a macro.
    #[doc(hidden)]
    #[must_use]
    pub fn reads(&self) -> Vec<Vec<String>> {
        let mut chains = Vec::new();
        self.collect(&self.expression, &mut chains);
        chains
    }

    fn collect(&self, expression: &Expression, chains: &mut Vec<Vec<String>>) {
        let chain = self.chain(expression, chains);
        chains.push(chain);
    }

    /// Returns the chain that ends with this expression, and collects the other chains within it.
    fn chain(&self, expression: &Expression, chains: &mut Vec<Vec<String>>) -> Vec<String> {
        let inner: Vec<&Expression> = match &expression.kind {
            Kind::Variable(name) => return vec![name.clone()],
            Kind::Field(operand, field) | Kind::Has(operand, field) => {
                return [self.chain(operand, chains), vec![field.name.to_string()]].concat();
            }
            Kind::Index(operand, index) => {
                self.collect(index, chains);
                let key = match &index.kind {
                    Kind::Literal(Datum::Text(key)) => key.to_string(),
                    Kind::Literal(_) => index.text(&self.source),
                    _ => String::new(),
                };
                return [self.chain(operand, chains), vec![key]].concat();
            }
            Kind::Literal(_) => Vec::new(),
            Kind::List(all) | Kind::All(all) | Kind::Any(all) | Kind::Call(_, all) => all.iter().collect(),
            Kind::Map(entries) => entries.iter().flat_map(|(key, value)| [key, value]).collect(),
            Kind::Not(operand) | Kind::Negate(operand) => vec![operand],
            Kind::Binary(_, left, right) => vec![left, right],
            Kind::Conditional(test, yes, no) => vec![test, yes, no],
            Kind::Macro(each) => {
                self.collect(&each.range, chains);
                let first = chains.len();
                std::iter::once(&each.body).chain(&each.only_if).for_each(|part| self.collect(part, chains));
                // In `body.all(user, user.id > 0)`, `user` is an element, and not the variable with that name.
                let heads = chains[first..].iter_mut().map(|chain| &mut chain[0]);
                heads.filter(|head| **head == each.variable).for_each(String::clear);
                Vec::new()
            }
        };
        inner.into_iter().for_each(|part| self.collect(part, chains));
        vec![String::new()]
    }
}
