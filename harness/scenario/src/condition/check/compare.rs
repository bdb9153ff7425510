//! Comparisons whose result is fixed: by the types of their operands, or by a word that one of them never is.

use std::ops::Range;
use std::sync::Arc;

use super::{Check, Part};
use crate::condition::expression::{Expression, Kind, Operator};
use crate::condition::shape::{Shape, Texts, Written};
use crate::condition::variables::STATUSES;
use crate::diagnostic::suggestion;

const ALWAYS_FALSE: &str = "this comparison is always false";

/// Why two values are never equal.
enum Conflict {
    /// What the two are, or what their elements are.
    Types(String, String),
    /// A literal that the other side never is.
    Word { span: Range<usize>, message: String, help: String },
}

impl Check<'_> {
    /// `==` and `!=`.
    pub(super) fn equality(
        &mut self,
        span: &Range<usize>,
        operator: Operator,
        left: &Part,
        right: &Part,
    ) -> Shape {
        // `map[key] != null` has no value without the key, so it can fail.
        let asks_for_entry = |one: &Part, other: &Part| one.is_entry && matches!(other.shape, Shape::Null);
        if operator == Operator::NotEqual && (asks_for_entry(left, right) || asks_for_entry(right, left)) {
            return Shape::Bool;
        }

        let verdict =
            if operator == Operator::Equal { ALWAYS_FALSE } else { "this comparison is always true" };
        self.report(span, verdict, &left.shape, &right.shape, |check| check.advice(left, right));
        Shape::Bool
    }

    /// `<`, `<=`, `>` and `>=`.
    pub(super) fn order(
        &mut self,
        span: &Range<usize>,
        operator: Operator,
        left: &Part,
        right: &Part,
    ) -> Shape {
        if !have_order(&left.shape, &right.shape) {
            let message = format!(
                "`{}` cannot compare {} with {}",
                operator.name(),
                left.shape.describe(),
                right.shape.describe()
            );
            let help = self.advice(left, right);
            self.flaw(span, message, help.as_deref().unwrap_or("two numbers have an order, and two texts"));
        }
        Shape::Bool
    }

    /// `left in right`.
    pub(super) fn membership(&mut self, span: &Range<usize>, left: &Expression, right: &Expression) -> Shape {
        let left = self.part(left);
        // In a list that is written out, each element must be a possible value.
        if let Kind::List(elements) = &right.kind {
            for element in elements {
                let element = self.part(element);
                let advice = |check: &Self| check.advice(&left, &element);
                self.report(
                    &element.span,
                    "this element is never found",
                    &left.shape,
                    &element.shape,
                    advice,
                );
            }
            return Shape::Bool;
        }

        let right = self.part(right);
        let Some(element) = right.shape.element() else {
            let help = match right.shape {
                Shape::Text(_) => {
                    format!("did you mean `{}.contains({})`?", self.text(&right), self.text(&left))
                }
                _ => "for example `'n1' in nodes[0].members`".to_owned(),
            };
            self.flaw(
                span,
                format!("`in` looks into a list or a map, not into {}", right.shape.describe()),
                help,
            );
            return Shape::Bool;
        };
        if let (Shape::Record(record), Shape::Text(Texts::Written(_))) = (&right.shape, &left.shape) {
            let message = format!("the result of this is fixed: {} always has the same fields", record.what);
            let help =
                format!("look into one of them: `{} in {}.FIELD`", self.text(&left), self.text(&right));
            self.flaw(span, message, help);
        }

        self.report(span, ALWAYS_FALSE, &left.shape, &element, |check| {
            let value = check.text(&left);
            let list = check.text(&right);
            match (&left.shape, &element) {
                (Shape::Text(_), _) => Some(format!(
                    "did you mean `{list}.exists(x, x.{} == {value})`?",
                    naming_field(&element)?
                )),
                (Shape::List(_), _) => Some(format!("did you mean `{value}.all(x, x in {list})`?")),
                (_, Shape::Text(_)) => {
                    Some(format!("did you mean `{value}.{}`?", naming_field(&left.shape)?))
                }
                _ => None,
            }
        });
        Shape::Bool
    }

    /// The shape of `condition ? yes : no`. Of branches of different types, one would fix what is done with the result.
    pub(super) fn branches(&mut self, span: &Range<usize>, yes: &Part, no: &Part) -> Shape {
        let is_optional = matches!((&yes.shape, &no.shape), (Shape::Null, _) | (_, Shape::Null));
        let either = yes.shape.or(&no.shape);
        match self.conflict(&yes.shape, &no.shape) {
            Some(Conflict::Types(one, other)) if !is_optional && matches!(either, Shape::Either(_)) => {
                let message = format!("one branch of `? :` is {one}, and the other is {other}");
                self.flaw(span, message, "give both the same type")
            }
            _ => either,
        }
    }

    /// Reports a comparison with this `verdict`, if values of the two shapes are never equal.
    fn report(
        &mut self,
        span: &Range<usize>,
        verdict: &str,
        left: &Shape,
        right: &Shape,
        advice: impl FnOnce(&Self) -> Option<String>,
    ) {
        match self.conflict(left, right) {
            None => {}
            Some(Conflict::Word { span, message, help }) => _ = self.flaw(&span, message, help),
            Some(Conflict::Types(one, other)) => {
                let message = format!("{verdict}: {one} is compared with {other}");
                let help = advice(self);
                self.flaw(span, message, help.as_deref().unwrap_or("compare values of the same type"));
            }
        }
    }

    fn conflict(&self, left: &Shape, right: &Shape) -> Option<Conflict> {
        let mut first = None;
        for (one, other) in Shape::pairs(left, right) {
            let conflict = self.plain_conflict(one, other)?;
            first.get_or_insert(conflict);
        }
        first
    }

    /// The conflict of two shapes without alternatives.
    fn plain_conflict(&self, left: &Shape, right: &Shape) -> Option<Conflict> {
        let inside = |container: &str, one: &Shape, other: &Shape| match self.conflict(one, other)? {
            Conflict::Types(one, other) => {
                Some(Conflict::Types(format!("{one} in {container}"), format!("{other} in {container}")))
            }
            word @ Conflict::Word { .. } => Some(word),
        };

        match (left, right) {
            (Shape::Any, _)
            | (_, Shape::Any)
            | (Shape::Null, Shape::Null)
            | (Shape::Bool, Shape::Bool)
            | (Shape::Number | Shape::Double, Shape::Number | Shape::Double)
            | (Shape::Bytes, Shape::Bytes)
            | (Shape::Type, Shape::Type)
            | (Shape::Record(_), Shape::Map(..) | Shape::MixedMap(_))
            | (Shape::Map(..) | Shape::MixedMap(_), Shape::Record(_)) => None,
            (Shape::Record(one), Shape::Record(other)) if Arc::ptr_eq(one, other) => None,
            (Shape::Text(one), Shape::Text(other)) => self.text_conflict(one, other),
            (Shape::List(one), Shape::List(other)) => inside("a list", one, other),
            (Shape::Map(_, one) | Shape::MixedMap(one), Shape::Map(_, other) | Shape::MixedMap(other)) => {
                inside("a map", one, other)
            }
            _ => Some(Conflict::Types(left.describe(), right.describe())),
        }
    }

    fn text_conflict(&self, left: &Texts, right: &Texts) -> Option<Conflict> {
        match (left, right) {
            (Texts::Written(all), known) | (known, Texts::Written(all))
                if !matches!(known, Texts::Written(_)) =>
            {
                all.iter().find_map(|written| self.word_conflict(written, known))
            }
            (Texts::Words(one), Texts::Words(other))
                if !one.all.iter().any(|word| other.all.contains(word)) =>
            {
                Some(Conflict::Types(one.what.to_owned(), other.what.to_owned()))
            }
            _ => None,
        }
    }

    fn word_conflict(&self, Written { text, span }: &Written, known: &Texts) -> Option<Conflict> {
        let (message, help) = match known {
            _ if !self.would_tell(span) => return None,
            Texts::Declared(named) => self.declared.unknown(*named, text)?,
            Texts::Words(words) if !words.all.contains(&&**text) => {
                let help = if words.what == STATUSES.what && &**text == "up" {
                    "a node that is up has no entry: `!('n1' in n.statuses)`".to_owned()
                } else {
                    suggestion(text, words.all.iter().copied(), "words")
                };
                (format!("{} is never `{text}`", words.what), help)
            }
            _ => return None,
        };
        Some(Conflict::Word { span: span.clone(), message, help })
    }

    /// What may have been meant by operands that do not fit each other.
    pub(super) fn advice(&self, left: &Part, right: &Part) -> Option<String> {
        let meant = |part: &Part, other: &Part| {
            let text = self.text(part);
            match (&part.shape, &other.shape) {
                (Shape::List(_) | Shape::Map(..), Shape::Number | Shape::Double | Shape::Null) => {
                    Some(format!("{text}.size()"))
                }
                (Shape::List(_) | Shape::Map(..), Shape::Text(_))
                    if matches!(part.shape.element()?, Shape::Text(_)) =>
                {
                    Some(format!("{} in {text}", self.text(other)))
                }
                (Shape::Record(_), Shape::Text(_)) => Some(format!("{text}.{}", naming_field(&part.shape)?)),
                (Shape::Record(record), Shape::Number | Shape::Double) => {
                    let is_number = |shape: &Shape| matches!(shape, Shape::Number | Shape::Double);
                    let (field, _) = record.fields.iter().find(|(_, shape)| is_number(shape))?;
                    Some(format!("{text}.{field}"))
                }
                (Shape::Text(Texts::Written(all)), other) => {
                    let [Written { text, .. }] = &**all else { return None };
                    let is_meant = match other {
                        Shape::Number | Shape::Double => text.parse::<f64>().is_ok(),
                        Shape::Bool => text.parse::<bool>().is_ok(),
                        other => matches!(other, Shape::Type),
                    };
                    is_meant.then(|| text.to_string())
                }
                _ => None,
            }
        };
        meant(left, right).or_else(|| meant(right, left)).map(|meant| format!("did you mean `{meant}`?"))
    }
}

/// Whether values of these shapes can have an order.
pub(super) fn have_order(left: &Shape, right: &Shape) -> bool {
    let is_ordered = |shape: &Shape| {
        matches!(
            shape,
            Shape::Any | Shape::Bool | Shape::Number | Shape::Double | Shape::Text(_) | Shape::Bytes
        )
    };
    Shape::pairs(left, right).any(|pair| match pair {
        (Shape::Any, other) | (other, Shape::Any) => is_ordered(other),
        (Shape::Number | Shape::Double, Shape::Number | Shape::Double)
        | (Shape::Text(_), Shape::Text(_))
        | (Shape::Bytes, Shape::Bytes)
        | (Shape::Bool, Shape::Bool) => true,
        _ => false,
    })
}

/// The first field of a record that is a text.
fn naming_field(shape: &Shape) -> Option<&'static str> {
    let Shape::Record(record) = shape else { return None };
    record.fields.iter().find(|(_, shape)| matches!(shape, Shape::Text(_))).map(|(name, _)| *name)
}
