//! Arithmetic and functions: the shapes of their results, and operands with which they never have one.

use std::ops::Range;

use super::compare::have_order;
use super::{Check, Part};
use crate::condition::expression::{Expression, Function, Operator};
use crate::condition::pattern;
use crate::condition::shape::{Shape, Texts, Words, Written};

impl Check<'_> {
    pub(super) fn negate(&mut self, operand: &Expression) -> Shape {
        let operand = self.part(operand);
        let results =
            Shape::pairs(&Shape::Number, &operand.shape).filter_map(|pair| result(Operator::Subtract, pair));
        Shape::any_of(results).unwrap_or_else(|| {
            let message = format!("`-` needs a number, but this is {}", operand.shape.describe());
            self.flaw(&operand.span, message, "the opposite of true or false is `!`")
        })
    }

    /// `+`, `-`, `*`, `/` and `%`.
    pub(super) fn arithmetic(
        &mut self,
        span: &Range<usize>,
        operator: Operator,
        left: &Part,
        right: &Part,
    ) -> Shape {
        let results = Shape::pairs(&left.shape, &right.shape).filter_map(|pair| result(operator, pair));
        if let Some(shape) = Shape::any_of(results) {
            return shape;
        }

        let double = [left, right].into_iter().find(|part| matches!(part.shape, Shape::Double));
        if let Some(double) = double.filter(|_| operator == Operator::Remainder) {
            let help = format!("did you mean `int({})`?", self.text(double));
            return self.flaw(
                &double.span,
                "`%` needs whole numbers, but this is a `double`".to_owned(),
                help,
            );
        }
        let message = format!(
            "`{}` has no value for {} and {}",
            operator.name(),
            left.shape.describe(),
            right.shape.describe()
        );
        let help = self.advice(left, right);
        self.flaw(
            span,
            message,
            help.as_deref().unwrap_or("arithmetic needs numbers; `+` also joins two texts or two lists"),
        )
    }

    pub(super) fn call(&mut self, span: &Range<usize>, function: Function, arguments: &[Part]) -> Shape {
        if let Some(wrong) = arguments
            .iter()
            .find(|part| !part.shape.alternatives().iter().any(|shape| takes(function, shape)))
        {
            let help = match (function, arguments) {
                (
                    Function::Contains,
                    [list @ Part { shape: Shape::List(_) | Shape::Map(..), .. }, element],
                ) => {
                    format!("did you mean `{} in {}`?", self.text(element), self.text(list))
                }
                _ => format!("for example `{}`", function.example()),
            };
            let message = format!(
                "`{}` needs {}, but this is {}",
                function.name(),
                function.takes(),
                wrong.shape.describe()
            );
            return self.flaw(&wrong.span, message, help);
        }

        match function {
            Function::Contains | Function::StartsWith | Function::EndsWith | Function::Matches => {
                self.search(span, function, arguments);
                Shape::Bool
            }
            Function::Extract => {
                self.search(span, Function::Matches, arguments);
                Shape::TEXT
            }
            Function::Max | Function::Min => self.extreme(span, function, arguments),
            Function::Size | Function::Int | Function::Uint => Shape::Number,
            Function::Double => Shape::Double,
            Function::String | Function::Encode => Shape::TEXT,
            Function::Bytes => Shape::Bytes,
            Function::Bool => Shape::Bool,
            Function::Type => Shape::Type,
            Function::Dyn => Shape::Any,
        }
    }

    /// Checks what a function looks for in a text, if it is a literal.
    fn search(&mut self, span: &Range<usize>, function: Function, arguments: &[Part]) {
        let [within, Part { shape: Shape::Text(Texts::Written(sought)), .. }] = arguments else { return };
        for Written { text, span: place } in sought.iter() {
            let pattern = match (function == Function::Matches).then(|| pattern::compile(text)).transpose() {
                Ok(pattern) => pattern,
                Err(message) => {
                    self.flaw(place, message, r"patterns have the syntax of RE2, for example `r'^n\d+$'`");
                    continue;
                }
            };

            let is_found = |word: &&str| match (function, &pattern) {
                (_, Some(pattern)) => pattern.is_match(word),
                (Function::StartsWith, None) => word.starts_with(&**text),
                (Function::EndsWith, None) => word.ends_with(&**text),
                (_, None) => word.contains(&**text),
            };
            if let Shape::Text(Texts::Words(Words { what, all })) = within.shape
                && !all.iter().any(is_found)
            {
                let message =
                    format!("this is always false: `{text}` is not found in any word that {what} can be");
                self.flaw(span, message, format!("known words: {}", all.join(", ")));
            }
        }
    }

    /// `max` and `min`.
    fn extreme(&mut self, span: &Range<usize>, function: Function, arguments: &[Part]) -> Shape {
        let candidates: Vec<&Shape> = match arguments {
            [Part { shape: Shape::List(element), .. }] => vec![element],
            [Part { shape: Shape::Either(_), .. }] => return Shape::Any,
            _ => arguments.iter().map(|part| &part.shape).collect(),
        };
        if let Some(wrong) = candidates.iter().find(|shape| !have_order(candidates[0], shape)) {
            let message = format!(
                "`{}` cannot compare {} with {}",
                function.name(),
                candidates[0].describe(),
                wrong.describe()
            );
            return self.flaw(span, message, format!("for example `{}`", function.example()));
        }
        Shape::any_of(candidates.into_iter().cloned()).unwrap_or(Shape::Any)
    }
}

/// The shape of the result of arithmetic on shapes without alternatives; `None` if it never has one.
fn result(operator: Operator, operands: (&Shape, &Shape)) -> Option<Shape> {
    use Shape::{Any, Bytes, Double, List, Number, Text};

    match (operator, operands) {
        (Operator::Add, (Any, Any)) => Some(Any),
        (Operator::Add, (Any | Text(_), Any | Text(_))) => Some(Shape::TEXT),
        (Operator::Add, (Any | Bytes, Any | Bytes)) => Some(Bytes),
        (Operator::Add, (List(one), List(other))) => Some(Shape::list(one.or(other))),
        (Operator::Add, (Any | List(_), Any | List(_))) => Some(Shape::list(Any)),
        (_, (Any | Number, Any | Number)) => Some(Number),
        (Operator::Remainder, _) => None,
        (_, (Any | Number | Double, Any | Number | Double)) => Some(Double),
        _ => None,
    }
}

/// Whether a function can have a value for an argument of this shape, which has no alternatives.
const fn takes(function: Function, shape: &Shape) -> bool {
    use Shape::{Any, Bool, Bytes, Double, List, Map, MixedMap, Number, Record, Text};

    match function {
        Function::Contains
        | Function::StartsWith
        | Function::EndsWith
        | Function::Matches
        | Function::Extract => {
            matches!(shape, Any | Text(_))
        }
        Function::Size => {
            matches!(shape, Any | Text(_) | Bytes | List(_) | Map(..) | MixedMap(_) | Record(_))
        }
        Function::Int | Function::Uint | Function::Double => matches!(shape, Any | Number | Double | Text(_)),
        Function::Encode => matches!(shape, Any | Number | Text(_)),
        Function::Bytes => matches!(shape, Any | Text(_) | Bytes),
        Function::Bool => matches!(shape, Any | Text(_) | Bool),
        Function::Max | Function::Min | Function::String | Function::Type | Function::Dyn => true,
    }
}
