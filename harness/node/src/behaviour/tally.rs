//! What each process of a scenario received, counted.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use litemap::LiteMap;
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};

/// How long a call may go on after its timeout. It is in parts, because a pause of the node uses up only one.
const GRACE: [Duration; 5] = [Duration::from_millis(100); 5];

/// What one process received and did, counted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TallyCounts {
    /// Messages.
    pub messages: u64,
    /// Their bytes.
    pub(crate) bytes: u64,
    /// Processes that sent numbered messages.
    pub(crate) senders: u64,
    /// Messages that arrived after a later one of their sender, to this process or another on its node.
    pub out_of_order: u64,
    /// Messages with a wrong length or checksum.
    pub corrupt: u64,
    /// Numbered messages that arrived more than once.
    pub duplicates: u64,
    /// Numbers that were skipped and have not arrived since.
    pub gaps: u64,
    /// Exits over links that it had removed, and `Down`s of monitors that had ended.
    pub uninvited: u64,
    /// Calls that it made and that have ended.
    pub(crate) calls: u64,
    /// Calls without a reply by their deadline.
    pub(crate) calls_failed: u64,
    /// Those of them that ended with their timeout, and not with an earlier error.
    pub(crate) calls_timed_out: u64,
    /// Calls that went on long after their timeout.
    pub calls_overdue: u64,
}

impl TallyCounts {
    const fn add(&mut self, other: &Self) {
        self.messages += other.messages;
        self.bytes += other.bytes;
        self.senders += other.senders;
        self.out_of_order += other.out_of_order;
        self.corrupt += other.corrupt;
        self.duplicates += other.duplicates;
        self.gaps += other.gaps;
        self.uninvited += other.uninvited;
        self.calls += other.calls;
        self.calls_failed += other.calls_failed;
        self.calls_timed_out += other.calls_timed_out;
        self.calls_overdue += other.calls_overdue;
    }
}

/// The counts of one process, which change while it runs.
#[derive(Debug, Default)]
pub struct Tally(Mutex<TallyCounts>);

impl Tally {
    pub(crate) fn lock(&self) -> MutexGuard<'_, TallyCounts> {
        self.0.lock()
    }

    /// Awaits and counts a call that must end within `timeout`, at the latest with the error `timed_out`.
    pub(super) async fn call<T, E: PartialEq>(
        &self,
        timeout: Duration,
        timed_out: &E,
        call: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let (mut call, mut times) = (pin!(call), std::iter::once(timeout).chain(GRACE));
        let result = loop {
            let Some(time) = times.next() else {
                self.lock().calls_overdue += 1;
                break call.await;
            };
            if let Ok(result) = tokio::time::timeout(time, &mut call).await {
                break result;
            }
        };
        let mut counts = self.lock();
        counts.calls += 1;
        counts.calls_failed += u64::from(result.is_err());
        counts.calls_timed_out += u64::from(result.as_ref().err() == Some(timed_out));
        result
    }

    /// Messages so far.
    #[must_use]
    pub fn messages(&self) -> u64 {
        self.lock().messages
    }
}

/// The tallies of a run, by label.
#[derive(Debug, Default)]
pub struct Tallies(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// Of processes in this OS process.
    here: BTreeMap<String, Arc<Tally>>,
    /// Copies of tallies in other OS processes, for loads that wait for them.
    mirrored: BTreeMap<String, Arc<Tally>>,
    /// What other OS processes reported, by the start of a node.
    elsewhere: LiteMap<u64, BTreeMap<String, TallyCounts>>,
}

impl Tallies {
    /// The tally of a process in this OS process.
    pub(super) fn of(&self, label: &str) -> Arc<Tally> {
        self.0.lock().here.entry(label.to_owned()).or_default().clone()
    }

    /// The tally of a process wherever it is, if it is known here.
    pub(crate) fn find(&self, label: &str) -> Option<Arc<Tally>> {
        let state = self.0.lock();
        state.here.get(label).or_else(|| state.mirrored.get(label)).cloned()
    }

    /// Updates the copy of a tally in another OS process, for a load that waits for it.
    pub(crate) fn mirror(&self, label: &str, counts: TallyCounts) {
        let tally = self.0.lock().mirrored.entry(label.to_owned()).or_default().clone();
        let mut held = tally.lock();
        // Several threads of the harness send counts, so older ones can arrive later.
        if counts.messages >= held.messages {
            *held = counts;
        }
    }

    /// The counts of this OS process.
    pub(super) fn here(&self) -> BTreeMap<String, TallyCounts> {
        self.0.lock().here.iter().map(|(label, tally)| (label.clone(), *tally.lock())).collect()
    }

    /// Replaces what one start of a node reported before.
    pub(super) fn import(&self, start: u64, counts: BTreeMap<String, TallyCounts>) {
        self.0.lock().elsewhere.insert(start, counts);
    }

    /// The counts of all OS processes together: the variable `received`.
    pub fn total(&self) -> BTreeMap<String, TallyCounts> {
        let mut total = self.here();
        for (label, counts) in self.0.lock().elsewhere.values().flatten() {
            total.entry(label.clone()).or_default().add(counts);
        }
        total
    }

    /// Calls `visit` with each entry of [`total`](Self::total), if possible without copying them.
    pub(crate) fn each_total(&self, mut visit: impl FnMut(&str, TallyCounts)) {
        let state = self.0.lock();
        if state.elsewhere.is_empty() {
            state.here.iter().for_each(|(label, tally)| visit(label, *tally.lock()));
        } else {
            drop(state);
            self.total().iter().for_each(|(label, counts)| visit(label, *counts));
        }
    }
}
