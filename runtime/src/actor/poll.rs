//! Polling a process.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context as Poller, Poll};

use futures_task::waker_ref;
use pin_project_lite::pin_project;
use regatta_proto::reason::ExitReason;
use tracing::level_filters::LevelFilter;

use super::cell::{ENDING, HELD, ProcessCell, STOP, Wakeup};
use super::process::IntoExitReason;
use super::{current, exit, foreign};
use crate::sync::atomic::Ordering;

/// The body of a process and its cell. Two words, so that it is passed in registers.
pub(crate) struct ProcessTask(Pin<Box<Running<dyn Future<Output = ExitReason> + Send>>>);

pin_project! {
    struct Running<F: ?Sized> {
        cell: Arc<ProcessCell>,
        #[pin]
        body: F,
    }
}

pin_project! {
    /// Converts the output of a body to an exit reason.
    struct Outcome<F> {
        #[pin]
        body: F,
    }
}

impl<F: Future<Output: IntoExitReason>> Future for Outcome<F> {
    type Output = ExitReason;

    #[inline]
    fn poll(self: Pin<&mut Self>, poller: &mut Poller<'_>) -> Poll<ExitReason> {
        self.project().body.poll(poller).map(IntoExitReason::into_exit_reason)
    }
}

impl ProcessTask {
    pub(crate) fn new<F>(cell: Arc<ProcessCell>, body: F) -> Self
    where
        F: Future<Output: IntoExitReason> + Send + 'static,
    {
        Self(Box::pin(Running { cell, body: Outcome { body } }))
    }

    pub(crate) fn cell(&self) -> &Arc<ProcessCell> {
        &self.0.cell
    }

    /// Polls the process once. If it is not over, `park` parks it, and the task is returned if it must run
    /// again.
    #[inline]
    pub(crate) fn run(mut self, park: impl FnOnce(Self) -> Option<Self>) -> Option<Self> {
        match self.turn() {
            None => park(self),
            Some(outcome) => {
                self.end(outcome);
                None
            }
        }
    }

    /// Drops the body and ends the process.
    pub(crate) fn end(self, outcome: ExitReason) {
        let cell = Arc::clone(self.cell());
        cell.set(ENDING);
        let current = current::enter(cell.pid());
        // A panic in a destructor is ignored, because the process ends anyway.
        foreign::discard([self]);
        drop(current);
        exit::finish(&cell, outcome);
    }

    /// Polls once. Returns the exit reason if the process is over.
    #[inline]
    fn turn(&mut self) -> Option<ExitReason> {
        let cell = &self.0.cell;
        if cell.has(STOP) {
            return Some(ExitReason::Killed);
        }
        if cell.has(HELD) {
            return None;
        }
        cell.own.wants_message.store(false, Ordering::Relaxed);
        let polled = self.poll();
        match polled {
            Poll::Pending if !self.cell().has(STOP) => None,
            Poll::Pending => Some(ExitReason::Killed),
            Poll::Ready(outcome) => Some(outcome),
        }
    }

    fn poll(&mut self) -> Poll<ExitReason> {
        // Even a disabled span costs a sixth of a round trip here. Comparing the level costs nothing.
        if LevelFilter::current() >= LevelFilter::DEBUG { self.poll_in_span() } else { self.poll_body() }
    }

    /// Polls in a span, so that the body's log lines have the pid.
    #[cold]
    fn poll_in_span(&mut self) -> Poll<ExitReason> {
        let _span = tracing::debug_span!("process", pid = %self.cell().pid()).entered();
        self.poll_body()
    }

    #[inline(always)]
    fn poll_body(&mut self) -> Poll<ExitReason> {
        let running = self.0.as_mut().project();
        let cell: &Arc<ProcessCell> = running.cell;
        let _current = current::enter(cell.pid());
        cell.own.running.store(true, Ordering::Relaxed);
        let waker = waker_ref(cell);
        let mut poller = Poller::from_waker(&waker);
        let polled = foreign::catch(|| running.body.poll(&mut poller));
        cell.own.running.store(false, Ordering::Relaxed);
        polled.unwrap_or_else(|panic| Poll::Ready(ExitReason::Panic(panic)))
    }
}

/// Ends a process that will not be polled again, because its executor is gone. If it is being polled now, the
/// poll ends it. If it is in a queue, clearing the queue does.
pub(crate) fn abandon(cell: &Arc<ProcessCell>) {
    let wakeup = cell.lock().stop(cell, ExitReason::Killed);
    if let Wakeup::Schedule(task, _) = wakeup {
        task.end(ExitReason::Killed);
    }
}
