//! Fields, indexes and `has`.
//!
//! `has` on a field that always exists is a flaw, except as a guard before `&&`, `||` or `?`.

use std::ops::Range;

use super::{Check, Part};
use crate::condition::datum::Datum;
use crate::condition::expression::{Expression, Field, Kind};
use crate::condition::shape::{Shape, Texts};
use crate::diagnostic::suggestion;

impl Check<'_> {
    /// The shape of `operand.name`.
    pub(super) fn member(&mut self, operand: &Part, name: &str, span: &Range<usize>) -> Shape {
        let found = operand.shape.alternatives().iter().filter_map(|shape| match shape {
            Shape::Any => Some(Shape::Any),
            Shape::Map(_, value) | Shape::MixedMap(value) => Some(Shape::clone(value)),
            Shape::Record(record) => {
                record.fields.iter().find(|(known, _)| *known == name).map(|(_, shape)| shape.clone())
            }
            _ => None,
        });
        let found = Shape::any_of(found);

        let help = match (&operand.shape, found) {
            (Shape::Map(Texts::Declared(named), _), Some(found)) => {
                if self.would_tell(span)
                    && let Some((message, help)) = self.declared.unknown(*named, name)
                {
                    self.flaw(span, message, help);
                }
                return found;
            }
            (_, Some(found)) => return found,
            _ if !self.would_tell(span) => return Shape::Any,
            (Shape::Record(record), None) => {
                suggestion(name, record.fields.iter().map(|(name, _)| *name), "fields")
            }
            (Shape::List(_), None) if matches!(name, "size" | "length") => {
                format!("did you mean `{}.size()`?", self.text(operand))
            }
            (Shape::List(_), None) => {
                "look at its elements, for example with `.all(x, …)`, `.exists(x, …)` or `[0]`".to_owned()
            }
            (_, None) => "it is a plain value".to_owned(),
        };
        self.flaw(span, format!("{} has no field `{name}`", operand.shape.describe()), help)
    }

    /// The shape of `operand[key]`.
    pub(super) fn index(&mut self, operand: &Expression, key: &Expression) -> Shape {
        let operand = self.part(operand);
        if let (Shape::Record(_) | Shape::Map(..), Kind::Literal(Datum::Text(name))) =
            (&operand.shape, &key.kind)
        {
            return self.member(&operand, name, &inside_quotes(self.source, &key.span));
        }

        let key = self.part(key);
        let found = Shape::pairs(&operand.shape, &key.shape).filter_map(|pair| match pair {
            (Shape::Any, _) | (Shape::Record(_), Shape::Any | Shape::Text(_)) => Some(Shape::Any),
            (Shape::List(value), Shape::Any | Shape::Number | Shape::Double)
            | (Shape::Map(_, value), Shape::Any | Shape::Text(_))
            | (Shape::MixedMap(value), _) => Some(Shape::clone(value)),
            _ => None,
        });

        Shape::any_of(found).unwrap_or_else(|| {
            let help = match &operand.shape {
                Shape::List(_) => {
                    "the index of a list is a number, from 0; to find an element, use `.filter(x, …)[0]`"
                }
                Shape::Map(..) | Shape::Record(_) => "its keys are texts",
                _ => "only lists and maps have elements",
            };
            let message =
                format!("{} cannot be indexed by {}", operand.shape.describe(), key.shape.describe());
            self.flaw(&key.span, message, help)
        })
    }

    /// `has(operand.field)`, where its result counts.
    pub(super) fn has(&mut self, span: &Range<usize>, operand: &Expression, field: &Field) -> Shape {
        let operand = self.part(operand);
        let flaws = self.flaws.len();
        let value = self.member(&operand, &field.name, &field.span);
        if let Shape::Record(record) = &operand.shape
            && self.flaws.len() == flaws
        {
            let name = &field.name;
            let help = match value {
                Shape::Any | Shape::Either(_) => {
                    format!("did you mean `{}.{name} != null`?", self.text(&operand))
                }
                _ => "compare its value with something".to_owned(),
            };
            self.flaw(
                span,
                format!("this is never false: {} always has the field `{name}`", record.what),
                help,
            );
        }
        Shape::Bool
    }

    /// Checks a part that must be true or false, and decides whether a later one is looked at. There, a `has` that is
    /// always true does no harm.
    pub(super) fn guard(&mut self, expression: &Expression, role: &str) {
        match &expression.kind {
            Kind::Has(operand, field) => {
                let operand = self.part(operand);
                self.member(&operand, &field.name, &field.span);
            }
            Kind::Not(operand) if matches!(operand.kind, Kind::Has(..)) => self.guard(operand, role),
            _ => _ = self.boolean(expression, role),
        }
    }
}

/// The place of a literal text without its quotes, if they are plain ones.
fn inside_quotes(source: &str, span: &Range<usize>) -> Range<usize> {
    if source[span.start..].starts_with(['\'', '"']) { span.start + 1..span.end - 1 } else { span.clone() }
}
