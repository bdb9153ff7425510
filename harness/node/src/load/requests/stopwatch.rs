//! Times the named requests of one operation.
//!
//! The first request counts from when the operation was due, and each later request from the end of the one before. So the
//! times add up to that of the operation, and no wait is left out.

use std::sync::Arc;

use regatta_scenario::document::RequestTimes;

use crate::load::pacing::{Clock, Time};

pub(in crate::load) struct Stopwatch<'a> {
    time: &'a Time,
    /// When the next request is due.
    due: u64,
    /// Each name with its response time, which a lost request lacks.
    requests: Vec<(Arc<str>, Option<u64>)>,
}

impl<'a> Stopwatch<'a> {
    pub(super) const fn since(time: &'a Time, due: u64) -> Self {
        Self { time, due, requests: Vec::new() }
    }

    pub(super) fn end_request(&mut self, name: &Arc<str>, is_answered: bool) {
        let now = self.time.now();
        self.requests.push((name.clone(), is_answered.then_some(now.saturating_sub(self.due))));
        self.due = now;
    }

    pub(super) fn add_to(&self, times: &mut RequestTimes) {
        self.requests.iter().for_each(|(name, took_ns)| times.record(name, *took_ns));
    }
}
