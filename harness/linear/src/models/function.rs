//! A model from a function.

use std::fmt::{self, Debug};
use std::hash::Hash;
use std::marker::PhantomData;

use crate::model::Model;

/// A model that starts as `initial`. `apply` performs an operation on the state, and returns the only right answer.
///
/// ```
/// use regatta_linear::{Model, from_fn};
///
/// #[derive(Debug, PartialEq, Eq, Hash)]
/// struct Deposit {
///     account: u32,
///     amount: u64,
/// }
///
/// let account = from_fn(0, |balance: &mut u64, deposit: &Deposit| {
///     *balance += deposit.amount;
///     *balance
/// });
/// let bank = account.by_key(|deposit| deposit.account);
/// ```
pub const fn from_fn<S, I, O, F: Fn(&mut S, &I) -> O>(initial: S, apply: F) -> FromFn<S, I, F> {
    FromFn { initial, apply, input: PhantomData }
}

/// The model that [`from_fn`] returns.
pub struct FromFn<S, I, F> {
    initial: S,
    apply: F,
    input: PhantomData<fn(&I)>,
}

impl<S, I, O, F> Model for FromFn<S, I, F>
where
    S: Clone + Eq + Hash + Debug,
    I: Eq + Hash + Debug,
    O: PartialEq + Debug,
    F: Fn(&mut S, &I) -> O,
{
    type State = S;
    type Input = I;
    type Output = O;

    fn initial(&self) -> S {
        self.initial.clone()
    }

    fn step(&self, state: &S, input: &I, output: Option<&O>) -> impl IntoIterator<Item = S> {
        let mut next = state.clone();
        let right = (self.apply)(&mut next, input);
        output.is_none_or(|output| *output == right).then_some(next)
    }
}

impl<S: Debug, I, F> Debug for FromFn<S, I, F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FromFn").field("initial", &self.initial).finish_non_exhaustive()
    }
}
