//! The thread that sends an open load's requests at their times, without waiting for replies.
//!
//! It sleeps until shortly before a request is due and spins the rest, so it is late by microseconds and not by a
//! timer's tick. How late it was is recorded for each request. Waiting for a connection that takes no more is not
//! lateness: the system causes it, so it belongs to the response time.
//!
//! A simulation has no threads. There a process sends them, and waits on the [virtual clock](VirtualClock).

use std::future::poll_fn;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use hdrhistogram::Histogram;
use regatta_os::allocation::uncounted;
use regatta_os::platform::wake_early;
use tokio::sync::oneshot;

use super::error::LoadError;
use super::intervals::histogram;
use super::source::Source;

/// How much earlier than a request is due the sleep ends. A sleep that ends wakes a core, which takes tens of
/// microseconds on virtual machines.
const SPIN: Duration = Duration::from_micros(30);
/// Pause before a connection that took no more is tried again.
const BUSY_PAUSE_NS: u64 = 20_000;

/// What [`pace`] reads the time from, and waits with. Times are nanoseconds since the start of the load.
pub(super) trait Clock {
    fn now(&self) -> u64;
    /// Completes when [`Self::now`] is at least `at`.
    fn wait_until(&self, at: u64) -> impl Future<Output = ()>;
}

/// The system's clock; the load starts at this moment. Waiting blocks the thread.
#[derive(Debug, Clone, Copy)]
pub(super) struct SystemClock(pub(super) Instant);

impl Clock for SystemClock {
    fn now(&self) -> u64 {
        self.0.elapsed().as_nanos() as u64
    }

    async fn wait_until(&self, at: u64) {
        let at = self.0 + Duration::from_nanos(at);
        thread::sleep(at.saturating_duration_since(Instant::now()).saturating_sub(SPIN));
        while Instant::now() < at {
            std::hint::spin_loop();
        }
    }
}

/// The clock of a simulation, which is exact.
#[derive(Clone)]
pub(super) struct VirtualClock {
    pub(super) clock: Arc<dyn regatta::Clock>,
    /// When the load starts.
    pub(super) start: Instant,
}

impl Clock for VirtualClock {
    fn now(&self) -> u64 {
        self.clock.now().saturating_duration_since(self.start).as_nanos() as u64
    }

    async fn wait_until(&self, at: u64) {
        let mut timer = uncounted(|| self.clock.timer());
        timer.set(self.start + Duration::from_nanos(at));
        poll_fn(|cx| timer.poll(cx)).await;
    }
}

/// The clock of a load.
pub(super) enum Time {
    Real(SystemClock),
    Virtual(VirtualClock),
}

impl Time {
    /// For a load that starts after `lead`.
    pub(super) fn of(from: &Source, lead: Duration) -> Self {
        match &from.virtual_clock {
            Some(clock) => Self::Virtual(VirtualClock { clock: clock.clone(), start: clock.now() + lead }),
            None => Self::Real(SystemClock(Instant::now() + lead)),
        }
    }

    /// Starts a generator that waits only for this clock: on a thread of its own, or in a simulation as a process.
    pub(super) fn start<T: Send + 'static>(
        &self,
        from: &Source,
        generator: impl Future<Output = T> + Send + 'static,
    ) -> Result<oneshot::Receiver<T>, LoadError> {
        if let Self::Virtual(_) = self {
            return Ok(from.spawn(move |_| generator).1);
        }

        let (done, result) = oneshot::channel();
        let generate = move || {
            wake_early();
            // The harness may have given up the run.
            let _ = done.send(blocking(generator));
        };
        thread::Builder::new()
            .name("load generator".to_owned())
            .spawn(generate)
            .map_err(LoadError::Generator)?;
        Ok(result)
    }
}

impl Clock for Time {
    fn now(&self) -> u64 {
        match self {
            Self::Real(clock) => clock.now(),
            Self::Virtual(clock) => clock.now(),
        }
    }

