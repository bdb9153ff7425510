//! The variable `received`.
//!
//! Few processes receive anything between two observations, so the values of the others are reused.

use std::collections::BTreeMap;

use regatta_scenario::condition::Value;
use regatta_scenario::condition::value::{map, number, record};

use crate::behaviour::{Tallies, TallyCounts};

/// Makes the variable `received`.
#[derive(Default)]
pub struct Received {
    by_label: BTreeMap<String, Made>,
    /// `None` if it is outdated.
    all: Option<Value>,
}

/// The last value of a label, and the counts that it was made from.
struct Made {
    counts: TallyCounts,
    value: Value,
}

impl Received {
    /// The variable now.
    pub fn value(&mut self, tallies: &Tallies) -> Value {
        tallies.each_total(|label, counts| {
            if self.by_label.get(label).is_none_or(|made| made.counts != counts) {
                self.by_label.insert(label.to_owned(), Made { counts, value: value(&counts) });
                self.all = None;
            }
        });

        let entries = self.by_label.iter().map(|(label, made)| (label.as_str(), made.value.clone()));
        self.all.get_or_insert_with(|| map(entries)).clone()
    }
}

fn value(counts: &TallyCounts) -> Value {
    record([
        ("bytes", number(counts.bytes)),
        ("calls", number(counts.calls)),
        ("calls_failed", number(counts.calls_failed)),
        ("calls_overdue", number(counts.calls_overdue)),
        ("calls_timed_out", number(counts.calls_timed_out)),
        ("corrupt", number(counts.corrupt)),
        ("duplicates", number(counts.duplicates)),
        ("gaps", number(counts.gaps)),
        ("messages", number(counts.messages)),
        ("out_of_order", number(counts.out_of_order)),
        ("senders", number(counts.senders)),
        ("uninvited", number(counts.uninvited)),
    ])
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_count_has_its_name() {
        let mut counts = json!(TallyCounts::default());
        for (count, number) in counts.as_object_mut().expect("a struct").values_mut().zip(1..) {
            *count = json!(number);
        }
        let read: TallyCounts = serde_json::from_value(counts.clone()).expect("all counts are there");
        assert_eq!(value(&read), Value::from(&counts));
    }
}
