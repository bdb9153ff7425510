//! The network loop: a task that carries datagrams and time between a socket and an engine.
//!
//! It is a single task, because each further task would cost a wake-up per datagram. What one poll does is a
//! [turn](super::turn). A poll that received at least two messages first lets the processes that they woke on
//! other workers run, once, so that their answers leave in the same datagrams; a single message is answered
//! at once. With nothing left to do, the loop looks again for a bounded time if that pays (`spin`), and then
//! sleeps.

use std::future::{Future, poll_fn};
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use tokio::task::coop::unconstrained;

use super::budget::DeliveryBudget;
use super::driven::Driven;
use super::fallback::FallbackDriver;
use super::payoff::Payoff;
use super::socket::Socket;
use super::spin::Spin;
use super::spinner::{Policy, Spinner};
use super::turn::{Arrived, Caller, LoopState, Sent};
use crate::clock::{Clock, Timer};

/// Messages from which on it pays to wait for the answers of processes on other workers.
const YIELD_MESSAGES: usize = 2;
/// A timeout that moves this far shows that the traffic has ended, so the timer would wake the node for nothing.
const POSTPONE_FROM: Duration = Duration::from_millis(50);

/// The loop over one socket.
pub(crate) struct Driver<D: Driven, S: Socket> {
    shared: Arc<LoopState<D, S>>,
    clock: Arc<dyn Clock>,
    timer: Box<dyn Timer>,
    /// What `timer` is set to. The next timeout moves with every datagram, so the timer follows it to a later
    /// time only beyond [`POSTPONE_FROM`]. If it fires early, it is set again.
    armed: Option<Instant>,
    yielded: bool,
    budget: DeliveryBudget,
    spin: Spin,
    /// Spins in place of this task on a runtime of several workers.
    spinner: Option<Spinner>,
    /// Whether to say goodbye when dropped before the end.
    goodbye: bool,
    /// Whether a poll is under way. A drop during a poll means that it panicked.
    polling: bool,
    /// Ends with the loop.
    fallback: Option<FallbackDriver>,
}

impl<D: Driven, S: Socket> Driver<D, S> {
    /// A loop that looks again for up to `spin` before it sleeps. The `timer` is one of `clock`.
    pub(crate) fn new(
        driven: D,
        socket: S,
        spin: Duration,
        clock: Arc<dyn Clock>,
        timer: Box<dyn Timer>,
    ) -> Self {
        let shared = Arc::new(LoopState::new(driven, socket));
        Self {
            shared,
            clock,
            timer,
            armed: None,
            yielded: false,
            budget: DeliveryBudget::default(),
            spin: Spin::new(spin),
            spinner: None,
            goodbye: true,
            polling: false,
            fallback: None,
        }
    }

    /// Whether the loop says goodbye to its peers when it is dropped before the end. Default `true`.
    pub(crate) fn goodbye(mut self, goodbye: bool) -> Self {
        self.goodbye = goodbye;
        self
    }

    /// Starts a thread that does the loop's work while processes hold all workers.
    ///
    /// # Errors
    /// The system cannot start a thread.
    pub(crate) fn with_fallback(mut self) -> io::Result<Self> {
        self.fallback = Some(FallbackDriver::start(&self.shared, self.clock.clone())?);
        Ok(self)
    }

    /// Starts a thread that spins for up to `spin` before the loop sleeps. For a runtime of several workers,
    /// where the task itself must not spin: pass zero to [`new`](Self::new). The thread polls processes within `span`.
    ///
    /// # Errors
    /// The system cannot start a thread.
    pub(crate) fn with_spinner(mut self, spin: Duration, span: tracing::Span) -> io::Result<Self> {
        let policy = Policy::Asked(Spin::new(spin));
        self.spinner.insert(Spinner::new(&self.shared, policy, self.clock.clone(), span)).start()?;
        Ok(self)
    }

