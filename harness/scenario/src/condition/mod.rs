//! Conditions of scenario files: CEL expressions over the cluster as observed.
//!
//! A condition is compiled once and checked against the shape of an observation, so that a misspelt field, or a
//! comparison whose result is fixed, is found before anything runs. It is then evaluated for each observation, and a
//! failing one is explained part by part. The result depends on the observation alone. `docs/CONDITIONS.md` states the
//! language.
//!
//! The language has been compared with CEL's conformance suite, as cel-python 0.5.0 ships it. The files `basic`,
//! `comparisons`, `conversions`, `fields`, `fp_math`, `integer_math`, `lists`, `logic`, `macros`, `parse`, `plumbing`
//! and `string` have 791 cases without variables, messages, timestamps and durations. Conditions give the expected
//! value or an expected error in 781. The check refuses the other 10 for an unknown name or for mixed types, as in
//! `false && 32`.
//!
//! Conditions are more permissive than CEL. Kinds of numbers mix in arithmetic, where an `int` and a `uint` give an
//! `int`. `max`, `min`, `extract` and `encode` are built in, and every function is also a method. `string` accepts any value, and
//! `string(1.0)` is `'1.0'`. Every string literal may contain line breaks. `has(a.b)` is false if `a` is not a map.

// | Files | Job |
// |---|---|
// | `lex`, `parse` | turn text into an `expression` |
// | `value`, `observation` | the cluster as observed |
// | `shape`, `variables` | what is known about a value before a run; the fields of an observation |
// | `check` | finds the flaws of an expression |
// | `evaluate`, `operators`, `functions`, `pattern` | compute a `datum` within a `budget`, or say why there is `no_value` |
// | `coverage`, `vacuity` | which parts have had a value in a run, and which have tested nothing |
// | `reads`, `needs` | which variables and fields a condition names, and which parts of a value it needs |
// | `intervals` | whether the interval of a search decides the result |
// | `response` | expressions over an HTTP response |
// | `explain` | shows the value of each part |

mod budget;
mod check;
mod coverage;
mod datum;
mod evaluate;
mod explain;
mod expression;
mod functions;
mod intervals;
mod lex;
mod needs;
mod no_value;
mod observation;
mod operators;
mod parse;
mod pattern;
mod reads;
mod response;
mod shape;
mod vacuity;
pub mod value;
mod variables;

use std::fmt;
use std::sync::Arc;

use budget::STEPS_MAX;
use evaluate::Scope;
use expression::Expression;
use thiserror::Error;

use crate::diagnostic::Problem;
use crate::document::FigureInfo;

pub use check::Ids;
pub use explain::{Explanation, LINES_MAX};
pub use intervals::Undecided;
pub use needs::Needs;
pub use no_value::NoValue;
pub use observation::Observation;
pub use reads::{OF_CONNECTIONS, OF_MAILBOXES};
pub use response::{CheckCoverage, ResponseVariable};
pub use value::Value;
pub use variables::{field_paths, fields};

pub(crate) use check::{Declared, Wanted};
pub(crate) use coverage::Coverage;
pub(crate) use lex::quoted;

/// The variables of conditions.
pub fn variables() -> impl Iterator<Item = &'static str> {
    variables::all().map(|(name, _)| name)
}

/// A compiled condition. Cheap to clone. Conditions with the same source are equal.
#[derive(Clone)]
pub struct Condition {
    source: Arc<str>,
    expression: Arc<Expression>,
}

/// Why a condition is neither true nor false for an observation. It counts as not met.
#[derive(Debug, Clone, PartialEq, Error)]
#[error("the condition cannot be evaluated: {0}")]
pub struct ConditionError(NoValue);

impl ConditionError {
    /// Whether the evaluation was given up at its limit of steps. A caller that waits should not try again.
    #[must_use]
    pub const fn is_too_costly(&self) -> bool {
        matches!(self.0, NoValue::TooCostly)
    }

    /// Whether what is not there is a figure of a load, which it has only once it has ended.
    pub(crate) fn lacks_figure(&self) -> bool {
        matches!(&self.0, NoValue::Missing(name) if FigureInfo::all().any(|figure| figure.name == name))
    }

    /// The mistake in the condition; `None` if it only reads something that is not there yet.
    pub(crate) fn mistake(&self) -> Option<&NoValue> {
        Some(&self.0).filter(|why| !why.is_absence())
    }
}

