//! A counter: each read lies between the least and the greatest sum that the adds allow.

use serde::{Deserialize, Serialize};

use super::Property;
use crate::anomaly::{Anomalies, Anomaly};
use crate::check::Verdict;
use crate::history::History;
use crate::models::Reply;

/// A number that clients add to. By default it is 0 at first.
///
/// A read must include each add that was confirmed before the read began. It may include the adds that overlap it or have no
/// answer. Any number between the least and the greatest such sum is accepted.
#[derive(Debug, Clone, Default)]
pub struct Counter {
    initial: i64,
}

/// An operation on a [`Counter`].
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum CounterInput {
    /// Answered by [`Reply::Done`]. The amount may be negative.
    Add(i64),
    /// Answered by [`Reply::Value`], or by [`Reply::Empty`] for 0.
    Read,
}

impl Counter {
    /// A counter that has this value at first.
    #[must_use]
    pub const fn new(initial: i64) -> Self {
        Self { initial }
    }
}

impl Property for Counter {
    type Input = CounterInput;
    type Output = Reply<i64>;

    fn judge(&self, history: &History<CounterInput, Reply<i64>>) -> Verdict {
        let mut begun = Sums::default();
        let mut confirmed = Sums::default();
        let mut confirmed_before = vec![Sums::default(); history.len()];
        let mut found = Anomalies::default();
        let mut could_lose = false;

        for (index, answer) in history.in_order() {
            let operation = &history.operations[index];
            match (&operation.input, answer) {
                (CounterInput::Add(amount), None) => begun.add(*amount),
                (CounterInput::Add(amount), Some(_)) => confirmed.add(*amount),
                (CounterInput::Read, None) => confirmed_before[index] = confirmed,
                (CounterInput::Read, Some(answer)) => {
                    let sure = confirmed_before[index];
                    could_lose |= sure != Sums::default();
                    let least = i128::from(self.initial) + sure.positive + begun.negative;
                    let most = i128::from(self.initial) + begun.positive + sure.negative;

                    let read = if let Reply::Value(read) = answer { i128::from(*read) } else { 0 };
                    let describe = |side, sum| {
                        format!("{} read {read}, but the adds give {side} {sum}", operation.who())
                    };
                    if read < least {
                        found.add(Anomaly::TooLow, || describe("at least", least));
                    } else if read > most {
                        found.add(Anomaly::TooHigh, || describe("at most", most));
                    }
                }
            }
        }
        let if_none = "no read was answered after a confirmed add; read the counter at the end";
        found.verdict(history, could_lose, if_none)
    }
}

/// The sums of some amounts, by their sign. No history is long enough to overflow them.
#[derive(Clone, Copy, Default, PartialEq)]
struct Sums {
    positive: i128,
    negative: i128,
}

impl Sums {
    fn add(&mut self, amount: i64) {
        self.positive += i128::from(amount.max(0));
        self.negative += i128::from(amount.min(0));
    }
}
