//! What a history can be checked for, and three properties that take one pass over it: a set, a counter and a bank.

mod bank;
mod counter;
mod set;
#[cfg(test)]
mod tests;

pub use bank::{Bank, BankInput};
pub use counter::{Counter, CounterInput};
pub use set::{Set, SetInput};

use crate::check::{Verdict, check};
use crate::history::History;
use crate::model::Model;

/// Something that must hold in a history. The property of a [`Model`] is linearizability.
///
/// [`Set`], [`Counter`] and [`Bank`] need no search, so neither overlapping nor unanswered operations keep them from a verdict.
/// [`ListAppend`](crate::ListAppend) searches only under snapshot isolation, for an order of the appends that no read shows.
pub trait Property {
    /// An operation.
    type Input;
    /// The answer to an operation.
    type Output;

    /// Whether the history has the property.
    fn judge(&self, history: &History<Self::Input, Self::Output>) -> Verdict;

    /// The `:key` of an operation in Jepsen's format.
    fn exported_key(&self, _input: &Self::Input) -> Option<String> {
        None
    }
}

impl<M: Model> Property for M {
    type Input = M::Input;
    type Output = M::Output;

    fn judge(&self, history: &History<M::Input, M::Output>) -> Verdict {
        check(self, history)
    }

    fn exported_key(&self, input: &M::Input) -> Option<String> {
        self.key(input)
    }
}
