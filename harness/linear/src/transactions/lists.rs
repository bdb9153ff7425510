//! What the reads say about each list: the order of its appends, and the anomalies that every level forbids.
//!
//! Transactions, lists, appends and reads refer to each other by their indices.

use std::fmt::Debug;
use std::hash::Hash;

use rustc_hash::{FxHashMap, FxHashSet};

use super::Step;
use crate::anomaly::{Anomalies, Anomaly};
use crate::history::Operation;
use crate::violation::short;

/// The elements of a list that a report shows. Reads of one list differ at their ends.
const SHOWN_MAX: usize = 3;

type Transaction<K, V> = Operation<Vec<Step<K, V>>, Vec<Step<K, V>>>;

/// The steps of a history, sorted by their keys.
pub(super) struct Lists<'a, K, V> {
    pub(super) transactions: &'a [Transaction<K, V>],
    /// For each transaction, whether it was answered or one of its appends was read.
    pub(super) is_committed: Vec<bool>,
    pub(super) lists: Vec<List<'a, K, V>>,
    pub(super) appends: Vec<Append<'a, V>>,
    /// Only those of answered transactions.
    pub(super) reads: Vec<Read<'a, V>>,
}

pub(super) struct List<'a, K, V> {
    pub(super) key: &'a K,
    /// In the order of their transactions.
    pub(super) appends: Vec<usize>,
    /// In the order of their transactions.
    pub(super) reads: Vec<usize>,
    /// The appends that its longest read shows. `None` if it has an anomaly, from which no dependency should be derived.
    pub(super) order: Option<Vec<usize>>,
    by_element: FxHashMap<&'a V, usize>,
}

pub(super) struct Append<'a, V> {
    pub(super) transaction: usize,
    pub(super) list: usize,
    pub(super) element: &'a V,
    /// The last read that was found to show it.
    pub(super) read_by: Option<usize>,
    /// The append before it of the same transaction to the same list.
    previous: Option<usize>,
    /// Whether another such append follows.
    is_intermediate: bool,
}

pub(super) struct Read<'a, V> {
    pub(super) transaction: usize,
    pub(super) list: usize,
    pub(super) elements: &'a [V],
    /// How many elements precede those that its own transaction had appended.
    pub(super) of_others: usize,
    /// Whether it ends with all that its transaction had appended.
    ends_with_own: bool,
}

impl<'a, K: Eq + Hash + Debug, V: Eq + Hash + Debug> Lists<'a, K, V> {
    /// The error says which transaction breaks the rules of the workload.
    pub(super) fn new(transactions: &'a [Transaction<K, V>], found: &mut Anomalies) -> Result<Self, String> {
        let is_committed = transactions.iter().map(|it| it.output().is_some()).collect();
        let mut all =
            Self { transactions, is_committed, lists: Vec::new(), appends: Vec::new(), reads: Vec::new() };

        let mut by_key = FxHashMap::default();
        for (index, transaction) in transactions.iter().enumerate() {
            let steps = transaction.output().unwrap_or(&transaction.input);
            if steps.len() != transaction.input.len()
                || !steps.iter().zip(&transaction.input).all(is_same_step)
            {
                return Err(format!(
                    "the transaction of {} ends with other steps than it began with; repeat them, and fill in the reads",
                    transaction.who()
                ));
            }
            for step in steps {
                let (Step::Append(key, _) | Step::Read(key, _)) = step;
                let list = *by_key.entry(key).or_insert_with(|| all.add_list(key));
                match step {
                    Step::Append(_, element) => all.add_append(index, list, element)?,
                    Step::Read(_, elements) if all.is_committed[index] => all.add_read(index, list, elements),
                    Step::Read(..) => {}
                }
            }
        }

        for list in 0..all.lists.len() {
            all.lists[list].order = all.order_of(list, found);
        }
        Ok(all)
    }

    /// Reports each append that the last read of its list lacks, although that read began after the append was confirmed.
    pub(super) fn report_losses(&self, found: &mut Anomalies) {
        for list in &self.lists {
            let Some(&last) = list.reads.last() else { continue };
            let reader = &self.transactions[self.reads[last].transaction];
            let present: FxHashSet<_> = self.reads[last].elements.iter().collect();

            for Append { transaction, element, .. } in
                list.appends.iter().map(|append| &self.appends[*append])
            {
                let writer = &self.transactions[*transaction];
                if writer.answered_at() < reader.invoked.position && !present.contains(element) {
                    let what = format!("{} of the key {}", short(element), short(list.key));
                    let case =
                        format!("{what}: appended by {}, and missing for {}", writer.who(), reader.who());
                    found.add_listed(Anomaly::Lost, case);
                }
            }
        }
    }

    fn add_list(&mut self, key: &'a K) -> usize {
        let by_element = FxHashMap::default();
        self.lists.push(List { key, appends: Vec::new(), reads: Vec::new(), order: None, by_element });
        self.lists.len() - 1
    }

