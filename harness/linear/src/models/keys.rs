//! A model once for each key. A history is linearizable if and only if that of each key is.

use std::fmt::Debug;

use super::{Shortcut, Timed};
use crate::model::{Model, Observed};

/// The model that [`Model::by_key`] returns. Keys differ if their `Debug` texts do.
#[derive(Debug, Clone)]
pub struct ByKey<M, F> {
    pub(crate) model: M,
    pub(crate) key: F,
}

/// A model whose inputs have no key, once for each key: an input is a key and an input of `M`.
///
/// ```
/// use regatta_linear::{History, Keyed, Register, RegisterInput, Reply, Verdict, check};
///
/// let mut history = History::new();
/// let write = history.invoke("ann", ("x".to_owned(), RegisterInput::Write(1)));
/// history.answer(write, Reply::Done);
/// let read = history.invoke("bob", ("y".to_owned(), RegisterInput::Read));
/// history.answer(read, Reply::Empty);
///
/// assert!(matches!(check(&Keyed(Register::default()), &history), Verdict::Linearizable));
/// ```
#[derive(Debug, Clone, Default)]
pub struct Keyed<M>(pub M);

impl<M: Model, K: Debug, F: Fn(&M::Input) -> K> Model for ByKey<M, F> {
    type State = M::State;
    type Input = M::Input;
    type Output = M::Output;

    fn initial(&self) -> M::State {
        self.model.initial()
    }

    fn step(
        &self,
        state: &M::State,
        input: &M::Input,
        output: Option<&M::Output>,
    ) -> impl IntoIterator<Item = M::State> {
        self.model.step(state, input, output)
    }

    fn key(&self, input: &M::Input) -> Option<String> {
        Some(joined(format!("{:?}", (self.key)(input)), self.model.key(input)))
    }

    fn is_read(&self, input: &M::Input, output: Option<&M::Output>) -> bool {
        self.model.is_read(input, output)
    }

    fn unseen(&self, operations: &[Observed<'_, M::Input, M::Output>]) -> Vec<usize> {
        self.model.unseen(operations)
    }

    fn size(&self, state: &M::State) -> usize {
        self.model.size(state)
    }

    fn shortcut(&self, operations: &[Timed<'_, M::Input, M::Output>]) -> Shortcut {
        self.model.shortcut(operations)
    }

    fn lacks_evidence(&self, operations: &[Observed<'_, M::Input, M::Output>]) -> Option<&'static str> {
        self.model.lacks_evidence(operations)
    }
}

impl<M: Model> Model for Keyed<M> {
    type State = M::State;
    type Input = (String, M::Input);
    type Output = M::Output;

    fn initial(&self) -> M::State {
        self.0.initial()
    }

    fn step(
        &self,
        state: &M::State,
        (_, input): &Self::Input,
        output: Option<&M::Output>,
    ) -> impl IntoIterator<Item = M::State> {
        self.0.step(state, input, output)
    }

    fn key(&self, (key, input): &Self::Input) -> Option<String> {
        Some(joined(key.clone(), self.0.key(input)))
    }

    fn is_read(&self, (_, input): &Self::Input, output: Option<&M::Output>) -> bool {
        self.0.is_read(input, output)
    }

    fn unseen(&self, operations: &[Observed<'_, Self::Input, M::Output>]) -> Vec<usize> {
        self.0.unseen(&without_keys(operations))
    }

    fn size(&self, state: &M::State) -> usize {
        self.0.size(state)
    }

    fn shortcut(&self, operations: &[Timed<'_, Self::Input, M::Output>]) -> Shortcut {
        let inner = operations.iter().map(|&Timed { input: (_, input), output, invoked, answered }| Timed {
            input,
            output,
            invoked,
            answered,
        });
        self.0.shortcut(&inner.collect::<Vec<_>>())
    }

    fn lacks_evidence(&self, operations: &[Observed<'_, Self::Input, M::Output>]) -> Option<&'static str> {
        self.0.lacks_evidence(&without_keys(operations))
    }
}

fn without_keys<'a, I, O>(operations: &[Observed<'a, (String, I), O>]) -> Vec<Observed<'a, I, O>> {
    operations.iter().map(|((_, input), output)| (input, *output)).collect()
}

/// A key together with that of the inner model, if that has keys too.
fn joined(outer: String, inner: Option<String>) -> String {
    match inner {
        Some(inner) => format!("{:?}", (outer, inner)),
        None => outer,
    }
}
