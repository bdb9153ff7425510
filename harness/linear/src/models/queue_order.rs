//! Decides the history of a queue in O(n log n), by matching each dequeue with an enqueue.
//!
//! With distinct values, a history is linearizable unless a value is dequeued without an enqueue, or twice, or ahead of an
//! earlier value, or the queue is found empty while it has some value all the time (Henzinger, Sezgin and Vafeiadis,
//! "Aspect-oriented linearizability proofs", 2013). Equal values are matched in the order of their invocations. That is a guess,
//! so it can only show that an order exists.

use std::collections::VecDeque;
use std::hash::Hash;

use rustc_hash::FxHashMap;

use super::shortcut::{Refutation, Shortcut, Timed};
use super::{QueueInput, Reply};
use crate::history::NEVER;

type Operation<'a, T> = Timed<'a, QueueInput<T>, Reply<T>>;

/// The time in which a value is surely in the queue: from the answer to its enqueue until the invocation of its dequeue.
#[derive(Clone, Copy)]
struct Stay {
    enqueue: usize,
    from: usize,
    until: usize,
}

pub(super) fn decide<T: Eq + Hash>(operations: &[Operation<'_, T>]) -> Shortcut {
    let mut enqueues: FxHashMap<&T, VecDeque<usize>> = FxHashMap::default();
    for (index, operation) in operations.iter().enumerate() {
        match (operation.input, operation.output) {
            (QueueInput::Enqueue(value), None | Some(Reply::Done)) => {
                enqueues.entry(value).or_default().push_back(index);
            }
            (QueueInput::Dequeue, None | Some(Reply::Value(_) | Reply::Empty)) => {}
            _ => return Shortcut::Undecided,
        }
    }
    let are_distinct = enqueues.values().all(|equal| equal.len() == 1);

    // The dequeue of each enqueue, and the reverse.
    let mut partners = vec![None; operations.len()];
    for (index, operation) in operations.iter().enumerate() {
        let Some(Reply::Value(value)) = operation.output else { continue };
        let Some(enqueue) = enqueues.get_mut(value).and_then(VecDeque::pop_front) else {
            let reason = "that value is dequeued more often than it was enqueued";
            return Shortcut::Refuted(Refutation { unexplained: index, reason, witness: None });
        };
        partners[enqueue] = Some(index);
        partners[index] = Some(enqueue);
    }

    match refute(operations, &partners) {
        None => Shortcut::Linearizable,
        Some(refutation) if are_distinct => Shortcut::Refuted(refutation),
        Some(_) => Shortcut::Undecided,
    }
}

fn refute<T>(operations: &[Operation<'_, T>], partners: &[Option<usize>]) -> Option<Refutation> {
    let stays = stays(operations, partners);
    // The times in which the queue surely has some value.
    let mut joined = stays.clone();
    joined.dedup_by(|next, last| {
        let overlaps = next.from < last.until;
        if overlaps {
            last.until = next.until;
        }
        overlaps
    });
    let covering = |stays: &[Stay], from: usize, until: usize| {
        let last = stays[..stays.partition_point(|stay| stay.from < from)].last()?;
        (last.until > until).then_some(last.enqueue)
    };

    operations.iter().enumerate().find_map(|(index, dequeue)| {
        let (reason, witness) = match (dequeue.output?, partners[index]) {
            (Reply::Value(_), Some(enqueue)) if dequeue.answered < operations[enqueue].invoked => {
                ("that value was enqueued only later, by", enqueue)
            }
            (Reply::Value(_), Some(enqueue)) => (
                "the queue still had the earlier value of",
                covering(&stays, operations[enqueue].invoked, dequeue.answered)?,
            ),
            (Reply::Empty, _) => {
                ("the queue had not been empty since", covering(&joined, dequeue.invoked, dequeue.answered)?)
            }
            _ => return None,
        };
        Some(Refutation { unexplained: index, reason, witness: Some(witness) })
    })
}

/// The stays that lie within no other, so that both their starts and their ends ascend.
fn stays<T>(operations: &[Operation<'_, T>], partners: &[Option<usize>]) -> Vec<Stay> {
    let mut confirmed: Vec<usize> = (0..operations.len())
        .filter(|index| matches!(operations[*index].output, Some(Reply::Done)))
        .collect();
    confirmed.sort_by_key(|index| operations[*index].answered);

    // An unanswered dequeue may have taken a value that no answer shows. It helps most if it takes the oldest.
    let mut unanswered =
        operations.iter().filter(|it| matches!((it.input, it.output), (QueueInput::Dequeue, None)));
    let mut stays: Vec<Stay> = Vec::new();
    for enqueue in confirmed {
        let dequeue = partners[enqueue].map(|index| &operations[index]).or_else(|| unanswered.next());
        let from = operations[enqueue].answered;
        let until = dequeue.map_or(NEVER, |it| it.invoked);
        if from < until && stays.last().is_none_or(|last| last.until < until) {
            stays.push(Stay { enqueue, from, until });
        }
    }
    stays
}
