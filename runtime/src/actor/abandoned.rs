//! The calls from other nodes whose callers have given up.
//!
//! A caller that stops waiting sends a demonitor with the reference of its call. The request may be anywhere by then: in a
//! mailbox, or in a queue of the program. So the runtime remembers the reference, and a call that is waited for costs nothing.

use std::collections::{BTreeSet, VecDeque};

use regatta_proto::id::{Incarnation, Pid, Reference};

use crate::sync::Mutex;

#[derive(Default)]
pub(super) struct Abandoned(Mutex<Calls>);

type Call = (Incarnation, Reference);

#[derive(Default)]
struct Calls {
    all: BTreeSet<Call>,
    /// The same, the oldest first.
    order: VecDeque<Call>,
}

impl Abandoned {
    pub(super) fn note(&self, caller: Pid, reference: Reference) {
        let call = (caller.incarnation(), reference);
        let mut calls = self.0.lock();
        if calls.all.insert(call) {
            calls.order.push_back(call);
        }
        if calls.order.len() > CALLS_MAX
            && let Some(oldest) = calls.order.pop_front()
        {
            calls.all.remove(&oldest);
        }
    }

    pub(super) fn contains(&self, caller: Pid, reference: Reference) -> bool {
        self.0.lock().all.contains(&(caller.incarnation(), reference))
    }
}

/// A call that is forgotten counts as waited for.
const CALLS_MAX: usize = 65_535;

#[cfg(test)]
#[cfg(not(feature = "model"))]
mod tests {
    use super::*;

    #[test]
    fn the_latest_calls_are_remembered_for_their_own_node() {
        let [one, other] = [1, 2].map(|node| Pid::new(Incarnation::from_raw(node), 7));
        let abandoned = Abandoned::default();
        (1..=CALLS_MAX as u64 + 1).for_each(|call| abandoned.note(one, Reference::from_raw(call)));

        let has = |caller, call| abandoned.contains(caller, Reference::from_raw(call));
        assert_eq!([has(one, 1), has(one, 2), has(other, 2)], [false, true, false]);
    }
}
