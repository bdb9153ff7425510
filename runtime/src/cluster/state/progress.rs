//! A value that only grows, and those who wait for it.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::watch;

/// Like a `watch::Sender`, but it wakes its subscribers in the order in which they have subscribed.
///
/// One channel wakes its receivers in a random order, and a simulation would not repeat. So each subscriber has its own.
#[derive(Default)]
pub(crate) struct Progress<T>(Mutex<State<T>>);

#[derive(Default)]
struct State<T> {
    value: T,
    /// Shared, so that no waker runs under the lock. Those that have gone are removed at each change, and before the list grows.
    subscribers: Arc<Vec<watch::Sender<T>>>,
}

impl<T: Copy + Ord> Progress<T> {
    pub(crate) fn get(&self) -> T {
        self.0.lock().value
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<T> {
        let mut state = self.0.lock();
        if state.subscribers.len() == state.subscribers.capacity() {
            state.prune();
        }

        let (sender, receiver) = watch::channel(state.value);
        Arc::make_mut(&mut state.subscribers).push(sender);
        receiver
    }

    /// Returns `false`, and changes nothing, unless the next value is greater.
    pub(crate) fn advance(&self, next: impl FnOnce(T) -> T) -> bool {
        let mut state = self.0.lock();
        let value = next(state.value);
        if value <= state.value {
            return false;
        }
        state.value = value;
        state.prune();
        let subscribers = state.subscribers.clone();
        drop(state);

        for subscriber in subscribers.iter() {
            // Another thread may have brought it a later value.
            subscriber.send_if_modified(|seen| {
                let is_news = value > *seen;
                *seen = value.max(*seen);
                is_news
            });
        }
        true
    }
}

impl<T> State<T> {
    fn prune(&mut self) {
        if self.subscribers.iter().any(watch::Sender::is_closed) {
            Arc::make_mut(&mut self.subscribers).retain(|subscriber| !subscriber.is_closed());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subscriber_sees_each_advance_and_no_step_back() {
        let progress = Progress::<u64>::default();
        progress.advance(|_| 2);
        let mut subscriber = progress.subscribe();

        assert!(!progress.advance(|_| 1));
        assert_eq!(subscriber.has_changed().ok(), Some(false));
        assert!(progress.advance(|count| count + 1));
        assert_eq!(subscriber.has_changed().ok(), Some(true));
        assert_eq!((*subscriber.borrow_and_update(), progress.get()), (3, 3));
    }

    #[test]
    fn subscribers_that_have_gone_take_no_room() {
        let progress = Progress::<u64>::default();
        for _ in 0..1_000 {
            drop(progress.subscribe());
        }
        assert!(progress.0.lock().subscribers.capacity() < 10);
    }
}
