//! How many signals one turn delivers before their answers are sent.
//!
//! If a whole burst were delivered first, each peer would wait while the other works. With 256 messages of 64
//! bytes between two nodes on two cores, turns of 128 signals leave a quarter of the cores idle, turns of 96
//! none. With several peers there is always one that works, and splitting a burst only costs datagrams. If
//! nothing is answered, no peer waits for the end of a turn.

use super::turn::Arrived;

/// With one peer.
const ONE_PEER: usize = 96;
/// With several peers.
const MORE_PEERS: usize = 128;
/// While what arrives is not answered.
const UNANSWERED: usize = 512;
/// The halves of a smaller burst would cost more in datagrams than they gain.
const HALVED_MIN: usize = 40;

/// Chooses the size of the next turn by what became of the last one.
#[derive(Debug, Default)]
pub(super) struct DeliveryBudget {
    /// The last turn that delivered signals had nothing to send for them.
    unanswered: bool,
}

impl DeliveryBudget {
    /// Roughly how many signals the next turn delivers.
    pub(super) fn signals(&self, peers: usize) -> usize {
        match (self.unanswered, peers) {
            (true, _) => UNANSWERED,
            (false, ..=1) => ONE_PEER,
            (false, _) => MORE_PEERS,
        }
    }

    /// Notes whether a turn's signals were answered. Processes that have yet to run may still answer.
    pub(super) fn learn(&mut self, arrived: &Arrived) {
        if arrived.signals > 0 {
            self.unanswered = arrived.queued == 0 && !arrived.others_run;
        }
    }
}

/// The polls after which a turn sends the answers so far, if it should not wait for all.
///
/// A burst that fits into one turn would go back and forth as a whole, and each node would wait while the other works. Its halves keep
/// both busy.
pub(super) fn first_half(arrived: &Arrived, peers: usize) -> Option<u32> {
    (peers <= 1 && (HALVED_MIN..ONE_PEER).contains(&arrived.signals)).then_some(arrived.signals as u32 / 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn delivered(queued: usize) -> Arrived {
        Arrived { any: true, signals: 1, more: false, queued, others_run: false }
    }

    #[test]
    fn a_burst_from_the_only_peer_is_halved_once() {
        let half = |signals, peers| first_half(&Arrived { signals, ..delivered(0) }, peers);
        assert_eq!([half(64, 1), half(32, 1), half(64, 2), half(ONE_PEER, 1)], [Some(32), None, None, None]);
    }

    #[test]
    fn turns_are_small_while_messages_are_answered_and_smaller_with_a_single_peer() {
        let mut budget = DeliveryBudget::default();
        assert_eq!((budget.signals(1), budget.signals(2)), (ONE_PEER, MORE_PEERS));
        budget.learn(&delivered(0));
        assert_eq!((budget.signals(1), budget.signals(2)), (UNANSWERED, UNANSWERED));
        budget.learn(&delivered(1));
        assert_eq!((budget.signals(0), budget.signals(200)), (ONE_PEER, MORE_PEERS));
    }
}
