//! Why an expression has no value: what it reads is not there yet, or the condition has a mistake.

use thiserror::Error;

use super::budget::STEPS_MAX;
use super::datum::Datum;
use super::value::Value;

/// Why an expression has no value.
#[derive(Debug, Clone, PartialEq, Error)]
#[non_exhaustive]
pub enum NoValue {
    /// A map or record has no entry with this name.
    #[error("there is no `{0}`")]
    Missing(String),
    /// A list has no element with this index.
    #[error("the list has no element {0}")]
    OutOfBounds(i64),
    /// The value is of another type.
    #[error("{want} is needed, but the value is {}", Datum::from(.value).show())]
    WrongType {
        /// The type that is needed.
        want: &'static str,
        /// The value.
        value: Value,
    },
    /// The result does not fit.
    #[error("the result is not a number that fits into 64 bits")]
    Arithmetic,
    /// A whole number is divided by zero.
    #[error("a whole number is divided by zero")]
    DivisionByZero,
    /// An operator or function cannot use its operand, for this reason.
    #[error("{0}")]
    Unusable(String),
    /// The evaluation was given up.
    #[error("it takes more than {STEPS_MAX} steps")]
    TooCostly,
}

pub(super) const BOOLEAN: &str = "true or false";
pub(super) const NUMBER: &str = "a number";
pub(super) const WHOLE: &str = "a whole number";
pub(super) const TEXT: &str = "a text";
pub(super) const LIST: &str = "a list";
pub(super) const LIST_OR_MAP: &str = "a list or a map";

impl NoValue {
    /// `value` is not what is needed: `want`.
    pub(super) fn wrong(want: &'static str, value: &Datum) -> Self {
        match value.as_value() {
            Some(value) => Self::WrongType { want, value },
            None => Self::Unusable(format!("{want} is needed, but the value is {}", value.show())),
        }
    }

    /// Whether a correct condition can meet this while it waits: an entry, an element or a reply is not there yet, or a
    /// counter that it divides by is still 0. Everything else is a mistake in the condition.
    pub(super) const fn is_absence(&self) -> bool {
        matches!(
            self,
            Self::Missing(_)
                | Self::OutOfBounds(_)
                | Self::DivisionByZero
                | Self::WrongType { value: Value::Null, .. }
        )
    }
}