/// A condition that can be evaluated, and what is wrong with it.
pub(crate) struct Compiled {
    pub(crate) condition: Condition,
    /// Mistakes in a file; warnings for a run that is repeated as it was.
    pub(crate) flaws: Vec<Problem>,
}

impl Condition {
    /// Compiles `source`. `steps.<id>`, `faults.<id>` and `loads.<id>` must be among `ids`, which the scenario declares.
    ///
    /// # Errors
    /// The first syntax error; or up to ten other mistakes: unknown variables, fields and ids, operands of the wrong
    /// type, comparisons whose result is fixed, and a value that is neither true nor false.
    pub fn compile(source: &str, ids: &Ids) -> Result<Self, Vec<Problem>> {
        Self::flawless(source, ids, Wanted::Condition)
    }

    /// Compiles an expression that may have any value, to be [explained](Self::explain).
    ///
    /// # Errors
    /// As for [`compile`](Self::compile), but for the value.
    pub fn compile_value(source: &str, ids: &Ids) -> Result<Self, Vec<Problem>> {
        Self::flawless(source, ids, Wanted::Value)
    }

    /// Compiles a condition of a file that declares these names.
    ///
    /// # Errors
    /// It is not an expression.
    pub(crate) fn compile_in(source: &str, declared: Declared<'_>) -> Result<Compiled, Problem> {
        Self::compiled(source, declared, Wanted::Condition)
    }

    fn flawless(source: &str, ids: &Ids, wanted: Wanted) -> Result<Self, Vec<Problem>> {
        let declared = Declared { ids, nodes: None, trusts: None };
        let Compiled { condition, flaws } =
            Self::compiled(source, declared, wanted).map_err(|error| vec![error])?;
        if flaws.is_empty() { Ok(condition) } else { Err(flaws) }
    }

    fn compiled(source: &str, declared: Declared<'_>, wanted: Wanted) -> Result<Compiled, Problem> {
        let expression = parse::parse(source)?;
        let flaws = check::check(source, &expression, declared, wanted);
        Ok(Compiled { condition: Self { source: source.into(), expression: Arc::new(expression) }, flaws })
    }

    /// The text of the condition.
    #[must_use]
    pub fn source(&self) -> &str {
        &self.source
    }

    /// The words of the condition. They include the names of all variables and fields that it uses.
    pub fn words(&self) -> impl Iterator<Item = &str> {
        self.source.split(|c: char| !c.is_alphanumeric() && c != '_')
    }

    /// The text `x` of each `'x' in ….states`.
    #[doc(hidden)]
    pub fn states(&self) -> impl Iterator<Item = &str> {
        quoted(&self.source).into_iter().filter_map(|place| {
            let rest = self.source[place.end..].trim_start().strip_prefix("in")?.trim_start();
            // The operand ends at the first operator or space outside of its own brackets.
            let mut depth = 0;
            let end = rest.find(|c: char| {
                let is_outside = depth == 0;
                depth += i32::from("([".contains(c)) - i32::from(")]".contains(c));
                is_outside && !c.is_alphanumeric() && !"_.([".contains(c)
            });
            let text = self.source[place].strip_prefix(['\'', '"'])?.trim_matches(['\'', '"']);
            rest[..end.unwrap_or(rest.len())].ends_with(".states").then_some(text)
        })
    }

    /// Whether the condition holds for `observation`.
    ///
    /// # Errors
    /// [`ConditionError`] when the condition has no value. Callers count it as not met: a step, load or
    /// process that it refers to may not exist yet.
    pub fn evaluate(&self, observation: &Observation) -> Result<bool, ConditionError> {
        Scope::new(observation, STEPS_MAX)
            .boolean(&self.expression)
            .map_err(|failure| ConditionError(failure.why))
    }

    /// The value of each part of the condition for `observation`. Reports print it below a condition that does not hold.
    #[must_use]
    pub fn explain(&self, observation: &Observation) -> Explanation {
        explain::explain(&self.source, &self.expression, Scope::new(observation, STEPS_MAX))
    }
}

impl PartialEq for Condition {
    fn eq(&self, other: &Self) -> bool {
        self.source == other.source
    }
}

impl Eq for Condition {}

impl fmt::Debug for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Condition({:?})", self.source)
    }
}

#[cfg(test)]
mod tests;
