//! A lock.

use serde::{Deserialize, Serialize};

use super::{Reply, fits};
use crate::model::Model;

/// A lock that is free at first. It has no owner, so any client may release it. Its state is whether it is held.
#[derive(Debug, Clone, Copy, Default)]
pub struct Lock;

/// An operation on a [`Lock`]. It is answered by [`Reply::Done`], or by [`Reply::Mismatch`] if the lock has that state already.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LockInput {
    /// Takes the free lock.
    Acquire,
    /// Frees the held lock.
    Release,
}

impl Model for Lock {
    type State = bool;
    type Input = LockInput;
    type Output = Reply<()>;

    fn initial(&self) -> bool {
        false
    }

    fn step(
        &self,
        is_held: &bool,
        input: &LockInput,
        output: Option<&Reply<()>>,
    ) -> impl IntoIterator<Item = bool> {
        let next = *input == LockInput::Acquire;
        let right = if next == *is_held { Reply::Mismatch } else { Reply::Done };
        fits(output, &right).then_some(next)
    }
}
