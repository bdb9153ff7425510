//! A queue: first in, first out.

use std::collections::VecDeque;
use std::fmt::Debug;
use std::hash::Hash;
use std::marker::PhantomData;

use rustc_hash::FxHashSet;
use serde::{Deserialize, Serialize};

use super::{Reply, Shortcut, Timed, fits, queue_order, unanswered};
use crate::model::{Model, Observed, hashed_bytes};

/// A queue without a limit, empty at first. Values leave it in the order in which they came.
///
/// A history with distinct values needs no search. With equal values, each pair of overlapping enqueues can double it.
#[derive(Debug, Clone)]
pub struct Queue<T>(PhantomData<fn(T)>);

/// An operation on a [`Queue`].
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum QueueInput<T> {
    /// Answered by [`Reply::Done`].
    Enqueue(T),
    /// Answered by [`Reply::Value`] or [`Reply::Empty`].
    Dequeue,
}

impl<T> Default for Queue<T> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<T: Clone + Eq + Hash + Debug> Model for Queue<T> {
    type State = VecDeque<T>;
    type Input = QueueInput<T>;
    type Output = Reply<T>;

    fn initial(&self) -> VecDeque<T> {
        VecDeque::new()
    }

    fn step(
        &self,
        state: &VecDeque<T>,
        input: &QueueInput<T>,
        output: Option<&Reply<T>>,
    ) -> impl IntoIterator<Item = VecDeque<T>> {
        match input {
            QueueInput::Enqueue(value) => {
                fits(output, &Reply::Done).then(|| state.iter().chain([value]).cloned().collect())
            }
            QueueInput::Dequeue => {
                fits(output, &state.front().into()).then(|| state.iter().skip(1).cloned().collect())
            }
        }
    }

    fn shortcut(&self, operations: &[Timed<'_, QueueInput<T>, Reply<T>>]) -> Shortcut {
        queue_order::decide(operations)
    }

    /// A value can take more room than it hashes.
    fn size(&self, state: &VecDeque<T>) -> usize {
        hashed_bytes(state).max(state.len() * size_of::<T>())
    }

    fn is_read(&self, _: &QueueInput<T>, output: Option<&Reply<T>>) -> bool {
        matches!(output, Some(Reply::Empty))
    }

    /// A value that no answer shows is still queued, or an unanswered dequeue took it. Then neither need have happened.
    fn unseen(&self, operations: &[Observed<'_, QueueInput<T>, Reply<T>>]) -> Vec<usize> {
        let dequeued = operations.iter().filter_map(|(_, output)| match output {
            Some(Reply::Value(value)) => Some(value),
            _ => None,
        });
        let dequeued: FxHashSet<&T> = dequeued.collect();

        unanswered(
            operations,
            |input| matches!(input, QueueInput::Enqueue(value) if !dequeued.contains(value)),
        )
    }
}
