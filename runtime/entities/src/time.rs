//! Waiting by the clock of a runtime, which a test may have replaced.

use std::future::poll_fn;
use std::time::Duration;

use regatta::Runtime;

pub(crate) fn sleep(runtime: &Runtime, time: Duration) -> impl Future<Output = ()> + Send + use<> {
    let mut timer = runtime.clock().timer();
    timer.set(runtime.clock().now() + time);
    poll_fn(move |poller| timer.poll(poller))
}

/// The wall-clock time after `delay`, in microseconds since 1970. It fits into a signed column of a database.
pub(crate) fn unix_us_in(runtime: &Runtime, delay: Duration) -> u64 {
    let at = u128::from(runtime.clock().unix_us()) + delay.as_micros();
    at.min(i64::MAX as u128) as u64
}

/// A longer time counts as this one, which can be added to any instant.
pub(crate) const FOREVER: Duration = Duration::from_secs(30 * 365 * 24 * 3_600);
