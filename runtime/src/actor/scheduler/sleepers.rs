//! Which schedulers sleep.
//!
//! There is a bit for each scheduler that sleeps, and one that is set while a woken scheduler searches for
//! work. Until that has found some or sleeps again, no other one is woken, so that a burst of wake-ups wakes
//! one scheduler and not all.
//!
//! No wake-up is lost, by Dekker's rule: a scheduler **sets its bit, then checks** the queues, and a thread
//! that injects a process **queues it, then checks** the bits. All of this is sequentially consistent, so
//! that one of the two sees the other. A scheduler that stops searching does the same.

use crate::sync::atomic::{AtomicU64, Ordering, fence};

/// The maximum number of schedulers in a runtime.
pub(crate) const SCHEDULERS_MAX: usize = 63;

/// The sleeping schedulers of one runtime.
#[derive(Debug)]
pub(crate) struct Sleepers(AtomicU64);

impl Sleepers {
    pub(crate) fn new() -> Self {
        Self(AtomicU64::new(0))
    }

    /// Whether [`pick`](Self::pick) would probably return a scheduler. A cheap hint.
    pub(crate) fn might_wake(&self) -> bool {
        let bits = self.0.load(Ordering::Relaxed);
        bits != 0 && bits & SEARCHING == 0
    }

    /// Picks a sleeping scheduler, which the caller must wake, unless one is already searching. To be called
    /// after the work was queued.
    pub(crate) fn pick(&self) -> Option<usize> {
        fence(Ordering::SeqCst);
        let mut bits = self.0.load(Ordering::SeqCst);
        while bits != 0 && bits & SEARCHING == 0 {
            let next = bits & (bits - 1) | SEARCHING;
            match self.0.compare_exchange_weak(bits, next, Ordering::SeqCst, Ordering::SeqCst) {
                Ok(_) => return Some(bits.trailing_zeros() as usize),
                Err(now) => bits = now,
            }
        }
        None
    }

    /// The scheduler `index` goes to sleep, and stops searching. It must check the queues once more after
    /// this.
    #[expect(clippy::allow_attributes, reason = "only later compilers warn")]
    #[allow(deprecated, reason = "the successor of `fetch_update` needs Rust 1.95")]
    pub(crate) fn sleep(&self, index: usize, searching: bool) {
        let mine = 1 << index;
        let change = |bits: u64| Some(if searching { bits & !SEARCHING } else { bits } | mine);
        let _always = self.0.fetch_update(Ordering::SeqCst, Ordering::SeqCst, change);
        fence(Ordering::SeqCst);
    }

    /// The scheduler `index` is polled again. Returns whether it was picked: then it is the one that
    /// searches.
    pub(crate) fn wake_up(&self, index: usize) -> bool {
        let mine = 1 << index;
        self.0.fetch_and(!mine, Ordering::SeqCst) & mine == 0
    }

    /// The searching scheduler has found work.
    pub(crate) fn found_work(&self) {
        self.0.fetch_and(!SEARCHING, Ordering::SeqCst);
    }
}

const SEARCHING: u64 = 1 << SCHEDULERS_MAX;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_sleeper_is_woken_at_a_time() {
        let sleepers = Sleepers::new();
        assert_eq!(sleepers.pick(), None, "none sleeps");
        sleepers.sleep(1, false);
        sleepers.sleep(0, false);
        assert_eq!(sleepers.pick(), Some(0));
        assert_eq!(sleepers.pick(), None, "one is on its way");
        assert!(sleepers.wake_up(0), "it was picked");
        sleepers.found_work();
        assert_eq!(sleepers.pick(), Some(1));
        assert!(sleepers.wake_up(1));
        sleepers.sleep(1, true);
        assert!(!sleepers.wake_up(1), "polled without being picked");
        assert_eq!(sleepers.pick(), None);
    }
}
