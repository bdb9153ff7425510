//! The isolation of transactions that append to lists and read them.
//!
//! The method is that of Kingsbury and Alvaro ("Elle: inferring isolation anomalies from experimental observations", 2020), and
//! the anomalies are those of Adya ("Weak consistency", 1999).
//!
//! 1. `lists` takes the order of each key's appends from its longest read, and reports the reads that fit no order.
//! 2. `dependencies` derives which transaction must come before which.
//! 3. `graph` finds a shortest cycle among the dependencies that a level counts.
//! 4. If snapshot isolation has none, `unread` searches for an order of the appends that no read shows.
//! 5. `cycle` names and explains what was found.
//!
//! If cycles violate several levels, the report takes the weakest level. No read has a predicate, so phantoms are not found.

#[cfg(test)]
mod brute_force_tests;
mod cycle;
mod dependencies;
mod graph;
mod lists;
#[cfg(test)]
mod tests;
mod unread;
#[cfg(test)]
mod unread_tests;

use std::fmt::Debug;
use std::hash::Hash;
use std::marker::PhantomData;

use serde::{Deserialize, Serialize};

pub(crate) use cycle::Cycle;
use dependencies::Dependencies;
use lists::Lists;
use unread::Found;

use crate::anomaly::Anomalies;
use crate::check::{STEPS_MAX, Undecided, Verdict};
use crate::history::History;
use crate::properties::Property;
use crate::violation::short;

/// Transactions on lists with keys of the type `K` and elements of the type `V`. All lists are empty at first.
///
/// An operation is the steps of one transaction. Its answer is the same steps, with the lists that were read. Each append to
/// a key needs an element of its own, except that a failed transaction may be repeated.
///
/// ```
/// use regatta_linear::Step::{Append, Read};
/// use regatta_linear::{History, Isolation, ListAppend, Property, Verdict};
///
/// // Each transaction finds the list empty that the other one appends to.
/// let mut history = History::new();
/// for steps in [vec![Read("x", vec![]), Append("y", 1)], vec![Read("y", vec![]), Append("x", 2)]] {
///     let transaction = history.invoke("ann", steps.clone());
///     history.answer(transaction, steps);
/// }
///
/// let verdict = ListAppend::new(Isolation::Serializable).judge(&history);
/// assert!(matches!(verdict, Verdict::Violation(it) if it.to_string().starts_with("write skew")));
/// ```
#[derive(Debug, Clone)]
pub struct ListAppend<K, V> {
    isolation: Isolation,
    has_stale_reads: bool,
    steps: PhantomData<fn(K, V)>,
}

/// A part of a transaction of [`ListAppend`].
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Step<K, V> {
    /// Adds an element at the end of the list with this key.
    #[serde(rename = "append")]
    Append(K, V),
    /// Reads the whole list with this key. The list counts only in the answer.
    #[serde(rename = "r")]
    Read(K, Vec<V>),
}

type Steps<K, V> = Vec<Step<K, V>>;

/// How far transactions are kept apart. Each level forbids all that the levels before it forbid.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Isolation {
    /// A transaction sees only its own appends and those of committed transactions.
    ReadCommitted,
    /// A transaction reads from one snapshot, and commits only if no list that it appends to has changed since.
    SnapshotIsolation,
    /// The transactions seem to run one at a time, in any order.
    Serializable,
    /// In that order, a transaction comes after all that had ended before it began.
    #[default]
    StrictSerializable,
}

impl Isolation {
    /// All of them, the weakest first.
    pub const ALL: &[Self] =
        &[Self::ReadCommitted, Self::SnapshotIsolation, Self::Serializable, Self::StrictSerializable];

    /// Its name on the command line and in a scenario file.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::ReadCommitted => "read-committed",
            Self::SnapshotIsolation => "snapshot-isolation",
            Self::Serializable => "serializable",
            Self::StrictSerializable => "strict-serializable",
        }
    }
}

