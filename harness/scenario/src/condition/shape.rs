//! The fields of an observation, and the check of an expression against them.
//!
//! A test compares the tables below with `docs/SCENARIOS.md`. The check follows each value through fields, indexes and
//! macros, and accepts everything of which it does not know the shape.

use std::collections::BTreeSet;
use std::ops::Range;

use super::expression::{Expression, Function, Kind, Loop, Macro, Operator};
use super::value::Value;
use crate::diagnostic::{Problem, suggestion};
use crate::document::FIGURES;

/// The ids that a scenario declares.
#[derive(Debug, Clone, Default)]
pub struct Ids {
    /// Ids of steps.
    pub steps: BTreeSet<String>,
    /// Ids of faults.
    pub faults: BTreeSet<String>,
    /// Ids of loads.
    pub loads: BTreeSet<String>,
    /// Labels of processes, the keys of `received`; `None` accepts any key.
    pub labels: Option<BTreeSet<String>>,
}

/// What is known about a value.
#[derive(Debug, Clone, Copy)]
pub(super) enum Shape {
    /// Nothing.
    Any,
    /// True or false.
    Bool,
    /// A number.
    Number,
    /// A text.
    Text,
    /// A list of such values.
    List(&'static Shape),
    /// A record with exactly these fields.
    Record(&'static str, &'static [(&'static str, Shape)]),
    /// A map from a kind of id to such values.
    ById(IdKind, &'static Shape),
    /// A map from any text to such values.
    MapOf(&'static Shape),
}

/// Which ids are the keys of a map.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum IdKind {
    Step,
    Fault,
    Load,
    Label,
}

const TEXTS: Shape = Shape::List(&Shape::Text);

const PROCESS: Shape =
    Shape::Record("a process", &[("label", Shape::Text), ("names", TEXTS), ("mailbox", Shape::Number)]);

const NODE: Shape = Shape::Record(
    "a node",
    &[
        ("name", Shape::Text),
        ("trust", Shape::Text),
        ("running", Shape::Bool),
        ("members", TEXTS),
        ("connections", TEXTS),
        ("statuses", Shape::MapOf(&Shape::Text)),
        ("names", Shape::MapOf(&Shape::Text)),
        ("names_count", Shape::Number),
        ("names_digest", Shape::Text),
        ("groups", Shape::MapOf(&TEXTS)),
        ("processes", Shape::List(&PROCESS)),
        ("view", Shape::Text),
        ("nodes_down", Shape::Number),
        ("connections_down", Shape::Number),
        ("memory_kib", Shape::Number),
        ("handshakes_refused", Shape::Number),
        ("requests_denied", Shape::Number),
        ("messages_dropped", Shape::Number),
    ],
);

const SIDE: Shape = Shape::Record("a side", &[("nodes", TEXTS), ("owners", TEXTS)]);

const NAME: Shape =
    Shape::Record("a name", &[("name", Shape::Text), ("owners", TEXTS), ("sides", Shape::List(&SIDE))]);

const RECEIVED: Shape = Shape::Record(
    "a receiver",
    &[
        ("messages", Shape::Number),
        ("bytes", Shape::Number),
        ("senders", Shape::Number),
        ("out_of_order", Shape::Number),
        ("corrupt", Shape::Number),
        ("duplicates", Shape::Number),
        ("gaps", Shape::Number),
        ("uninvited", Shape::Number),
        ("calls", Shape::Number),
        ("calls_failed", Shape::Number),
        ("calls_timed_out", Shape::Number),
    ],
);

const STEP: Shape =
    Shape::Record("a step", &[("outcome", Shape::Text), ("reply", Shape::Any), ("error", Shape::Text)]);

const DOWN: Shape = Shape::Record(
    "a down",
    &[
        ("watcher", Shape::Text),
        ("process", Shape::Text),
        ("kind", Shape::Text),
        ("reason", Shape::Text),
        ("count", Shape::Number),
    ],
);

const FAULT: Shape = Shape::Record(
    "a fault",
    &[
        ("active", Shape::Bool),
        ("lasted_ms", Shape::Number),
        ("dropped", Shape::Number),
        ("delayed", Shape::Number),
        ("duplicated", Shape::Number),
        ("corrupted", Shape::Number),
        ("hits", Shape::Number),
    ],
);

const LOAD: Shape = Shape::Record("a load", &LOAD_FIELDS);

const LOAD_FIELDS: [(&str, Shape); FIGURES.len() + 1] = {
    let mut fields = [("done", Shape::Bool); FIGURES.len() + 1];
    let mut index = 0;
    while index < FIGURES.len() {
        let shape = if FIGURES[index].is_always_known { Shape::Number } else { Shape::Any };
        fields[index + 1] = (FIGURES[index].name, shape);
        index += 1;
    }
    fields
};

/// The fields of an element of the variable `name`; empty if there is no such variable.
#[must_use]
pub fn fields(name: &str) -> Vec<&'static str> {
    let shape = VARIABLES.iter().find(|(variable, _)| *variable == name).map(|(_, shape)| *shape);
    match shape {
        Some(Shape::List(Shape::Record(_, fields)) | Shape::ById(_, Shape::Record(_, fields))) => {
            fields.iter().map(|(name, _)| *name).collect()
        }
        _ => Vec::new(),
    }
}

/// The variables of a condition.
pub(super) const VARIABLES: &[(&str, Shape)] = &[
    ("nodes", Shape::List(&NODE)),
    ("names", Shape::List(&NAME)),
    ("received", Shape::ById(IdKind::Label, &RECEIVED)),
    ("steps", Shape::ById(IdKind::Step, &STEP)),
    ("downs", Shape::List(&DOWN)),
    ("faults", Shape::ById(IdKind::Fault, &FAULT)),
    ("loads", Shape::ById(IdKind::Load, &LOAD)),
];

/// The variables, and whether each is a list. The others are maps.
pub(super) fn variables() -> impl Iterator<Item = (&'static str, bool)> {
    VARIABLES.iter().map(|(name, shape)| (*name, matches!(shape, Shape::List(_))))
}

/// The mistakes in `expression`; with `boolean`, also a value that is neither true nor false.
pub(super) fn check(expression: &Expression, ids: &Ids, boolean: bool) -> Vec<Problem> {
    let mut check = Check { ids, scope: Vec::new(), errors: Vec::new() };
    let shape = check.shape(expression);
    if boolean && check.errors.is_empty() && !matches!(shape, Shape::Any | Shape::Bool) {
        let message = format!("a condition must be true or false, but this is {}", shape.describe());
        check.error(&expression.span, message, "compare it with something, for example `nodes.size() == 3`");
    }
    check.errors
}

impl Shape {
    const fn describe(self) -> &'static str {
        match self {
            Self::Any => "a value",
            Self::Bool => "true or false",
            Self::Number => "a number",
            Self::Text => "a text",
            Self::List(_) => "a list",
            Self::Record(what, _) => what,
            Self::ById(..) | Self::MapOf(_) => "a map",
        }
    }

    const fn element(self) -> Self {
        match self {
            Self::List(element) => *element,
            // A macro over a map goes over its keys.
            Self::ById(..) | Self::MapOf(_) => Self::Text,
            _ => Self::Any,
        }
    }
}

struct Check<'a> {
    ids: &'a Ids,
    /// The variables of the macros around an expression.
    scope: Vec<(&'a str, Shape)>,
    errors: Vec<Problem>,
}

impl<'a> Check<'a> {
    fn error(&mut self, span: &Range<usize>, message: String, help: impl Into<String>) {
        self.errors.push(Problem::new(span.clone(), message).help(help));
    }

    fn shape(&mut self, expression: &'a Expression) -> Shape {
        match &expression.kind {
            Kind::Literal(value) => match value {
                Value::Bool(_) => Shape::Bool,
                Value::Int(_) | Value::Float(_) => Shape::Number,
                Value::Text(_) => Shape::Text,
                Value::Null | Value::List(_) | Value::Map(_) => Shape::Any,
            },
            Kind::Variable(name) => self.variable(&expression.span, name),
            Kind::List(elements) => self.all(elements, Shape::Any),
            Kind::Map(entries) => self.all(entries.iter().flat_map(|(key, value)| [key, value]), Shape::Any),
            Kind::Field(operand, field, span) => {
                let operand = self.shape(operand);
                self.member(span, operand, field)
            }
            Kind::Has(operand, field, span) => {
                let operand = self.shape(operand);
                self.member(span, operand, field);
                Shape::Bool
            }
            Kind::Index(operand, index) => {
                let of = self.shape(operand);
                self.shape(index);
                match (of, &index.kind) {
                    (Shape::Record(..) | Shape::ById(..), Kind::Literal(Value::Text(key))) => {
                        let quoted = index.span.start + 1..index.span.end - 1;
                        self.member(&quoted, of, key)
                    }
                    (Shape::List(value) | Shape::ById(_, value) | Shape::MapOf(value), _) => *value,
                    _ => Shape::Any,
                }
            }
            Kind::All(parts) | Kind::Any(parts) => self.all(parts, Shape::Bool),
            Kind::Not(operand) => self.all([&**operand], Shape::Bool),
            Kind::Negate(operand) => self.shape(operand),
            Kind::Binary(operator, left, right) => {
                let (left, _) = (self.shape(left), self.shape(right));
                match operator {
                    Operator::Add
                    | Operator::Subtract
                    | Operator::Multiply
                    | Operator::Divide
                    | Operator::Remainder => left,
                    _ => Shape::Bool,
                }
            }
            Kind::Conditional(condition, yes, no) => {
                self.shape(condition);
                let (yes, _) = (self.shape(yes), self.shape(no));
                yes
            }
            Kind::Call(function, arguments) => {
                let result = match function {
                    Function::Size | Function::Int | Function::Double => Shape::Number,
                    Function::String => Shape::Text,
                    Function::Contains | Function::StartsWith | Function::EndsWith => Shape::Bool,
                };
                self.all(arguments, result)
            }
            Kind::Macro(found) => self.over(found),
        }
    }

    /// Checks all parts of an expression that has the shape `result`.
    fn all(&mut self, parts: impl IntoIterator<Item = &'a Expression>, result: Shape) -> Shape {
        for part in parts {
            self.shape(part);
        }
        result
    }

    fn variable(&mut self, span: &Range<usize>, name: &str) -> Shape {
        let local = self.scope.iter().rev().find(|(local, _)| *local == name);
        if let Some((_, shape)) = local.or_else(|| VARIABLES.iter().find(|(variable, _)| *variable == name)) {
            return *shape;
        }
        let known = VARIABLES.iter().chain(&self.scope).map(|(name, _)| *name);
        let help = suggestion(name, known, "variables");
        self.error(span, format!("unknown variable `{name}`"), help);
        Shape::Any
    }

    /// The shape of the field `field` of something of shape `of`.
    fn member(&mut self, span: &Range<usize>, of: Shape, field: &str) -> Shape {
        match of {
            Shape::Any => Shape::Any,
            Shape::MapOf(value) => *value,
            Shape::Record(what, fields) => {
                let known = fields.iter().find(|(name, _)| *name == field).map(|(_, shape)| *shape);
                known.unwrap_or_else(|| {
                    let help = suggestion(field, fields.iter().map(|(name, _)| *name), "fields");
                    self.error(span, format!("{what} has no field `{field}`"), help);
                    Shape::Any
                })
            }
            Shape::ById(kind, value) => {
                let (what, ids) = match kind {
                    IdKind::Step => ("step", Some(&self.ids.steps)),
                    IdKind::Fault => ("fault", Some(&self.ids.faults)),
                    IdKind::Load => ("load", Some(&self.ids.loads)),
                    IdKind::Label => ("process", self.ids.labels.as_ref()),
                };
                if let Some(ids) = ids.filter(|ids| !ids.contains(field)) {
                    let words = format!("{what} ids");
                    let help = suggestion(field, ids.iter().map(String::as_str), &words);
                    self.error(span, format!("unknown {what} `{field}`"), help);
                }
                *value
            }
            Shape::Bool | Shape::Number | Shape::Text | Shape::List(_) => {
                let message = format!("{} has no field `{field}`", of.describe());
                let help = match of {
                    Shape::List(_) => {
                        "look at its elements, for example with `.all(x, …)`, `.exists(x, …)` or `[0]`"
                    }
                    _ => "it is a plain value",
                };
                self.error(span, message, help);
                Shape::Any
            }
        }
    }

    fn over(&mut self, found: &'a Loop) -> Shape {
        let range = self.shape(&found.range);
        if matches!(range, Shape::Bool | Shape::Number | Shape::Text) {
            let message = format!("a macro goes over a list, not over {}", range.describe());
            self.error(&found.range.span, message, "for example `nodes.all(n, n.running)`");
        }
        self.scope.push((&found.variable, range.element()));
        self.all(found.only_if.iter().chain([&found.body]), Shape::Any);
        self.scope.pop();
        match found.kind {
            Macro::All | Macro::Exists | Macro::ExistsOne => Shape::Bool,
            Macro::Filter => range,
            Macro::Map => Shape::List(&Shape::Any),
        }
    }
}
