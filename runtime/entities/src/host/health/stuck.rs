//! Handlers that take too long: they are reported, and ended at a limit.
//!
//! Only a handler that awaits is watched. One that blocks its worker is for the runtime's watchdog.

use std::collections::BTreeMap;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::host::terms::job::ActiveEntity;
use crate::host::terms::waiters::HANDLING;
use crate::time::sleep;

/// The handlers of a host that wait for something. An entity has at most one.
#[derive(Default)]
pub(crate) struct SlowHandlers(Mutex<Table>);

#[derive(Default)]
struct Table {
    /// By a number that grows, so the first has waited longest.
    handlers: BTreeMap<u64, (Arc<str>, Instant)>,
    next: u64,
}

/// Lists a handler until it is dropped, also by the end of its process.
struct Listed<'a> {
    waiting: &'a SlowHandlers,
    number: u64,
}

/// Runs a handler.
///
/// # Errors
/// It has passed the limit, and was dropped.
pub(crate) async fn watched<T>(
    entity: &Arc<ActiveEntity>,
    handler: impl Future<Output = T>,
) -> Result<T, String> {
    let mut handler = pin!(HANDLING.scope(entity.clone(), handler));
    match std::future::poll_fn(|poller| Poll::Ready(handler.as_mut().poll(poller))).await {
        Poll::Ready(output) => Ok(output),
        // Boxed, so that handlers which never wait have no room reserved for it.
        Poll::Pending => Box::pin(wait_for(entity, handler)).await,
    }
}

async fn wait_for<T>(entity: &ActiveEntity, handler: Pin<&mut impl Future<Output = T>>) -> Result<T, String> {
    let host = &entity.term.host;
    let _listed = host.health.slow_handlers.list(entity.key.clone(), host.runtime.clock().now());

    let Some(limit) = host.settings.handler_timeout else {
        return Ok(handler.await);
    };
    tokio::select! {
        biased;
        output = handler => Ok(output),
        () = sleep(&host.runtime, limit) => Err(format!("has not finished within its `handler_timeout` of {limit:?}")),
    }
}

impl SlowHandlers {
    /// A sentence about those that have waited too long, if there are any.
    pub(crate) fn stuck(&self, kind: &str, now: Instant) -> Option<String> {
        let table = self.0.lock();
        let mut stuck = table.handlers.values().take_while(|(_, since)| now >= *since + STUCK_AFTER);
        let (key, since) = stuck.next()?;

        let key = key.escape_debug();
        let seconds = (now - *since).as_secs();
        let others = match stuck.count() {
            0 => String::new(),
            more => format!(", and {more} more for over {} s", STUCK_AFTER.as_secs()),
        };
        Some(format!("the {kind} `{key}` has been in one handler for {seconds} s{others}"))
    }

    /// The first `max` keys by the time that their handlers have waited.
    pub(crate) fn longest(&self, now: Instant, max: usize) -> Vec<(Arc<str>, Duration)> {
        let table = self.0.lock();
        table
            .handlers
            .values()
            .take(max)
            .map(|(key, since)| (key.clone(), now.saturating_duration_since(*since)))
            .collect()
    }

    /// For how long the handler of this key has waited, if it waits.
    pub(crate) fn of(&self, key: &str, now: Instant) -> Option<Duration> {
        let table = self.0.lock();
        table
            .handlers
            .values()
            .find(|(other, _)| **other == *key)
            .map(|(_, since)| now.saturating_duration_since(*since))
    }

    fn list(&self, key: Arc<str>, now: Instant) -> Listed<'_> {
        let mut table = self.0.lock();
        let number = table.next;
        table.next += 1;
        table.handlers.insert(number, (key, now));
        Listed { waiting: self, number }
    }
}

impl Drop for Listed<'_> {
    fn drop(&mut self) {
        self.waiting.0.lock().handlers.remove(&self.number);
    }
}

/// Half of the time that a caller has by default.
const STUCK_AFTER: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_stuck_handler_is_named_and_the_others_are_counted() {
        let waiting = SlowHandlers::default();
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let first = waiting.list("a\nb".into(), at(0));
        let _later = [waiting.list("c".into(), at(1)), waiting.list("d".into(), at(9))];

        assert_eq!(waiting.stuck("cart", at(4)), None);
        assert_eq!(
            waiting.stuck("cart", at(10)).as_deref(),
            Some("the cart `a\\nb` has been in one handler for 10 s, and 1 more for over 5 s")
        );
        drop(first);
        assert_eq!(
            waiting.stuck("cart", at(10)).as_deref(),
            Some("the cart `c` has been in one handler for 9 s")
        );
    }
}
