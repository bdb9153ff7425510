//! Holds a flood to the same rate on every system: it gets one batch of messages with each small request.
//!
//! With a timer of its own, the flood would meet the requests in some trials and miss them in others.

use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};

use super::Body;

/// The pacer's end.
pub(crate) struct Batches {
    /// Holds at most an entry for each millisecond of the trial.
    sizes: UnboundedSender<u64>,
    size: Option<u64>,
}

impl Batches {
    /// Also returns the flood's end, which receives the number of messages in each batch.
    pub(crate) fn of(body: Body) -> (Self, UnboundedReceiver<u64>) {
        let (sizes, released) = mpsc::unbounded_channel();
        let size = body.batch();
        (Self { sizes, size }, if size.is_some() { released } else { Self::endless() })
    }

    /// The end of a flood that only backpressure slows down.
    pub(crate) fn endless() -> UnboundedReceiver<u64> {
        let (sizes, released) = mpsc::unbounded_channel();
        sizes.send(u64::MAX).expect("the receiver is here");
        released
    }

    /// Releases the next batch. Returns whether a flood needs further ones.
    pub(super) fn release(&self) -> bool {
        self.size.is_some_and(|size| self.sizes.send(size).is_ok())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after_two_releases(body: Body) -> Vec<u64> {
        let (batches, mut released) = Batches::of(body);
        batches.release();
        batches.release();
        std::iter::from_fn(|| released.try_recv().ok()).collect()
    }

    #[test]
    fn a_paced_flood_that_is_late_keeps_its_batches_and_another_flood_never_waits() {
        assert_eq!(after_two_releases(Body::PacedKib), [Body::PacedKib.batch().expect("it is paced"); 2]);
        assert_eq!(after_two_releases(Body::Kib), [u64::MAX]);
    }
}
