//! Conditions of scenario files: CEL expressions over the cluster as observed.
//!
//! A condition is compiled once and checked against the shape of an observation, so that a misspelt variable or field
//! is found before anything runs. It is then evaluated for each observation, and a failing one is explained part by
//! part. The result depends on the observation alone.
//!
//! | File | Job |
//! |---|---|
//! | `parse` | turns text into an `expression` |
//! | `shape` | the fields of an observation, and the check of an expression against them |
//! | `evaluate` | computes the `value` of an expression |
//! | `explain` | shows the value of each part |

mod evaluate;
mod explain;
mod expression;
mod observation;
mod parse;
mod shape;
pub mod value;

use std::fmt;
use std::sync::Arc;

use thiserror::Error;

use evaluate::Scope;
use expression::Expression;

use crate::diagnostic::Problem;

pub use evaluate::NoValue;
pub use explain::{Explanation, LINES_MAX};
pub use observation::Observation;
pub use shape::{Ids, fields};
pub use value::Value;

/// The variables of conditions.
pub fn variables() -> impl Iterator<Item = &'static str> {
    shape::variables().map(|(name, _)| name)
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

impl Condition {
    /// Compiles `source`. `steps.<id>`, `faults.<id>` and `loads.<id>` must be among `ids`, which the scenario declares.
    ///
    /// # Errors
    /// All mistakes: syntax errors, unknown variables, fields and ids, and a value that is neither true nor false.
    pub fn compile(source: &str, ids: &Ids) -> Result<Self, Vec<Problem>> {
        Self::compiled(source, ids, true)
    }

    /// Compiles an expression that may have any value, to be [explained](Self::explain).
    ///
    /// # Errors
    /// As for [`compile`](Self::compile), but for the value.
    pub fn compile_value(source: &str, ids: &Ids) -> Result<Self, Vec<Problem>> {
        Self::compiled(source, ids, false)
    }

    fn compiled(source: &str, ids: &Ids, boolean: bool) -> Result<Self, Vec<Problem>> {
        let expression = parse::parse(source).map_err(|error| vec![error])?;
        let errors = shape::check(&expression, ids, boolean);
        if errors.is_empty() {
            Ok(Self { source: source.into(), expression: Arc::new(expression) })
        } else {
            Err(errors)
        }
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

    /// Whether the condition holds for `observation`.
    ///
    /// # Errors
    /// [`ConditionError`] when the condition has no value. Callers count it as not met: a step, load or
    /// process that it refers to may not exist yet.
    pub fn evaluate(&self, observation: &Observation) -> Result<bool, ConditionError> {
        Scope::new(observation).boolean(&self.expression).map_err(ConditionError)
    }

    /// The value of each part of the condition for `observation`. Reports print it below a condition that does not hold.
    #[must_use]
    pub fn explain(&self, observation: &Observation) -> Explanation {
        explain::explain(&self.source, &self.expression, Scope::new(observation))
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
