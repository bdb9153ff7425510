//! Finds the flaws of an expression: what an observation cannot have, and results that are fixed before the run.
//!
//! The check follows the [`Shape`] of each value through fields, operators, functions and macros. It visits each part
//! once, and accepts everything of which it does not know the shape. An expression with flaws can still be evaluated.
//!
//! | File | Job |
//! |---|---|
//! | `declared` | the names that a file declares |
//! | `access` | fields, indexes and `has` |
//! | `compare` | `==`, `<`, `in`: comparisons whose result is fixed |
//! | `operands` | arithmetic and functions: operands of the wrong type |

mod access;
mod compare;
mod declared;
mod operands;

use std::ops::Range;

use regatta_types::Words as _;

use super::datum::{Datum, Type};
use super::expression::{Expression, Kind, Loop, Macro, Operator, text_of};
use super::shape::{Shape, Texts, Written};
use super::variables;
use crate::diagnostic::{Problem, suggestion};

pub(crate) use declared::Declared;
pub use declared::Ids;

/// What the value of a whole expression must be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wanted {
    /// True or false.
    Condition,
    Value,
}

/// The flaws of `expression`, at most [`FLAWS_MAX`].
pub(super) fn check(
    source: &str,
    expression: &Expression,
    declared: Declared<'_>,
    wanted: Wanted,
) -> Vec<Problem> {
    Check { source, declared, sees_cluster: true, scope: Vec::new(), flaws: Vec::new() }
        .whole(expression, wanted)
}

/// The same for an expression that has these variables instead of the cluster's.
pub(super) fn check_with(
    source: &str,
    expression: &Expression,
    scope: Vec<(String, Shape)>,
    wanted: Wanted,
) -> Vec<Problem> {
    let declared = Declared { ids: &Ids::default(), nodes: None, trusts: None };
    Check { source, declared, sees_cluster: false, scope, flaws: Vec::new() }.whole(expression, wanted)
}

/// A part of the expression that has been checked.
struct Part {
    shape: Shape,
    span: Range<usize>,
    /// Whether it needs parentheses before a dot.
    is_operation: bool,
    /// Whether it is an entry of a map or list, which may be missing.
    is_entry: bool,
}

struct Check<'a> {
    source: &'a str,
    declared: Declared<'a>,
    /// Whether the variables of an observed cluster exist.
    sees_cluster: bool,
    /// The variables of the macros around an expression.
    scope: Vec<(String, Shape)>,
    flaws: Vec<Problem>,
}

