//! Explains why a condition does not hold, by the value of each part.
//!
//! Shows only what decides: the false parts of an `&&`, the elements for which an `all` fails. Counts what it leaves out.

use std::fmt;

use super::budget::Budget;
use super::datum::Datum;
use super::evaluate::Scope;
use super::expression::{Expression, Kind, Loop, Macro};
use crate::document::lost::LOST;

/// The most lines of an explanation; the rest is counted.
pub const LINES_MAX: usize = 40;

/// The most elements of a list that are shown.
const ELEMENTS_MAX: usize = 5;

/// An explanation evaluates inner parts again. It may take the steps of so many evaluations.
pub(super) const EVALUATIONS_MAX: usize = 5;

/// The most records of a list whose names are shown.
const NAMES_MAX: usize = 50;

/// The value of each part of a condition. Prints as lines, without a line end after the last.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Explanation {
    /// A line for each part, outer before inner, indented by how deep it is nested.
    pub parts: Vec<String>,
    /// The number of parts left out.
    pub left_out: usize,
}

impl fmt::Display for Explanation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.parts.join("\n"))?;
        if self.left_out > 0 { write!(f, "\n… and {} more", self.left_out) } else { Ok(()) }
    }
}

/// Explains a condition whose text is `source`.
pub(super) fn explain<'a>(source: &'a str, expression: &'a Expression, scope: Scope<'a>) -> Explanation {
    let explanation = Explanation { parts: Vec::new(), left_out: 0 };
    let steps_each = scope.budget.left();
    let mut explainer =
        Explainer { source, scope, steps_each, steps_left: steps_each * EVALUATIONS_MAX, explanation };
    explainer.part(expression, 0);
    explainer.explanation
}

struct Explainer<'a> {
    source: &'a str,
    scope: Scope<'a>,
    /// The steps that one evaluation may take, and those that are left for all.
    steps_each: usize,
    steps_left: usize,
    explanation: Explanation,
}

impl<'a> Explainer<'a> {
    fn line(&mut self, depth: usize, text: impl FnOnce(&str) -> String) {
        if self.explanation.parts.len() < LINES_MAX {
            self.explanation.parts.push(format!("{}{}", "  ".repeat(depth), text(self.source)));
        } else {
            self.explanation.left_out += 1;
        }
    }

