//! What a built-in model can tell about the operations of one key without the search.

use std::hash::Hash;

use rustc_hash::FxHashMap;

use crate::history::NEVER;

/// An operation that has not failed, with the positions of its two ends among all events.
#[derive(Debug)]
pub struct Timed<'a, I, O> {
    pub(crate) input: &'a I,
    pub(crate) output: Option<&'a O>,
    pub(crate) invoked: usize,
    /// [`NEVER`] without an answer.
    pub(crate) answered: usize,
}

/// The result of a shortcut.
#[derive(Debug)]
pub enum Shortcut {
    /// Some order explains all answers.
    Linearizable,
    /// No order does.
    Refuted(Refutation),
    /// Only the search can tell.
    Undecided,
}

/// An answer that no order explains. Operations are indices.
#[derive(Debug)]
pub struct Refutation {
    pub(crate) unexplained: usize,
    /// A sentence about it, which leads up to the witness.
    pub(crate) reason: &'static str,
    pub(crate) witness: Option<usize>,
}

/// Looks for an answer that needs another last write than it can have had.
///
/// `writes` is what an operation writes if it takes effect, and `initial` counts as written before all operations. `needs` lists
/// the writes of which one must be the last before an answered operation; none if any write will do.
pub(super) fn check_last_writes<'a, I, O, W: Eq + Hash, N: IntoIterator<Item = W>>(
    operations: &[Timed<'a, I, O>],
    initial: W,
    writes: impl Fn(&Timed<'a, I, O>) -> Option<W>,
    needs: impl Fn(&Timed<'a, I, O>) -> N,
) -> Shortcut {
    let events =
        operations.iter().enumerate().flat_map(|(index, it)| [(it.invoked, index), (it.answered, index)]);
    let mut events: Vec<_> = events.filter(|(at, _)| *at != NEVER).collect();
    events.sort_unstable();

    // Until when each write that has begun can take effect.
    let mut deadlines = FxHashMap::from_iter([(initial, 0)]);
    // The confirmed write that began last: now, and at each invocation.
    let mut newest = None;
    let mut newest_before = vec![None; operations.len()];
    for (at, index) in events {
        let operation = &operations[index];
        if at == operation.invoked {
            newest_before[index] = newest;
            if let Some(write) = writes(operation) {
                let deadline = deadlines.entry(write).or_default();
                *deadline = operation.answered.max(*deadline);
            }
            continue;
        }

        let refuted = |reason, witness| Shortcut::Refuted(Refutation { unexplained: index, reason, witness });
        let witness: Option<usize> = newest_before[index];
        match needs(operation).into_iter().map(|write| deadlines.get(&write)).max() {
            Some(None) => return refuted("no operation can have written that value by then", None),
            Some(Some(deadline)) if witness.is_some_and(|it| *deadline < operations[it].invoked) => {
                return refuted("before it began, that value had been changed by", witness);
            }
            _ => {}
        }
        if writes(operation).is_some() {
            newest = newest.max(Some(index));
        }
    }
    Shortcut::Undecided
}
