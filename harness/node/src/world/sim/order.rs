//! Chooses which of a node's ready processes runs next, for `process_order = "seeded"`.
//!
//! Many races need one process to wait while another takes many steps, which a uniform choice almost never does. So this
//! follows probabilistic concurrency testing (PCT): each process has a random priority, the ready one with the highest
//! runs, and at a few change points the process that would run drops below all others.
//!
//! PCT spreads a fixed number of change points over a test of known length. A run has no known length, so here each choice
//! is a change point with a probability that is drawn for each start of a node.

use std::collections::VecDeque;

use regatta_scenario::random::Random;

/// The order of the processes of one node.
pub(super) struct SeededOrder {
    random: Random,
    /// Makes a priority of a serial, so that nothing is stored for each process.
    salt: u64,
    /// On average, one in so many choices is a change point.
    change_every: u64,
    /// The processes that change points have demoted, the lowest first.
    demoted: VecDeque<u64>,
    /// How many times in a row the process that has waited longest was passed over.
    passed_over: u32,
}

impl SeededOrder {
    pub(super) fn new(mut random: Random) -> Self {
        let salt = random.next_u64();
        let change_every = CHANGE_EVERY[random.below(CHANGE_EVERY.len() as u64) as usize];
        Self { random, salt, change_every, demoted: VecDeque::new(), passed_over: 0 }
    }

    /// The index of the process that runs next. `ready` has their serials, the one that has waited longest first.
    pub(super) fn choose(&mut self, ready: &[u64]) -> usize {
        if self.random.below(self.change_every) == 0 {
            self.demote(ready[self.highest(ready)]);
        }

        let chosen = if self.passed_over < PASSED_OVER_MAX { self.highest(ready) } else { 0 };
        self.passed_over = if chosen == 0 { 0 } else { self.passed_over + 1 };
        chosen
    }

    fn highest(&self, ready: &[u64]) -> usize {
        (0..ready.len()).max_by_key(|index| self.priority(ready[*index])).unwrap_or(0)
    }

    fn priority(&self, serial: u64) -> u64 {
        match self.demoted.iter().position(|demoted| *demoted == serial) {
            Some(rank) => rank as u64,
            None => Random::new(self.salt ^ serial).next_u64().max(DEMOTED_MAX as u64),
        }
    }

    fn demote(&mut self, serial: u64) {
        self.demoted.retain(|demoted| *demoted != serial);
        self.demoted.push_front(serial);
        self.demoted.truncate(DEMOTED_MAX);
    }
}

/// From an order that is almost uniform to one that almost never changes.
const CHANGE_EVERY: [u64; 4] = [2, 4, 16, 64];
/// How many processes stay demoted. The earliest one then gets its priority back.
const DEMOTED_MAX: usize = 8;
/// After so many choices of others, the process that has waited longest runs. So no process starves.
const PASSED_OVER_MAX: u32 = 100;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_that_is_always_ready_starves_no_other() {
        let mut longest = 0;
        for seed in 0..50 {
            let mut order = SeededOrder::new(Random::new(seed));
            let mut ready = vec![1, 2];
            let mut streak = 0;
            for _ in 0..1_000 {
                let index = order.choose(&ready);
                streak = if index == 0 { 0 } else { streak + 1 };
                longest = longest.max(streak);
                ready[index..].rotate_left(1);
            }
        }
        assert_eq!(longest, PASSED_OVER_MAX);
    }
}