    /// The same, but the thread spins only while that makes the traffic faster. It is not started before it is needed.
    pub(crate) fn with_default_spinner(mut self, span: tracing::Span) -> Self {
        let policy = Policy::WhileFaster(Payoff::default());
        self.spinner = Some(Spinner::new(&self.shared, policy, self.clock.clone(), span));
        self
    }

    fn turn(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let Self { shared, clock, budget, spin, spinner, yielded, .. } = self;
        let driven = &shared.driven;
        driven.register(cx);
        if spinner.as_ref().is_some_and(|spinner| spinner.has_work(cx)) {
            return Poll::Pending;
        }
        shared.polls.fetch_add(1, Ordering::Relaxed);
        let now = clock.now();
        let max_signals = budget.signals(driven.peers());
        let turned = shared.turn(now, max_signals, Caller::Task(cx), |arrived| {
            budget.learn(arrived);
            if arrived.any || arrived.queued > 0 {
                spin.worked(now);
                spinner.iter().for_each(|spinner| spinner.worked(now, arrived.signals));
            }
            let messages = arrived.signals + arrived.queued;
            *yielded = !*yielded && arrived.others_run && messages >= YIELD_MESSAGES;
            !*yielded
        });
        if turned.as_ref().is_ok_and(|turned| turned.is_none_or(|(arrived, sent)| arrived.any || sent.any)) {
            driven.worked(clock.now().saturating_duration_since(now));
        }
        match turned {
            Err(error) => {
                driven.socket_failed(&error);
                Poll::Ready(())
            }
            Ok(None) => {
                cx.waker().wake_by_ref();
                Poll::Pending
            }
            Ok(Some((_, sent))) if sent.is_last => Poll::Ready(()),
            Ok(Some((arrived, sent))) => {
                self.schedule(cx, now, &arrived, &sent);
                Poll::Pending
            }
        }
    }

    /// Decides when the next turn is: at once if there is more to do, else after a short look or when
    /// something happens.
    fn schedule(&mut self, cx: &mut Context<'_>, now: Instant, arrived: &Arrived, sent: &Sent) {
        if self.arm(cx) || arrived.more || sent.more {
            cx.waker().wake_by_ref();
            return;
        }
        if self.spin.looked() {
            // Other threads that want this core get it.
            std::thread::yield_now();
        }
        let now = || if sent.any || arrived.any { self.clock.now() } else { now };
        if self.spin.is_enabled() && self.spin.goes_on(now(), None) {
            look_again(cx);
        }
        if let Some(spinner) = &mut self.spinner
            && spinner.goes_on(now)
        {
            let mut io = self.shared.io.lock();
            if io.as_mut().is_some_and(|io| io.release()) {
                spinner.hand_over(cx);
                self.shared.driven.spinner_started();
            }
        }
    }

    /// Sets the timer to the next timeout. Returns whether that is due already.
    fn arm(&mut self, cx: &mut Context<'_>) -> bool {
        let Some(timeout) = self.shared.driven.timeout() else { return false };
        let early_by = self.armed.and_then(|armed| timeout.checked_duration_since(armed));
        if early_by.is_none_or(|early_by| early_by >= POSTPONE_FROM) {
            self.timer.set(timeout);
            self.armed = Some(timeout);
        }

        // In every turn, because the expiry of an earlier setting may have used up the waker. Processes may have used up
        // the task's budget, and a timer on tokio would then not take the waker.
        let timer = unconstrained(poll_fn(|cx| self.timer.poll(cx)));
        let due = pin!(timer).poll(cx).is_ready();
        if due {
            self.armed = None;
        }
        due
    }
}

/// Has this task polled again after the other ready tasks and a look at the sockets.
fn look_again(cx: &mut Context<'_>) {
    let again = pin!(tokio::task::yield_now());
    // Its first poll is always pending, and has registered the waker.
    let _ = again.poll(cx);
}

