//! A register with compare-and-set.

use std::fmt::Debug;
use std::hash::Hash;

use rustc_hash::FxHashSet;
use serde::{Deserialize, Serialize};

use super::shortcut::{Shortcut, Timed, check_last_writes};
use super::{Reply, fits, unanswered};
use crate::model::{Model, Observed};

/// One value that can be read, written, and replaced on a condition. By default it is empty at first.
#[derive(Debug, Clone)]
pub struct Register<T>(Option<T>);

/// An operation on a [`Register`].
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RegisterInput<T> {
    /// Answered by [`Reply::Value`] or [`Reply::Empty`].
    Read,
    /// Answered by [`Reply::Done`].
    Write(T),
    /// Compare-and-set: writes the second value if the register holds the first. Answered by [`Reply::Done`] or
    /// [`Reply::Mismatch`].
    Cas(Option<T>, T),
}

impl<T> Register<T> {
    /// A register that holds this value at first.
    pub const fn new(initial: T) -> Self {
        Self(Some(initial))
    }
}

impl<T> Default for Register<T> {
    fn default() -> Self {
        Self(None)
    }
}

impl<T: Clone + Eq + Hash + Debug> Model for Register<T> {
    type State = Option<T>;
    type Input = RegisterInput<T>;
    type Output = Reply<T>;

    fn initial(&self) -> Option<T> {
        self.0.clone()
    }

    fn step(
        &self,
        state: &Option<T>,
        input: &RegisterInput<T>,
        output: Option<&Reply<T>>,
    ) -> impl IntoIterator<Item = Option<T>> {
        let (right, next) = match input {
            RegisterInput::Read => (state.as_ref().into(), state.as_ref()),
            RegisterInput::Cas(expected, _) if expected != state => (Reply::Mismatch, state.as_ref()),
            RegisterInput::Write(value) | RegisterInput::Cas(_, value) => (Reply::Done, Some(value)),
        };
        fits(output, &right).then(|| next.cloned())
    }

    fn is_read(&self, input: &RegisterInput<T>, output: Option<&Reply<T>>) -> bool {
        matches!(input, RegisterInput::Read) || matches!(output, Some(Reply::Mismatch))
    }

    fn shortcut(&self, operations: &[Timed<'_, RegisterInput<T>, Reply<T>>]) -> Shortcut {
        check_last_writes(
            operations,
            self.0.as_ref(),
            |it| match (it.input, it.output) {
                (RegisterInput::Read, _) | (_, Some(Reply::Mismatch)) => None,
                (RegisterInput::Write(value) | RegisterInput::Cas(_, value), _) => Some(Some(value)),
            },
            |it| match (it.input, it.output?) {
                (RegisterInput::Read, Reply::Value(value)) => Some(Some(value)),
                (RegisterInput::Read, Reply::Empty) => Some(None),
                (RegisterInput::Cas(expected, _), Reply::Done) => Some(expected.as_ref()),
                _ => None,
            },
        )
    }

    /// Reads are not all that sees a value: a compare-and-set sees the one that it expects, and a mismatch sees any other.
    fn unseen(&self, operations: &[Observed<'_, RegisterInput<T>, Reply<T>>]) -> Vec<usize> {
        let mut seen = FxHashSet::default();
        for operation in operations {
            match operation {
                (_, Some(Reply::Mismatch)) => return Vec::new(),
                (_, Some(Reply::Value(value))) | (RegisterInput::Cas(Some(value), _), _) => {
                    seen.insert(value)
                }
                _ => continue,
            };
        }

        unanswered(operations, |input| match input {
            RegisterInput::Read => true,
            RegisterInput::Write(value) | RegisterInput::Cas(_, value) => !seen.contains(value),
        })
    }
}
