//! Decides whether overlapping operations on a register are linearizable: whether some sequential order, in
//! which each operation takes effect between its invocation and its response, explains all results (Herlihy and
//! Wing, 1990).
//!
//! The search is that of Wing and Gong ("Testing and verifying concurrent objects", 1993): pick any operation
//! that was invoked before the first response among those left, apply it, go on with the rest. Configurations
//! that were visited before are skipped, as Lowe proposes ("Testing for linearizability", 2017).

use std::collections::{HashMap, HashSet};

/// One operation on the register. Times are positions in the history.
#[derive(Debug, Clone, Copy)]
pub(super) struct Operation {
    /// When it was invoked.
    pub(super) invoked: usize,
    /// When its response arrived. An operation without one took effect at any time after its invocation, or
    /// never.
    pub(super) responded: Option<usize>,
    pub(super) call: Call,
}

/// What an operation did.
#[derive(Debug, Clone, Copy)]
pub(super) enum Call {
    /// It read this value.
    Read(u64),
    /// It wrote this value.
    Write(u64),
}

impl Call {
    /// The register's next value, or `None` if the register would have answered differently.
    fn apply(self, value: u64) -> Option<u64> {
        match self {
            Self::Read(read) => (read == value).then_some(value),
            Self::Write(written) => Some(written),
        }
    }
}

/// The operations that are applied so far, and the resulting value.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
struct Configuration {
    /// All complete operations before this one are applied.
    next: usize,
    /// Complete operations behind it that are applied too, in ascending order.
    ahead: Vec<usize>,
    /// Operations without a response that are applied, in ascending order.
    pending: Vec<usize>,
    value: u64,
}

/// Whether operations on a register that starts as 0 are linearizable.
pub(super) fn is_linearizable(operations: &[Operation]) -> bool {
    let mut sorted = with_deadlines(operations);
    sorted.sort_by_key(|operation| operation.invoked);
    let (complete, pending): (Vec<_>, Vec<_>) =
        sorted.into_iter().partition(|operation| operation.responded.is_some());
    let first = Configuration::default();
    let (mut visited, mut open) = (HashSet::from([first.clone()]), vec![first]);
    while let Some(at) = open.pop() {
        if at.next == complete.len() {
            return true;
        }
        let (candidates, first_response) = at.candidates(&complete);
        // Complete operations are pushed last and tried first: most histories are explained without the
        // others.
        let late = (0..pending.len()).filter(|index| {
            pending[*index].invoked < first_response && at.pending.binary_search(index).is_err()
        });
        let late = late.filter_map(|index| {
            let mut next = Configuration { value: pending[index].call.apply(at.value)?, ..at.clone() };
            insert(&mut next.pending, index);
            Some(next)
        });
        let in_time = candidates.iter().rev().filter_map(|&index| {
            let mut next = Configuration { value: complete[index].call.apply(at.value)?, ..at.clone() };
            insert(&mut next.ahead, index);
            while next.ahead.first() == Some(&next.next) {
                next.ahead.remove(0);
                next.next += 1;
            }
            Some(next)
        });
        for next in late.chain(in_time) {
            if visited.insert(next.clone()) {
                open.push(next);
            }
        }
    }
    false
}

/// The same operations, in which a write without a response has the first response that shows its value, if no other
/// write explains that. The search would otherwise carry each such write along to the end of the history.
fn with_deadlines(operations: &[Operation]) -> Vec<Operation> {
    // The register starts as if 0 had been written.
    let mut writes = HashMap::from([(0, 1_usize)]);
    let mut first_read: HashMap<u64, usize> = HashMap::new();
    for operation in operations {
        match (operation.call, operation.responded) {
            (Call::Write(value), _) => *writes.entry(value).or_default() += 1,
            (Call::Read(value), Some(at)) => {
                first_read.entry(value).and_modify(|first| *first = at.min(*first)).or_insert(at);
            }
            (Call::Read(_), None) => {}
        }
    }

    let with_deadline = |operation: &Operation| match (operation.call, operation.responded) {
        (Call::Write(value), None) if writes[&value] == 1 => {
            let responded = first_read.get(&value).copied().filter(|at| *at > operation.invoked);
            Operation { responded, ..*operation }
        }
        _ => *operation,
    };
    operations.iter().map(with_deadline).collect()
}

impl Configuration {
    /// The complete operations that may take effect next, and the first response among all that are left.
    fn candidates(&self, complete: &[Operation]) -> (Vec<usize>, usize) {
        let (mut candidates, mut first_response) = (Vec::new(), usize::MAX);
        for (index, operation) in complete.iter().enumerate().skip(self.next) {
            if operation.invoked > first_response {
                break;
            }
            if self.ahead.binary_search(&index).is_err() {
                first_response = first_response.min(operation.responded.unwrap_or(usize::MAX));
                candidates.push(index);
            }
        }
        candidates.retain(|index| complete[*index].invoked < first_response);
        (candidates, first_response)
    }
}

fn insert(sorted: &mut Vec<usize>, index: usize) {
    let place = sorted.partition_point(|other| *other < index);
    sorted.insert(place, index);
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Tries every order of every subset that has all complete operations.
    fn by_brute_force(left: &[Operation], value: u64) -> bool {
        if left.iter().all(|operation| operation.responded.is_none()) {
            return true;
        }
        (0..left.len()).any(|index| {
            let mut rest = left.to_vec();
            let next = rest.remove(index);
            let in_order = rest.iter().all(|other| other.responded.is_none_or(|at| at > next.invoked));
            in_order && next.call.apply(value).is_some_and(|value| by_brute_force(&rest, value))
        })
    }

    fn operation() -> impl Strategy<Value = Operation> {
        let call = prop_oneof![(0..3_u64).prop_map(Call::Read), (0..3_u64).prop_map(Call::Write)];
        // Invocations are even and responses odd: no two of different kinds coincide.
        (0..8_usize, proptest::option::weighted(0.8, 0..6_usize), call).prop_map(|(invoked, takes, call)| {
            let responded = takes.map(|takes| 2 * (invoked + takes) + 1);
            Operation { invoked: 2 * invoked, responded, call }
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(2_000))]

        #[test]
        fn the_search_agrees_with_brute_force(operations in proptest::collection::vec(operation(), 0..7)) {
            prop_assert_eq!(is_linearizable(&operations), by_brute_force(&operations, 0));
        }
    }

    #[test]
    fn writes_that_were_read_are_not_carried_along_for_lack_of_a_response() {
        let pair = |number: usize| {
            let value = number as u64 + 1;
            let write = Operation { invoked: 3 * number, responded: None, call: Call::Write(value) };
            [
                write,
                Operation {
                    invoked: 3 * number + 1,
                    responded: Some(3 * number + 2),
                    call: Call::Read(value),
                },
            ]
        };
        let operations: Vec<_> = (0..10_000).flat_map(pair).collect();
        assert!(with_deadlines(&operations).iter().all(|operation| operation.responded.is_some()));
        assert!(is_linearizable(&operations));
    }

    #[test]
    fn a_long_history_takes_no_recursion_and_little_time() {
        let write = |number: usize| {
            let (client, turn) = (number % 3, number / 3);
            // Three clients overlap all the time.
            let invoked = 6 * turn + client;
            Operation { invoked, responded: Some(invoked + 5), call: Call::Write(number as u64) }
        };
        let operations: Vec<_> = (0..30_000).map(write).collect();
        assert!(is_linearizable(&operations));
    }
}