impl<D: Driven, S: Socket> Future for Driver<D, S> {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        self.polling = true;
        let polled = self.turn(cx);
        self.polling = false;
        polled
    }
}

impl<D: Driven, S: Socket> Drop for Driver<D, S> {
    /// Says goodbye also when the runtime around the loop is torn down, so that peers need not wait for a
    /// timeout. The socket is closed before anything hears of the end: by then its address is free.
    fn drop(&mut self) {
        let mut io = self.shared.io.lock().take();
        if let Some(io) = io.as_mut().filter(|io| self.goodbye && !self.polling && !io.socket.is_paused()) {
            io.leave(&self.shared.driven, self.clock.now());
        }
        drop(io);
        self.shared.driven.ended();
        // Waits for the process that the spinner may be running, as the end of a tokio runtime does for its
        // workers.
        drop(self.spinner.take());
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;
    use std::io;
    use std::net::SocketAddr;
    use std::time::Instant;

    use parking_lot::Mutex;

    use super::*;
    use crate::clock::SystemClock;
    use crate::net::socket::{Received, Transmit};

    type Log = Arc<Mutex<Vec<&'static str>>>;

    /// An engine with nothing to do that notes when it hears of the end.
    struct Idle(Log);

    impl Driven for Idle {
        fn register(&self, _: &Context<'_>) {}

        fn receive(&self, _: Instant, _: &mut VecDeque<Received>, _: usize) -> usize {
            0
        }

        fn queued(&self) -> usize {
            0
        }

        fn peers(&self) -> usize {
            0
        }

        fn prepare(&self, _: Instant) {}

        fn transmit(&self, _: Instant, _: usize, _: &mut Vec<u8>) -> Option<quinn_proto::Transmit> {
            None
        }

        fn timeout(&self) -> Option<Instant> {
            None
        }

        fn run_deferred(&self) {}

        fn run_woken<T>(&self, deliver: impl FnOnce() -> (T, Option<u32>), _: impl FnOnce()) -> (T, bool) {
            (deliver().0, false)
        }

        fn stay_awake(&self) {}

        fn is_finished(&self) -> bool {
            true
        }

        fn leave(&self) -> Instant {
            Instant::now()
        }

        fn ended(&self) {
            self.0.lock().push("over");
        }

        fn fallback_started(&self) {}

        fn spinner_started(&self) {}

        fn socket_failed(&self, _: &io::Error) {}
    }

    /// A socket that receives nothing and notes when it is closed.
    struct Silent(Log);

    impl Socket for Silent {
        fn local_addr(&self) -> io::Result<SocketAddr> {
            Err(io::ErrorKind::Unsupported.into())
        }

        fn poll_receive(&mut self, _: &mut Context<'_>, _: &mut VecDeque<Received>) -> Poll<io::Result<()>> {
            Poll::Pending
        }

        fn try_receive(&mut self, _: &mut VecDeque<Received>) -> io::Result<()> {
            Err(io::ErrorKind::WouldBlock.into())
        }

        fn try_send(&mut self, _: &Transmit<'_>) -> io::Result<()> {
            Ok(())
        }

        fn poll_writable(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }

        fn max_segments(&self) -> usize {
            1
        }

        fn may_fragment(&self) -> bool {
            false
        }
    }

    impl Drop for Silent {
        fn drop(&mut self) {
            self.0.lock().push("closed");
        }
    }

    #[tokio::test]
    async fn the_socket_is_closed_before_anything_hears_of_the_end() {
        let log = Log::default();
        let driver = Driver::new(
            Idle(log.clone()),
            Silent(log.clone()),
            Duration::ZERO,
            Arc::new(SystemClock),
            SystemClock.timer(),
        );
        // The fallback driver may hold it for a moment longer.
        let kept = driver.shared.clone();
        driver.await;
        assert_eq!(*log.lock(), ["closed", "over"]);
        drop(kept);
    }
}
