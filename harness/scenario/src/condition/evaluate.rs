//! Evaluates an expression for one observation, by the rules of CEL.

use std::ops::Range;

use regatta_types::Words as _;

use super::budget::{Budget, ELEMENT_STEPS, OPERATION_STEPS};
use super::coverage::Seen;
use super::datum::{Datum, List, Type};
use super::expression::{Expression, Function, Kind, Loop, Macro};
use super::no_value::{BOOLEAN, LIST_OR_MAP, NoValue};
use super::observation::Observation;
use super::pattern::Patterns;
use super::{functions, operators};

/// Why an evaluation has no result.
#[derive(Debug, Clone)]
pub(super) struct Failure {
    pub(super) why: NoValue,
    /// The innermost part without a value: its id, and its place in the source.
    pub(super) part: Option<(usize, Range<usize>)>,
}

impl From<NoValue> for Failure {
    fn from(why: NoValue) -> Self {
        Self { why, part: None }
    }
}

/// The variables of an expression: those of the observation, and those of the macros around it.
#[derive(Debug)]
pub(super) struct Scope<'a> {
    pub(super) observation: &'a Observation,
    pub(super) locals: Vec<(&'a str, Datum)>,
    pub(super) budget: Budget,
    /// What the parts have been, by their ids. Empty unless the caller wants to know.
    pub(super) seen: &'a mut [Seen],
    patterns: Patterns,
}

impl<'a> Scope<'a> {
    /// A scope in which evaluations may take `steps` in all.
    pub(super) fn new(observation: &'a Observation, steps: usize) -> Self {
        let budget = Budget::new(steps);
        Self { observation, locals: Vec::new(), budget, seen: &mut [], patterns: Patterns::default() }
    }

    /// Calls `act` while the variable `name` has this value.
    pub(super) fn with<T>(&mut self, name: &'a str, value: Datum, act: impl FnOnce(&mut Self) -> T) -> T {
        self.locals.push((name, value));
        let result = act(self);
        self.locals.pop();
        result
    }

    pub(super) fn evaluate(&mut self, expression: &'a Expression) -> Result<Datum, Failure> {
        match self.compute(expression) {
            Ok(value) => {
                if let Some(seen) = self.seen.get_mut(expression.id) {
                    seen.add(&value);
                }
                Ok(value)
            }
            Err(mut failure) => {
                failure.part.get_or_insert_with(|| (expression.id, expression.span.clone()));
                Err(failure)
            }
        }
    }

    pub(super) fn boolean(&mut self, expression: &'a Expression) -> Result<bool, Failure> {
        match self.evaluate(expression)? {
            Datum::Bool(boolean) => Ok(boolean),
            other => Err(NoValue::wrong(BOOLEAN, &other).into()),
        }
    }

    /// What a macro goes over: the elements of a list, or the keys of a map.
    pub(super) fn range(&mut self, range: &'a Expression) -> Result<List, Failure> {
        match self.evaluate(range)? {
            Datum::List(list) => Ok(list),
            Datum::Map(map) => {
                self.budget.spend(map.len() * ELEMENT_STEPS)?;
                Ok(List::Made { elements: map.iter().map(|(key, _)| key).collect(), depth: 1 })
            }
            other => Err(NoValue::wrong(LIST_OR_MAP, &other).into()),
        }
    }

    fn compute(&mut self, expression: &'a Expression) -> Result<Datum, Failure> {
        self.budget.spend(OPERATION_STEPS)?;
        Ok(match &expression.kind {
            Kind::Literal(value) => value.clone(),
            Kind::Variable(name) => self.variable(name)?,
            Kind::List(elements) => operators::list(self.all(elements)?)?,
            Kind::Map(entries) => self.map(entries)?,
            Kind::Field(operand, field) => operators::field(&self.evaluate(operand)?, &field.name)?,
            Kind::Has(operand, field) => {
                let operand = self.evaluate(operand)?;
                Datum::Bool(matches!(operand, Datum::Map(map) if map.field(&field.name).is_some()))
            }
            Kind::Index(operand, key) => {
                let operand = self.evaluate(operand)?;
                let key = self.evaluate(key)?;
                self.budget.spend(key.bytes())?;
                operators::index(&operand, &key)?
            }
            Kind::Not(operand) => Datum::Bool(!self.boolean(operand)?),
            Kind::Negate(operand) => operators::negate(&self.evaluate(operand)?)?,
            Kind::All(parts) => self.decided(false, parts.iter(), Self::boolean)?,
            Kind::Any(parts) => self.decided(true, parts.iter(), Self::boolean)?,
            Kind::Binary(operator, left, right) => {
                let left = self.evaluate(left)?;
                let right = self.evaluate(right)?;
                operators::binary(*operator, &left, &right, &mut self.budget)?
            }
            Kind::Conditional(condition, yes, no) => {
                let chosen = if self.boolean(condition)? { yes } else { no };
                self.evaluate(chosen)?
            }
            Kind::Call(function, arguments) => self.call(*function, arguments)?,
            Kind::Macro(found) => self.over(found)?,
        })
    }

