//! The built-in models, and ways to make others: from a function, and once for each key.

mod function;
mod key_value;
mod keys;
mod lock;
mod queue;
mod queue_order;
mod register;
mod shortcut;
#[cfg(test)]
mod shortcut_tests;

use serde::{Deserialize, Serialize};

pub use function::{FromFn, from_fn};
pub use key_value::{KeyValue, KeyValueInput};
pub use keys::{ByKey, Keyed};
pub use lock::{Lock, LockInput};
pub use queue::{Queue, QueueInput};
pub use register::{Register, RegisterInput};
pub(crate) use shortcut::{Refutation, Shortcut, Timed};

/// An answer of a built-in model.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Reply<T> {
    /// The value that was read or dequeued.
    Value(T),
    /// There was no value.
    Empty,
    /// The change was made.
    Done,
    /// A compare-and-set found another value, and changed nothing.
    Mismatch,
}

impl<T> From<Option<T>> for Reply<T> {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Empty, Self::Value)
    }
}

impl<T> Reply<T> {
    const fn as_ref(&self) -> Reply<&T> {
        match self {
            Self::Value(value) => Reply::Value(value),
            Self::Empty => Reply::Empty,
            Self::Done => Reply::Done,
            Self::Mismatch => Reply::Mismatch,
        }
    }
}

/// Whether an operation whose right answer is `right` can have had this one.
fn fits<T: PartialEq>(answer: Option<&Reply<T>>, right: &Reply<&T>) -> bool {
    answer.is_none_or(|answer| answer.as_ref() == *right)
}

/// The indices of the unanswered operations whose input `is_unseen`.
fn unanswered<I, O>(operations: &[crate::Observed<'_, I, O>], is_unseen: impl Fn(&I) -> bool) -> Vec<usize> {
    (0..operations.len())
        .filter(|index| operations[*index].1.is_none() && is_unseen(operations[*index].0))
        .collect()
}
