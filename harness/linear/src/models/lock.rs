//! A lock.

use serde::{Deserialize, Serialize};

use super::{Reply, fits};
use crate::model::{Model, Observed};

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

    /// Only a second attempt can show two holders.
    fn lacks_evidence(&self, operations: &[Observed<'_, LockInput, Reply<()>>]) -> Option<&'static str> {
        let attempts = operations.iter().filter(|it| matches!(it, (LockInput::Acquire, Some(_))));
        (attempts.count() < 2).then_some("no lock was acquired twice; let the clients take turns")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{History, Keyed, Undecided, Verdict, check};

    #[test]
    fn a_history_shows_nothing_until_one_lock_is_asked_for_twice() {
        let mut history = History::new();
        let mut acquire = |key: &str, reply| {
            let operation = history.invoke("ann", (key.to_owned(), LockInput::Acquire));
            history.answer(operation, reply);
            check(&Keyed(Lock), &history)
        };

        for key in ["x", "y"] {
            assert!(matches!(acquire(key, Reply::Done), Verdict::Unknown(Undecided::NoEvidence(_))));
        }
        assert!(matches!(acquire("y", Reply::Mismatch), Verdict::Linearizable));
    }
}