    /// Evaluates something with the steps of one evaluation, as far as they are left.
    fn paid<T>(&mut self, evaluate: impl FnOnce(&mut Scope<'a>) -> T) -> T {
        let steps = self.steps_each.min(self.steps_left);
        self.scope.budget = Budget::new(steps);
        let result = evaluate(&mut self.scope);
        self.steps_left -= steps - self.scope.budget.left();
        result
    }

    fn part(&mut self, expression: &'a Expression, depth: usize) {
        let value = self.paid(|scope| scope.evaluate(expression));
        if self.steps_left == 0 {
            self.explanation.left_out += 1;
            return;
        }
        self.line(depth, |source| match &value {
            // Of the fields of an observation, only a lost time is infinite.
            Ok(Datum::Double(LOST)) if matches!(expression.kind, Kind::Field(..)) => {
                format!("{} is lost: it falls on a request without a reply", expression.text(source))
            }
            Ok(value) => format!("{} is {}", expression.text(source), value.show()),
            Err(failure) => format!("{} is unknown: {}", expression.text(source), failure.why),
        });
        if self.scope.budget.left() == 0 {
            return;
        }

        let truth = if let Ok(Datum::Bool(truth)) = value { Some(truth) } else { None };
        let depth = depth + 1;
        match &expression.kind {
            // A false part decides an `&&`, a true one an `||`. Without one, all parts matter.
            Kind::All(parts) => self.logical(parts, false, truth, depth),
            Kind::Any(parts) => self.logical(parts, true, truth, depth),
            Kind::Not(operand) => self.part(operand, depth),
            Kind::Macro(found) => self.elements(found, truth, depth),
            Kind::Field(operand, ..) if value.is_err() => self.operand(operand, depth),
            Kind::Index(operand, index) | Kind::Binary(_, operand, index) => {
                self.operand(operand, depth);
                self.operand(index, depth);
            }
            Kind::Conditional(condition, yes, no) => {
                [condition, yes, no].into_iter().for_each(|part| self.operand(part, depth));
            }
            Kind::Call(_, arguments) => arguments.iter().for_each(|part| self.operand(part, depth)),
            Kind::Negate(operand) => self.operand(operand, depth),
            _ => {}
        }
    }

    fn logical(&mut self, parts: &'a [Expression], decisive: bool, truth: Option<bool>, depth: usize) {
        let decided = truth == Some(decisive);
        for part in parts {
            if !(decided && self.paid(|scope| scope.boolean(part)).is_ok_and(|holds| holds != decisive)) {
                self.part(part, depth);
            }
        }
    }

    /// An operand. Left out if its value is plain from the source.
    fn operand(&mut self, expression: &'a Expression, depth: usize) {
        match (&expression.kind, self.paid(|scope| scope.evaluate(expression))) {
            (Kind::Literal(_), _)
            | (Kind::Variable(_), Ok(Datum::List(_) | Datum::Map(_) | Datum::Type(_))) => {}
            (Kind::Macro(_), Ok(value @ (Datum::List(_) | Datum::Map(_)))) => {
                self.line(depth, |source| format!("{} is {}", expression.text(source), brief(&value)));
            }
            _ => self.part(expression, depth),
        }
    }

    /// The elements that decide the result of a macro.
    fn elements(&mut self, found: &'a Loop, truth: Option<bool>, depth: usize) {
        let wanted = match found.kind {
            Macro::All => Some(false),
            Macro::Exists | Macro::ExistsOne => truth.filter(|holds| *holds),
            Macro::Filter | Macro::Map => return,
        };
        let Ok(elements) = self.paid(|scope| scope.range(&found.range)) else {
            return self.operand(&found.range, depth);
        };
        if elements.len() == 0 {
            return self.line(depth, |source| format!("{} is empty", found.range.text(source)));
        }
        let (mut shown, mut left_out) = (0, 0);
        for element in elements.iter() {
            let body = self.paid(|scope| {
                scope.with(&found.variable, element.clone(), |scope| scope.evaluate(&found.body))
            });
            // An element without a value is always shown.
            if let (Some(wanted), Ok(Datum::Bool(holds))) = (wanted, body)
                && holds != wanted
            {
                continue;
            }
            if shown == ELEMENTS_MAX {
                left_out += 1;
                continue;
            }
            shown += 1;
            self.line(depth, |_| format!("{} = {}", found.variable, brief(&element)));
            self.scope.locals.push((&found.variable, element));
            self.part(&found.body, depth + 1);
            self.scope.locals.pop();
        }
        if left_out > 0 {
            self.line(depth, |_| format!("… and {left_out} more elements"));
        }
    }
}

/// A short form of a value: records are shown by their names.
fn brief(value: &Datum) -> String {
    match value {
        Datum::Map(map) => ["name", "label", "watcher"]
            .into_iter()
            .find_map(|key| match map.get(&Datum::Text(key.into())) {
                Some(Datum::Text(name)) => Some(name.to_string()),
                _ => None,
            })
            .unwrap_or_else(|| value.show()),
        Datum::List(list) if list.iter().take(NAMES_MAX).all(|element| matches!(element, Datum::Map(_))) => {
            let names: Vec<_> = list.iter().take(NAMES_MAX).map(|element| brief(&element)).collect();
            match list.len() - names.len() {
                0 => format!("[{}]", names.join(", ")),
                more => format!("[{}, … and {more} more]", names.join(", ")),
            }
        }
        other => other.show(),
    }
}
