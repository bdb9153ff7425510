//! Times the named requests of one operation.
//!
//! The first request counts from when the operation was due, and each later request from the end of the one before. So the
//! times add up to that of the operation, and no wait for the server is left out. The watch stands during the generator's own work.

use std::sync::Arc;

use regatta_scenario::document::RequestTimes;

use crate::load::pacing::{Clock, Time};

pub(in crate::load) struct Stopwatch<'a> {
    time: &'a Time,
    pub(super) company: Company,
    /// For how long it has stood.
    pub(super) stood: u64,
    /// The part of that time in which it has waited for another thread.
    pub(super) waited: u64,
    /// When the next request is due.
    due: u64,
    /// Each name with its response time, which a lost request lacks.
    requests: Vec<(Arc<str>, Option<u64>)>,
}

/// The other operations beside the one that is timed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Company {
    None,
    /// A fixed number.
    Closed,
    /// Those that a schedule begins, however long this one takes.
    Open,
}

impl<'a> Stopwatch<'a> {
    pub(super) const fn since(time: &'a Time, due: u64, company: Company) -> Self {
        Self { time, company, stood: 0, waited: 0, due, requests: Vec::new() }
    }

    /// What the time would be without the generator's work.
    pub(super) fn now(&self) -> u64 {
        self.time.now() - self.stood
    }

    pub(super) fn without<T>(&mut self, work: impl FnOnce() -> T) -> T {
        let begun = self.time.now();
        let result = work();
        self.stood += self.time.now() - begun;
        result
    }

    /// Waits for work of the generator.
    pub(super) async fn wait<T>(&mut self, work: impl Future<Output = T>) -> T {
        let begun = self.time.now();
        let result = work.await;

        let took = self.time.now() - begun;
        self.stood += took;
        self.waited += took;
        result
    }

    pub(super) fn end_request(&mut self, name: &Arc<str>, is_answered: bool) {
        let now = self.now();
        self.requests.push((name.clone(), is_answered.then_some(now.saturating_sub(self.due))));
        self.due = now;
    }

    pub(super) fn add_to(&self, times: &mut RequestTimes) {
        self.requests.iter().for_each(|(name, took_ns)| times.record(name, *took_ns));
    }
}
