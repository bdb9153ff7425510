//! Waiting for the end of a process.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context as Poller, Poll, Waker};

use regatta_proto::reason::ExitReason;

use super::cell::{DONE, ProcessCell};
use super::foreign;

/// The wakers of tasks that wait for a process to end, by ascending key. Lives under the cell's lock.
#[derive(Default)]
pub(super) struct Joiners(Vec<(u64, Waker)>);

impl Joiners {
    /// Registers a waker under `key`, which the first call sets. Returns the waker that it replaces: the caller drops it
    /// after unlocking the cell.
    pub(super) fn register(&mut self, key: &mut Option<u64>, waker: Waker) -> Option<Waker> {
        let key = *key.get_or_insert_with(|| self.0.last().map_or(0, |(last, _)| last + 1));
        match self.0.binary_search_by_key(&key, |(key, _)| *key) {
            Ok(at) => Some(std::mem::replace(&mut self.0[at].1, waker)),
            Err(at) => {
                self.0.insert(at, (key, waker));
                None
            }
        }
    }

    pub(super) fn remove(&mut self, key: u64) -> Option<Waker> {
        let at = self.0.binary_search_by_key(&key, |(key, _)| *key).ok()?;
        Some(self.0.remove(at).1)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn wake_all(self) {
        self.0.into_iter().for_each(|(_, waker)| foreign::wake(waker));
    }
}

/// Completes when the process has ended and its links and monitors have been notified.
pub(super) struct Join<'a> {
    cell: &'a ProcessCell,
    key: Option<u64>,
}

impl<'a> Join<'a> {
    pub(super) fn new(cell: &'a ProcessCell) -> Self {
        Self { cell, key: None }
    }
}

impl Future for Join<'_> {
    type Output = ExitReason;

    fn poll(mut self: Pin<&mut Self>, poller: &mut Poller<'_>) -> Poll<ExitReason> {
        let Self { cell, key } = &mut *self;
        cell.join(key, poller.waker()).map_or(Poll::Pending, Poll::Ready)
    }
}

impl Drop for Join<'_> {
    fn drop(&mut self) {
        if let Some(key) = self.key
            && !self.cell.has(DONE)
        {
            self.cell.leave(key);
        }
    }
}
