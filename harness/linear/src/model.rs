//! What a service does when its operations come one at a time.

use std::fmt::Debug;
use std::hash::{Hash, Hasher};

use crate::models::{ByKey, Shortcut, Timed};

/// A sequential model of a service.
///
/// [`from_fn`](crate::from_fn) makes one of a function. Implement the trait if an operation may have several answers, or to
/// give the search the hints [`is_read`](Self::is_read) and [`unseen`](Self::unseen).
///
/// ```
/// use regatta_linear::Model;
///
/// /// Hands out tokens. Each is higher than the one before, by any amount.
/// struct Tokens;
///
/// impl Model for Tokens {
///     type State = u64;
///     type Input = ();
///     type Output = u64;
///
///     fn initial(&self) -> u64 {
///         0
///     }
///
///     fn step(&self, highest: &u64, (): &(), token: Option<&u64>) -> impl IntoIterator<Item = u64> {
///         token.copied().filter(|token| token > highest)
///     }
/// }
/// ```
pub trait Model {
    /// What the service remembers. The search keeps many copies, and is faster the more of them are equal.
    type State: Clone + Eq + Hash + Debug;
    /// An operation.
    type Input: Eq + Hash + Debug;
    /// The answer to an operation.
    type Output: Debug;

    /// The state before the first operation.
    fn initial(&self) -> Self::State;

    /// The states that the operation can lead to from `state`; none if it cannot have this answer there.
    ///
    /// `output` is `None` for an operation without an answer. The search also considers that such an operation never took effect.
    fn step(
        &self,
        state: &Self::State,
        input: &Self::Input,
        output: Option<&Self::Output>,
    ) -> impl IntoIterator<Item = Self::State>;

    /// The key of an operation. Each key has a state of its own, and is checked by itself. By default there is one state.
    fn key(&self, _input: &Self::Input) -> Option<String> {
        None
    }

    /// A hint: whether the operation, with this answer, changes no state at all. A wrong `true` can change the verdict.
    fn is_read(&self, _input: &Self::Input, _output: Option<&Self::Output>) -> bool {
        false
    }

    /// A hint: the indices of unanswered operations that no answer can depend on, among all `operations` of one key. The
    /// search leaves them out, so a wrong index can change the verdict.
    fn unseen(&self, _operations: &[Observed<'_, Self::Input, Self::Output>]) -> Vec<usize> {
        Vec::new()
    }

    /// About how many bytes a copy of `state` takes. It counts towards the bound of the search, which keeps each state. By
    /// default it is the number of bytes that the state hashes.
    fn size(&self, state: &Self::State) -> usize {
        hashed_bytes(state)
    }

    /// What a built-in model can tell about the `operations` of one key without the search.
    #[doc(hidden)]
    fn shortcut(&self, _operations: &[Timed<'_, Self::Input, Self::Output>]) -> Shortcut {
        Shortcut::Undecided
    }

    /// Why the `operations` of one key could not have shown a fault, if a built-in model can tell.
    #[doc(hidden)]
    fn lacks_evidence(
        &self,
        _operations: &[Observed<'_, Self::Input, Self::Output>],
    ) -> Option<&'static str> {
        None
    }

    /// This model once for each key. Operations with different keys do not affect each other.
    fn by_key<K: Debug, F: Fn(&Self::Input) -> K>(self, key: F) -> ByKey<Self, F>
    where
        Self: Sized,
    {
        ByKey { model: self, key }
    }
}

/// An operation, and its answer if it has one.
pub type Observed<'a, I, O> = (&'a I, Option<&'a O>);

/// How many bytes a value gives to a hasher: a measure of its content, on the heap too.
pub(crate) fn hashed_bytes(value: &impl Hash) -> usize {
    struct Counter(usize);

    impl Hasher for Counter {
        fn write(&mut self, bytes: &[u8]) {
            self.0 += bytes.len();
        }

        fn finish(&self) -> u64 {
            self.0 as u64
        }
    }

    let mut counter = Counter(0);
    value.hash(&mut counter);
    counter.0
}
