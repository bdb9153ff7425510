//! A set that only grows: no element is lost, doubled or made up.

use std::fmt::Debug;
use std::hash::Hash;
use std::marker::PhantomData;

use rustc_hash::{FxHashMap, FxHashSet};
use serde::{Deserialize, Serialize};

use super::Property;
use crate::anomaly::{Anomalies, Anomaly};
use crate::check::Verdict;
use crate::history::{History, Operation};
use crate::models::Reply;
use crate::violation::whole;

/// A set that is empty at first, and only grows.
///
/// No read may have an element twice, or an element that no client can have added by then. The read that begins last must
/// have each element that was confirmed or read before it began. Earlier reads may be stale.
///
/// ```
/// use regatta_linear::{History, Property, Reply, Set, SetInput, Verdict};
///
/// let mut history = History::new();
/// let add = history.invoke("ann", SetInput::Add("order 7"));
/// history.answer(add, Reply::Done);
/// let read = history.invoke("bob", SetInput::Read);
/// history.answer(read, Reply::Value(vec!["order 7", "order 7"]));
///
/// let Verdict::Violation(violation) = Set::default().judge(&history) else { panic!("it is doubled") };
/// assert!(violation.to_string().starts_with("doubled elements"));
/// ```
#[derive(Debug, Clone)]
pub struct Set<T>(PhantomData<fn(T)>);

/// An operation on a [`Set`].
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SetInput<T> {
    /// Answered by [`Reply::Done`].
    Add(T),
    /// Answered by [`Reply::Value`] with all elements, in any order.
    Read,
}

type SetOperation<T> = Operation<SetInput<T>, Reply<Vec<T>>>;

impl<T> Default for Set<T> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<T: Eq + Hash + Debug> Property for Set<T> {
    type Input = SetInput<T>;
    type Output = Reply<Vec<T>>;

    fn judge(&self, history: &History<SetInput<T>, Reply<Vec<T>>>) -> Verdict {
        let operations = &history.operations;
        // The first add of each element that may have taken effect, or else one that has failed.
        let mut adds: FxHashMap<&T, &SetOperation<T>> = FxHashMap::default();
        for operation in operations {
            if let SetInput::Add(element) = &operation.input
                && adds.get(element).is_none_or(|add| add.has_failed())
            {
                adds.insert(element, operation);
            }
        }

        let mut found = Anomalies::default();
        let mut reported = FxHashSet::default();
        let mut report = |anomaly, element, describe: &dyn Fn() -> String| {
            if reported.insert((anomaly, element)) {
                found.add_listed(anomaly, format!("{}: {}", whole(element), describe()));
            }
        };

        let mut last = None;
        for read in operations.iter().filter(|it| it.input == SetInput::Read && it.output().is_some()) {
            let mut present = FxHashSet::default();
            let describe = || format!("read by {}", read.who());
            for element in shown_by(read) {
                if !present.insert(element) {
                    report(Anomaly::Doubled, element, &describe);
                }
                match adds.get(element) {
                    Some(add) if add.has_failed() => report(Anomaly::Refused, element, &|| {
                        format!("{}, although the add by {} failed", describe(), add.who())
                    }),
                    Some(add) if add.invoked.position < read.answered_at() => {}
                    _ => report(Anomaly::NeverWritten, element, &describe),
                }
            }
            last = Some((read, present));
        }

        let mut could_lose = false;
        if let Some((last, present)) = last {
            for earlier in operations.iter().filter(|it| it.answered_at() < last.invoked.position) {
                let verb = if earlier.input == SetInput::Read { "read" } else { "added" };
                let describe = || format!("{verb} by {}, and missing for {}", earlier.who(), last.who());
                for element in shown_by(earlier) {
                    could_lose = true;
                    if !present.contains(element) && adds.get(element).is_some_and(|add| !add.has_failed()) {
                        report(Anomaly::Lost, element, &describe);
                    }
                }
            }
        }
        found.verdict(
            history,
            could_lose,
            "no read was answered after a confirmed add; read the set at the end",
        )
    }
}

/// The elements that the set has, according to an answered operation.
fn shown_by<T>(operation: &SetOperation<T>) -> &[T] {
    match (&operation.input, operation.output()) {
        (SetInput::Add(element), _) => std::slice::from_ref(element),
        (SetInput::Read, Some(Reply::Value(elements))) => elements,
        (SetInput::Read, _) => &[],
    }
}