impl Check<'_> {
    fn whole(mut self, expression: &Expression, wanted: Wanted) -> Vec<Problem> {
        let whole = self.part(expression);
        if wanted == Wanted::Condition && self.flaws.is_empty() && !is_boolean(&whole.shape) {
            let message =
                format!("a condition must be true or false, but this is {}", whole.shape.describe());
            let example = if self.sees_cluster { "nodes.size() == 3" } else { "body.total == 3" };
            self.flaw(&whole.span, message, format!("compare it with something, for example `{example}`"));
        }
        self.flaws
    }

    /// Reports a flaw. Returns the shape of the part that has it: unknown, so that one mistake is told once.
    fn flaw(&mut self, span: &Range<usize>, message: String, help: impl Into<String>) -> Shape {
        if self.would_tell(span) {
            self.flaws.push(Problem::new(span.clone(), message).help(help));
        }
        Shape::Any
    }

    /// Whether a flaw at this place would be reported: it is the first there, and not one too many.
    fn would_tell(&self, span: &Range<usize>) -> bool {
        self.flaws.len() < FLAWS_MAX && !self.flaws.iter().any(|flaw| flaw.span == *span)
    }

    /// The text of a part, for a message.
    fn text(&self, part: &Part) -> String {
        if part.span.len() > QUOTED_BYTES_MAX {
            return "…".to_owned();
        }
        let text = text_of(&self.source[part.span.clone()]);
        if part.is_operation { format!("({text})") } else { text }
    }

    fn part(&mut self, expression: &Expression) -> Part {
        let is_operation = matches!(expression.kind, Kind::Binary(..) | Kind::Conditional(..));
        let (shape, is_entry) = match &expression.kind {
            Kind::Field(operand, field) => {
                let operand = self.part(operand);
                let shape = self.member(&operand, &field.name, &field.span);
                (shape.without_literals(), matches!(operand.shape, Shape::Map(..) | Shape::MixedMap(_)))
            }
            Kind::Index(operand, key) => (self.index(operand, key).without_literals(), true),
            _ => (self.shape(expression), false),
        };
        Part { shape, span: expression.span.clone(), is_operation, is_entry }
    }

    fn shape(&mut self, expression: &Expression) -> Shape {
        let span = &expression.span;
        match &expression.kind {
            Kind::Literal(value) => literal(value, span),
            Kind::Variable(name) => self.variable(span, name),
            Kind::List(elements) => Shape::list(
                Shape::any_of(elements.iter().map(|element| self.shape(element))).unwrap_or(Shape::Any),
            ),
            Kind::Map(entries) => {
                let shapes = entries.iter().map(|(key, value)| (self.shape(key), self.shape(value)));
                let joined = shapes.reduce(|(keys, values), (key, value)| (keys.or(&key), values.or(&value)));
                let (keys, values) = joined.unwrap_or((Shape::Any, Shape::Any));
                Shape::map(keys, values)
            }
            Kind::Field(..) | Kind::Index(..) => self.part(expression).shape,
            Kind::Has(operand, field) => self.has(span, operand, field),
            Kind::Not(operand) => self.boolean(operand, "the operand of `!`"),
            Kind::Negate(operand) => self.negate(operand),
            Kind::All(parts) => self.logical(parts, "an operand of `&&`"),
            Kind::Any(parts) => self.logical(parts, "an operand of `||`"),
            Kind::Binary(Operator::In, left, right) => self.membership(span, left, right),
            Kind::Binary(operator, left, right) => {
                let left = self.part(left);
                let right = self.part(right);
                match operator {
                    Operator::Equal | Operator::NotEqual => self.equality(span, *operator, &left, &right),
                    Operator::Less | Operator::LessOrEqual | Operator::Greater | Operator::GreaterOrEqual => {
                        self.order(span, *operator, &left, &right)
                    }
                    _ => self.arithmetic(span, *operator, &left, &right),
                }
            }
            Kind::Conditional(condition, yes, no) => {
                self.guard(condition, "what stands before `?`");
                let yes = self.part(yes);
                let no = self.part(no);
                self.branches(span, &yes, &no)
            }
            Kind::Call(function, arguments) => {
                let arguments: Vec<Part> = arguments.iter().map(|argument| self.part(argument)).collect();
                self.call(span, *function, &arguments)
            }
            Kind::Macro(found) => self.over(found),
        }
    }

    fn variable(&mut self, span: &Range<usize>, name: &str) -> Shape {
        let local = self.scope.iter().rev().find(|(local, _)| local == name).map(|(_, shape)| shape);
        if let Some(shape) = local.or_else(|| variables::shape(name).filter(|_| self.sees_cluster)) {
            return shape.clone();
        }
        if Type::from_name(name).is_some() {
            return Shape::Type;
        }

        let locals = self.scope.iter().map(|(name, _)| name.as_str());
        let of_cluster = variables::all().filter(|_| self.sees_cluster).map(|(name, _)| name as &str);
        let help = suggestion(name, of_cluster.chain(locals), "variables");
        self.flaw(span, format!("unknown variable `{name}`"), help)
    }

    /// Checks a part that must be true or false. `role` says what it is.
    fn boolean(&mut self, expression: &Expression, role: &str) -> Shape {
        let part = self.part(expression);
        if !is_boolean(&part.shape) {
            let text = self.text(&part);
            let help = match part.shape {
                Shape::Number | Shape::Double => {
                    format!("compare it with something, for example `{text} > 0`")
                }
                Shape::List(_) | Shape::Map(..) | Shape::Text(_) => {
                    format!("compare it with something, for example `{text}.size() > 0`")
                }
                _ => "compare it with something".to_owned(),
            };
            let message = format!("{role} must be true or false, but this is {}", part.shape.describe());
            self.flaw(&part.span, message, help);
        }
        Shape::Bool
    }

    fn logical(&mut self, parts: &[Expression], role: &str) -> Shape {
        if let Some((last, guards)) = parts.split_last() {
            guards.iter().for_each(|part| self.guard(part, role));
            self.boolean(last, role);
        }
        Shape::Bool
    }

    fn over(&mut self, found: &Loop) -> Shape {
        let range = self.part(&found.range);
        let element = range.shape.element().unwrap_or_else(|| {
            let message = format!("a macro goes over a list, not over {}", range.shape.describe());
            self.flaw(&range.span, message, "for example `nodes.all(n, n.running)`")
        });

        self.scope.push((found.variable.clone(), element.clone()));
        if let Some(only_if) = &found.only_if {
            self.boolean(only_if, "the filter of `map`");
        }
        let body = match found.kind {
            Macro::Map => self.shape(&found.body),
            kind => self.boolean(&found.body, &format!("the body of `{}`", kind.name())),
        };
        self.scope.pop();

        match found.kind {
            Macro::All | Macro::Exists | Macro::ExistsOne => Shape::Bool,
            Macro::Filter => Shape::list(element),
            Macro::Map => Shape::list(body),
        }
    }
}

fn literal(value: &Datum, span: &Range<usize>) -> Shape {
    match value {
        Datum::Null => Shape::Null,
        Datum::Bool(_) => Shape::Bool,
        Datum::Int(_) | Datum::Uint(_) => Shape::Number,
        Datum::Double(_) => Shape::Double,
        Datum::Text(text) => {
            Shape::Text(Texts::Written([Written { text: text.clone(), span: span.clone() }].into()))
        }
        Datum::Bytes(_) => Shape::Bytes,
        Datum::Type(_) | Datum::List(_) | Datum::Map(_) => Shape::Any,
    }
}

fn is_boolean(shape: &Shape) -> bool {
    shape.alternatives().iter().any(|shape| matches!(shape, Shape::Any | Shape::Bool))
}

/// The most flaws that are told of one condition.
pub(super) const FLAWS_MAX: usize = 10;

/// The longest part of a condition that a message repeats.
const QUOTED_BYTES_MAX: usize = 80;
