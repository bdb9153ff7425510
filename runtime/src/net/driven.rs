//! What the network loop drives: an engine behind a lock, with queues in front of it.

use std::collections::VecDeque;
use std::io;
use std::task::Context;
use std::time::{Duration, Instant};

use regatta_proto::route::{Route, StreamCommand, StreamEvent};

use super::socket::Received;

/// A node as its network loop sees it.
pub(crate) trait Driven: Send + Sync + 'static {
    /// Stores the waker that is woken when something is queued.
    fn register(&self, cx: &Context<'_>);

    /// Takes datagrams from the front until about `max_signals` signals are delivered. Returns how many were, plus the
    /// requests to spawn.
    fn receive(&self, now: Instant, datagrams: &mut VecDeque<Received>, max_signals: usize) -> usize;

    /// Roughly how many frames are queued.
    fn queued(&self) -> usize;

    /// The number of connected peers.
    fn peers(&self) -> usize;

    /// Takes the queued frames and handles the timers that are due.
    fn prepare(&self, now: Instant);

    /// Appends the next datagrams to send to `buffer`.
    fn transmit(
        &self,
        now: Instant,
        max_segments: usize,
        buffer: &mut Vec<u8>,
    ) -> Option<quinn_proto::Transmit>;

    /// What the socket has to do next with its TCP streams.
    fn stream_command(&self) -> Option<(Route, StreamCommand)> {
        None
    }

    /// Something has happened to a TCP stream.
    fn stream_event(&self, _now: Instant, _route: Route, _event: StreamEvent) {}

    /// The socket has refused so many TCP streams.
    fn streams_refused(&self, _count: u64) {}

    /// When the next timer is due.
    fn timeout(&self) -> Option<Instant>;

    /// Runs the work that [`receive`](Self::receive) and [`prepare`](Self::prepare) have deferred because it
    /// must not run under a lock.
    fn run_deferred(&self);

    /// Calls `deliver`, then runs on this thread the processes that it woke, within bounds. The caller holds
    /// no lock. Also returns whether woken processes are still waiting to run.
    ///
    /// Until the next [`prepare`](Self::prepare), which takes whatever is queued, queueing does not wake the
    /// loop.
    ///
    /// `deliver` may also return a number of polls. If processes are left after so many, `midway` is called before they run.
    fn run_woken<T>(&self, deliver: impl FnOnce() -> (T, Option<u32>), midway: impl FnOnce()) -> (T, bool);

    /// Until the next [`prepare`](Self::prepare), queueing does not wake the loop: the caller keeps looking.
    fn stay_awake(&self);

    /// Whether the node has shut down and has nothing left to send.
    fn is_finished(&self) -> bool;

    /// Starts the shutdown unless it has been started. Returns a time at which all of its timers are due.
    fn leave(&self) -> Instant;

    /// The loop has ended and the socket is closed.
    fn ended(&self);

    /// The fallback driver has taken over.
    fn fallback_started(&self);

    /// The fallback driver has worked for this long. It says so each second, and with `None` at its end.
    fn fallback_lasts(&self, _time: Option<Duration>) {}

    /// A turn that received or sent something has taken this long.
    fn worked(&self, _time: Duration) {}

    /// The spinner has taken over.
    fn spinner_started(&self);

    /// The socket failed for good.
    fn socket_failed(&self, error: &io::Error);
}