    async fn wait_until(&self, at: u64) {
        match self {
            Self::Real(clock) => clock.wait_until(at).await,
            Self::Virtual(clock) => clock.wait_until(at).await,
        }
    }
}

/// Runs work on this thread that waits only for a clock that blocks.
fn blocking<T>(work: impl Future<Output = T>) -> T {
    work.now_or_never().expect("a clock that blocks never yields")
}

/// Sends a request at each of `times`, which are in order. `send` returns `false` if the connection takes no more for now:
/// then it is called again after a pause, but not later than `give_up`.
///
/// Returns how late the requests were for reasons of the generator, in nanoseconds.
pub(super) async fn pace(
    clock: &impl Clock,
    times: &[u64],
    give_up: u64,
    mut send: impl FnMut(usize) -> bool,
) -> Histogram<u64> {
    let mut late = histogram();
    // Since when the generator itself has been free to send.
    let mut free = 0;
    for (index, due) in times.iter().enumerate() {
        clock.wait_until(*due).await;
        late.saturating_record(clock.now().saturating_sub(free.max(*due)).max(1));
        let mut waited = false;
        while !send(index) {
            if clock.now() >= give_up {
                return late;
            }
            clock.wait_until(clock.now() + BUSY_PAUSE_NS).await;
            waited = true;
        }
        if waited {
            free = clock.now();
        }
        if clock.now() > give_up {
            break;
        }
    }
    late
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    const MS: u64 = 1_000_000;

    /// A clock that stands still unless it is waited for, or a test lets time pass.
    #[derive(Default)]
    struct TestClock(Cell<u64>);

    impl TestClock {
        fn pass(&self, ns: u64) {
            self.0.set(self.0.get() + ns);
        }
    }

    impl Clock for TestClock {
        fn now(&self) -> u64 {
            self.0.get()
        }

        async fn wait_until(&self, at: u64) {
            self.0.set(self.0.get().max(at));
        }
    }

    /// Forty requests, one in each millisecond.
    fn forty() -> Vec<u64> {
        (0..40).map(|at| at * MS).collect()
    }

    #[test]
    fn a_generator_that_stalls_knows_that_it_was_late() {
        let clock = TestClock::default();
        let mut sent = 0;
        let late = blocking(pace(&clock, &forty(), u64::MAX, |index| {
            if index == 10 {
                clock.pass(20 * MS);
            }
            sent += 1;
            true
        }));
        assert_eq!(sent, 40);
        // Those that were due while it stalled left afterwards: the first of them 19 ms late, the last one 1 ms.
        assert!(late.equivalent(late.max(), 19 * MS), "{}", late.max());
        assert_eq!(late.count_between(MS - MS / 100, u64::MAX), 19);
    }

    #[test]
    fn waiting_for_a_full_connection_is_not_the_generators_lateness() {
        let clock = TestClock::default();
        let (mut busy_until, mut tried, mut sent) = (0, 0, 0);
        let late = blocking(pace(&clock, &forty(), u64::MAX, |index| {
            if index == 10 && busy_until == 0 {
                busy_until = clock.now() + 50 * MS;
            }
            tried += 1;
            let taken = clock.now() >= busy_until;
            sent += u32::from(taken);
            taken
        }));
        assert!(tried > 41, "it tried again and again");
        assert_eq!(sent, 40);
        assert_eq!(late.max(), 1, "it was never late");
    }

    #[test]
    fn a_connection_that_never_takes_more_ends_it() {
        let clock = TestClock::default();
        let late = blocking(pace(&clock, &[0, 1, 2], 5 * MS, |_| false));
        assert_eq!(
            (late.len(), clock.now()),
            (1, 5 * MS),
            "only the first was tried, until the time was over"
        );
    }

    #[test]
    fn the_systems_clock_is_not_early() {
        let clock = SystemClock(Instant::now() + Duration::from_millis(1));
        blocking(clock.wait_until(MS));
        assert!(clock.now() >= MS);
    }
}