    fn add_append(&mut self, transaction: usize, list: usize, element: &'a V) -> Result<(), String> {
        let previous = self.last_append(transaction, list);
        if let Some(previous) = previous {
            self.appends[previous].is_intermediate = true;
        }
        let append = self.appends.len();
        self.appends.push(Append {
            transaction,
            list,
            element,
            read_by: None,
            previous,
            is_intermediate: false,
        });

        let list = &mut self.lists[list];
        list.appends.push(append);
        let known = list.by_element.entry(element).or_insert(append);
        let first = &self.transactions[self.appends[*known].transaction];
        if first.has_failed() {
            *known = append;
        } else if *known != append && !self.transactions[transaction].has_failed() {
            return Err(format!(
                "{} is appended to the key {} by {}, and again by {}; give each append an element of its own",
                short(element),
                short(list.key),
                first.who(),
                self.transactions[transaction].who()
            ));
        }
        Ok(())
    }

    fn add_read(&mut self, transaction: usize, list: usize, elements: &'a [V]) {
        let mut own = self.last_append(transaction, list);
        let mut of_others = elements.len();
        while let Some(append) = own.map(|own| &self.appends[own])
            && elements[..of_others].last() == Some(append.element)
        {
            of_others -= 1;
            own = append.previous;
        }
        self.lists[list].reads.push(self.reads.len());
        self.reads.push(Read { transaction, list, elements, of_others, ends_with_own: own.is_none() });
    }

    /// The last append so far of the transaction that is being added.
    fn last_append(&self, transaction: usize, list: usize) -> Option<usize> {
        self.lists[list].appends.last().copied().filter(|it| self.appends[*it].transaction == transaction)
    }

    /// Reports the first anomaly of each read. `None` if there is any.
    fn order_of(&mut self, list: usize, found: &mut Anomalies) -> Option<Vec<usize>> {
        let mut order = Vec::new();
        let mut longest = None;
        let mut is_sound = true;
        for read in self.lists[list].reads.clone() {
            let shown = self.appends_in(read).and_then(|shown| {
                match longest.zip(shown.iter().zip(&order).find(|(own, other)| own != other)) {
                    Some((longest, (own, other))) => Err(self.incompatible(*own, longest, *other)),
                    None => Ok(shown),
                }
            });
            match shown {
                Ok(shown) if shown.len() > order.len() => {
                    order = shown;
                    longest = Some(read);
                }
                Ok(_) => {}
                Err((anomaly, why)) => {
                    is_sound = false;
                    let reader = &self.transactions[self.reads[read].transaction];
                    found.add(anomaly, || format!("{} {}, {why}", reader.who(), self.read_text(read)));
                }
            }
        }
        is_sound.then_some(order)
    }

    fn incompatible(&self, own: usize, other_read: usize, other: usize) -> (Anomaly, String) {
        let [own, other] = [own, other].map(|append| short(self.appends[append].element));
        let reader = self.transactions[self.reads[other_read].transaction].who();
        (Anomaly::IncompatibleOrders, format!("with {own} where {reader} read {other}"))
    }

    /// The appends that a read shows, or what is wrong with the read by itself.
    fn appends_in(&mut self, read: usize) -> Result<Vec<usize>, (Anomaly, String)> {
        let Read { transaction: reader, list, elements, of_others, ends_with_own } = self.reads[read];
        let mut shown = Vec::with_capacity(elements.len());
        for (place, element) in elements.iter().enumerate() {
            let wrong = |anomaly, why: &str| Err((anomaly, format!("but {} {why}", short(element))));
            let Some(&append) = self.lists[list].by_element.get(element) else {
                return wrong(Anomaly::NeverWritten, "was never appended to it");
            };
            let Append { transaction, read_by, previous, is_intermediate, .. } = self.appends[append];
            let writer = &self.transactions[transaction];

            if writer.has_failed() {
                return wrong(Anomaly::AbortedRead, &format!("is from {}, which failed", writer.who()));
            }
            if read_by == Some(read) {
                return wrong(Anomaly::Doubled, "was appended only once");
            }
            if previous.is_some_and(|previous| self.appends[previous].read_by != Some(read)) {
                return wrong(
                    Anomaly::TornAppends,
                    &format!("must follow an earlier append of {}", writer.who()),
                );
            }
            if ends_with_own && transaction == reader && place < of_others {
                return wrong(Anomaly::OwnAppends, "is from a later step of the same transaction");
            }
            if ends_with_own && is_intermediate && place + 1 == of_others {
                return wrong(
                    Anomaly::IntermediateRead,
                    &format!("is not the last append of {}", writer.who()),
                );
            }

            self.appends[append].read_by = Some(read);
            self.is_committed[transaction] = true;
            shown.push(append);
        }

        if !ends_with_own {
            return Err((Anomaly::OwnAppends, "which does not end with what it had appended".to_owned()));
        }
        Ok(shown)
    }
}

impl<K: Debug, V: Debug> Lists<'_, K, V> {
    /// A read as a part of a sentence.
    pub(super) fn read_text(&self, read: usize) -> String {
        let Read { list, elements, .. } = self.reads[read];
        format!("read the key {} as {}", short(self.lists[list].key), list_text(elements))
    }
}

/// The end of a list.
pub(super) fn list_text<V: Debug>(elements: &[V]) -> String {
    let (hidden, shown) = elements.split_at(elements.len().saturating_sub(SHOWN_MAX));
    let shown: Vec<String> = shown.iter().map(short).collect();
    format!("[{}{}]", if hidden.is_empty() { "" } else { "…, " }, shown.join(", "))
}

fn is_same_step<K: Eq, V: Eq>(steps: (&Step<K, V>, &Step<K, V>)) -> bool {
    match steps {
        (Step::Read(one, _), Step::Read(other, _)) => one == other,
        (one, other) => one == other,
    }
}
