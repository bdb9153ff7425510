//! The small requests of a running trial: when each is sent, and when it is answered.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

use super::Timeline;
use crate::workload::{self, PAYLOAD_BYTES};

/// How often the trial looks for the last replies.
const POLL: Duration = Duration::from_millis(5);

/// The times of all requests by their number, as in [`Timeline`].
pub(crate) struct Requests {
    /// Set by its first use, so that the time to set up the nodes makes no request late.
    begin: OnceLock<Instant>,
    sent_ns: Vec<AtomicU64>,
    answered_ns: Vec<AtomicU64>,
}

impl Requests {
    /// The requests that are due within `duration`.
    pub(crate) fn new(duration: Duration) -> Self {
        let never = || (0..Timeline::due_within(duration)).map(|_| AtomicU64::new(Timeline::NEVER)).collect();
        Self { begin: OnceLock::new(), sent_ns: never(), answered_ns: never() }
    }

    /// Notes that request `number` is about to be sent, and returns its body.
    pub(crate) fn sending(&self, number: usize) -> [u8; PAYLOAD_BYTES] {
        self.sent_ns[number].store(self.now_ns(), Relaxed);

        let mut body = [7; PAYLOAD_BYTES];
        body[..8].copy_from_slice(&(number as u64).to_le_bytes());
        body
    }

    /// Notes a reply. One that is not the body of a request answers none.
    pub(crate) fn answered(&self, reply: &[u8]) {
        let number = reply.first_chunk().map(|bytes| u64::from_le_bytes(*bytes) as usize);
        if reply.len() == PAYLOAD_BYTES
            && let Some(answered) = number.and_then(|number| self.answered_ns.get(number))
        {
            answered.store(self.now_ns(), Relaxed);
        }
    }

    /// Calls `send` with the number of each request when it is due, or at once if it is overdue.
    pub(super) fn pace(&self, mut send: impl FnMut(usize)) {
        // By default, the kernel may extend a sleep by 50 µs, which would count as latency.
        // SAFETY: a plain system call without pointers.
        unsafe { libc::prctl(libc::PR_SET_TIMERSLACK, 1 as libc::c_ulong) };

        for number in 0..self.sent_ns.len() {
            thread::sleep(Timeline::due(number).saturating_sub(self.begin().elapsed()));
            send(number);
        }
    }

    /// Waits until all requests are answered, but no longer than `patience` after the last one was due.
    pub(super) fn wait(&self, patience: Duration) -> Timeline {
        let deadline = Timeline::due(self.sent_ns.len()) + patience;
        let is_pending = |time: &AtomicU64| time.load(Relaxed) == Timeline::NEVER;
        while self.answered_ns.iter().any(is_pending) && self.begin().elapsed() < deadline {
            thread::sleep(POLL);
        }

        let read = |times: &[AtomicU64]| times.iter().map(|time| time.load(Relaxed)).collect();
        Timeline { sent_ns: read(&self.sent_ns), answered_ns: read(&self.answered_ns), end_ns: self.now_ns() }
    }

    fn begin(&self) -> Instant {
        *self.begin.get_or_init(Instant::now)
    }

    fn now_ns(&self) -> u64 {
        workload::elapsed_ns(self.begin())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_request_is_sent_without_replies_and_a_reply_answers_only_its_own() {
        let requests = Requests::new(Duration::from_millis(4));
        let mut bodies = Vec::new();
        requests.pace(|number| bodies.push(requests.sending(number)));

        requests.answered(&bodies[2]);
        requests.answered(&bodies[0][..8]);
        requests.answered(&[7; PAYLOAD_BYTES]);

        let timeline = requests.wait(Duration::ZERO);
        let happened = |times: &[u64]| times.iter().map(|ns| *ns != Timeline::NEVER).collect::<Vec<_>>();
        assert_eq!(happened(&timeline.sent_ns), [true; 4]);
        assert_eq!(happened(&timeline.answered_ns), [false, false, true, false]);
    }
}