impl<K, V> ListAppend<K, V> {
    /// Transactions that must have this isolation.
    #[must_use]
    pub const fn new(isolation: Isolation) -> Self {
        Self { isolation, has_stale_reads: false, steps: PhantomData }
    }

    /// Whether a read may lack appends that were confirmed before it began, as the read of a replica does. Otherwise an append is lost
    /// if the last read of its list lacks it. [`Isolation::StrictSerializable`] forbids such reads in any case.
    #[must_use]
    pub const fn stale_reads(mut self, are_allowed: bool) -> Self {
        self.has_stale_reads = are_allowed;
        self
    }
}

impl<K: Eq + Hash + Debug, V: Eq + Hash + Debug> Property for ListAppend<K, V> {
    type Input = Vec<Step<K, V>>;
    type Output = Vec<Step<K, V>>;

    fn judge(&self, history: &History<Self::Input, Self::Output>) -> Verdict {
        self.judge_within(history, STEPS_MAX)
    }
}

impl<K: Eq + Hash + Debug, V: Eq + Hash + Debug> ListAppend<K, V> {
    /// `steps_max` bounds the search for an order of unread appends.
    pub(crate) fn judge_within(
        &self,
        history: &History<Steps<K, V>, Steps<K, V>>,
        steps_max: u64,
    ) -> Verdict {
        let mut found = Anomalies::default();
        let lists = match Lists::new(&history.operations, &mut found) {
            Ok(lists) => lists,
            Err(unusable) => return Verdict::Unknown(Undecided::Unusable(unusable)),
        };
        let mut dependencies = Dependencies::new(&lists);
        if self.isolation == Isolation::StrictSerializable {
            dependencies.add_real_time(history);
        }

        // A correct history needs one graph. Otherwise the weakest level that is violated names the anomaly.
        let cycle_at =
            |level: &Isolation| Some(Cycle::new(*level, &dependencies.shortest_cycle(*level)?, &lists));
        if let Some(cycle) = cycle_at(&self.isolation) {
            let mut weaker = Isolation::ALL.iter().take_while(|level| **level != self.isolation);
            let at_weaker_level = weaker.find_map(cycle_at);
            if at_weaker_level.is_none() && self.isolation == Isolation::StrictSerializable {
                found.advice = Some(IF_NOT_STRICT);
            }
            found.cycles.push(at_weaker_level.unwrap_or(cycle));
        }

        // At the other levels a transaction is one node, so each order of a graph without cycles orders the appends too.
        let mut undecided = None;
        if self.isolation == Isolation::SnapshotIsolation && found.is_empty() {
            match unread::search(&lists, &dependencies, steps_max) {
                Found::Order => {}
                Found::NoOrder(refutation) => found.cycles = Cycle::cases(&refutation, &lists),
                Found::Bound(append) => {
                    let key = short(lists.lists[lists.appends[append].list].key);
                    undecided = Some(Undecided::UnreadAppends { key });
                }
            }
        }

        // The weaker levels let such a transaction count as the last one. But a loss is what crashes and fail-overs cause most.
        if !self.has_stale_reads && found.is_empty() {
            lists.report_losses(&mut found);
            found.advice = (!found.is_empty()).then_some(IF_STALE);
        }
        if let Some(why) = undecided.filter(|_| found.is_empty()) {
            return Verdict::Unknown(why);
        }

        let has_evidence = lists.reads.iter().any(|read| read.of_others > 0);
        let if_none = "no transaction has read what another one appended; use fewer keys, and more reads";
        found.verdict(history, has_evidence, if_none)
    }
}

const IF_STALE: &str = "if reads may lag, as on a replica, set `stale_reads = true`, or pass `--stale-reads`";
const IF_NOT_STRICT: &str = "if the order need not follow real time, set `isolation = \"serializable\"`, or pass `--isolation serializable`";