    fn variable(&self, name: &str) -> Result<Datum, NoValue> {
        if let Some((_, value)) = self.locals.iter().rfind(|(local, _)| *local == name) {
            return Ok(value.clone());
        }
        let found = self.observation.variable(name).map(Datum::from);
        found
            .or_else(|| Type::from_name(name).map(Datum::Type))
            .ok_or_else(|| NoValue::Missing(name.to_owned()))
    }

    fn call(&mut self, function: Function, arguments: &'a [Expression]) -> Result<Datum, Failure> {
        let arguments: &[Datum] = match arguments {
            // Most calls are `size()`, which then allocates nothing.
            [only] => &[self.evaluate(only)?],
            _ => &arguments.iter().map(|argument| self.evaluate(argument)).collect::<Result<Vec<_>, _>>()?,
        };
        Ok(functions::call(function, arguments, &mut self.patterns, &mut self.budget)?)
    }

    fn all(&mut self, expressions: &'a [Expression]) -> Result<Vec<Datum>, Failure> {
        self.budget.spend(expressions.len() * ELEMENT_STEPS)?;
        expressions.iter().map(|expression| self.evaluate(expression)).collect()
    }

    fn map(&mut self, entries: &'a [(Expression, Expression)]) -> Result<Datum, Failure> {
        let mut all = Vec::new();
        for (key, value) in entries {
            let key = self.evaluate(key)?;
            self.budget.spend(2 * ELEMENT_STEPS + key.bytes())?;
            all.push((key, self.evaluate(value)?));
        }
        Ok(operators::map(all)?)
    }

    /// Whether any part is `decisive`, which is then the result, even if other parts have no value.
    fn decided<T>(
        &mut self,
        decisive: bool,
        parts: impl Iterator<Item = T>,
        evaluate: impl Fn(&mut Self, T) -> Result<bool, Failure>,
    ) -> Result<Datum, Failure> {
        let mut failed: Option<Failure> = None;
        for part in parts {
            match evaluate(self, part) {
                Ok(value) if value == decisive => return Ok(Datum::Bool(decisive)),
                Ok(_) => {}
                Err(failure) if failure.why == NoValue::TooCostly => return Err(failure),
                // What is merely absent must not hide a mistake in a later part.
                Err(failure) => {
                    if failed.as_ref().is_none_or(|first| first.why.is_absence() && !failure.why.is_absence())
                    {
                        failed = Some(failure);
                    }
                }
            }
        }
        failed.map_or(Ok(Datum::Bool(!decisive)), Err)
    }

    fn over(&mut self, found: &'a Loop) -> Result<Datum, Failure> {
        let Loop { kind, range, variable, only_if, body } = found;
        let range = self.range(range)?;
        let holds =
            |scope: &mut Self, element: Datum| scope.with(variable, element, |scope| scope.boolean(body));

        let mut results = Vec::new();
        match kind {
            Macro::All => return self.decided(false, range.iter(), holds),
            Macro::Exists => return self.decided(true, range.iter(), holds),
            Macro::ExistsOne => {
                let mut count = 0;
                for element in range.iter() {
                    if holds(self, element)? {
                        count += 1;
                    }
                }
                return Ok(Datum::Bool(count == 1));
            }
            Macro::Filter => {
                for element in range.iter() {
                    if holds(self, element.clone())? {
                        self.budget.push(&mut results, element)?;
                    }
                }
            }
            Macro::Map => {
                for element in range.iter() {
                    let mapped = self.with(variable, element, |scope| {
                        let wanted = only_if.as_ref().map_or(Ok(true), |only_if| scope.boolean(only_if))?;
                        wanted.then(|| scope.evaluate(body)).transpose()
                    })?;
                    if let Some(mapped) = mapped {
                        self.budget.push(&mut results, mapped)?;
                    }
                }
            }
        }
        Ok(operators::list(results)?)
    }
}
