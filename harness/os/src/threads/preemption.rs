//! Draws where the threads of a node lose their turn although they could go on, and how long they then starve.
//!
//! Starving follows the chaos mode of rr: many races need one thread to stand still while the others get far, which a fair
//! choice at each switch almost never gives.

use regatta_types::random::Random;

/// The choices for one start of a node.
#[derive(Debug)]
pub struct Preemption {
    /// The chance that a thread is preempted after it has woken or started another.
    wake_chance: f64,
    /// The share of the places in instrumented code at which a turn ends.
    place_share: f64,
    /// The chance that a thread starves when it is preempted or woken.
    starve_chance: f64,
    /// Starving uses up credit, which time brings back. All that is drawn so far is paid for at this time.
    paid_at_ns: u64,
    /// One thread starves at a time, until this time.
    starves_until_ns: u64,
}

/// Where one turn ends, unless the thread waits before.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Slice {
    /// How much work the thread may do. A place in instrumented code is one step.
    pub(crate) steps: u32,
    /// After so many wake-ups of other threads, the next one preempts this thread.
    pub(crate) wakes: u32,
    salt: u64,
    threshold: u64,
}

impl Preemption {
    /// Threads are preempted only where they wake another. Without that, a thread that takes a lock again at once would keep it
    /// from all others for ever.
    pub const fn at_wakes() -> Self {
        Self { wake_chance: 0.5, place_share: 0.0, starve_chance: 0.0, paid_at_ns: 0, starves_until_ns: 0 }
    }

    /// Lets no thread starve before this time.
    pub const fn starve_from(&mut self, time_ns: u64) {
        self.starves_until_ns = time_ns;
    }

    /// They are also preempted in instrumented code, and they starve.
    pub fn seeded(mut random: Random) -> Self {
        let mut one_of = |all: &[f64]| all[random.below(all.len() as u64) as usize];
        Self {
            wake_chance: one_of(&WAKE_CHANCES),
            place_share: one_of(&PLACE_SHARES),
            starve_chance: one_of(&STARVE_CHANCES),
            ..Self::at_wakes()
        }
    }

    pub(super) fn slice(&self, steps: u32, random: &mut Random) -> Slice {
        let wakes = (0..u32::MAX).find(|_| random.happens(self.wake_chance)).unwrap_or(u32::MAX);
        Slice {
            steps,
            wakes,
            salt: random.next_u64(),
            threshold: (self.place_share * u64::MAX as f64) as u64,
        }
    }

    /// Until when a thread starves that is ready now, if it does.
    pub(super) fn starve(&mut self, now_ns: u64, random: &mut Random) -> Option<u64> {
        if now_ns < self.starves_until_ns || !random.happens(self.starve_chance) {
            return None;
        }
        let time_ns = STARVE_NS_MIN << random.below(STARVE_DOUBLINGS + 1);
        let paid_at_ns = self.paid_at_ns.max(now_ns) + time_ns * STARVE_COST;
        if paid_at_ns - now_ns > (STARVE_NS_MIN << STARVE_DOUBLINGS) * STARVE_COST {
            return None;
        }

        self.paid_at_ns = paid_at_ns;
        self.starves_until_ns = now_ns + time_ns;
        Some(self.starves_until_ns)
    }
}

impl Slice {
    /// A turn that only a wait or too much work ends.
    pub(crate) const fn whole(steps: u32) -> Self {
        Self { steps, wakes: u32::MAX, salt: 0, threshold: 0 }
    }

    /// Whether the turn ends at this place in the code.
    ///
    /// Places are chosen, and not counted. So a rare place gets the same chance as one in a loop, and it does not matter how
    /// often a hash table probes.
    #[inline]
    pub(crate) const fn ends_at(&self, place: usize) -> bool {
        // Fibonacci hashing, twice: one multiplication would choose places at regular distances.
        let mixed = (place as u64 ^ self.salt).wrapping_mul(GOLDEN_RATIO);
        (mixed ^ (mixed >> 32)).wrapping_mul(GOLDEN_RATIO) < self.threshold
    }
}

const WAKE_CHANCES: [f64; 3] = [0.1, 0.5, 0.9];
/// From many switches within a request to one in several requests. Some races need the other thread to run undisturbed.
const PLACE_SHARES: [f64; 3] = [1.0 / 20.0, 1.0 / 200.0, 1.0 / 2_000.0];
const STARVE_CHANCES: [f64; 3] = [0.02, 0.1, 0.3];
/// Even the shortest time lets all other threads run until they wait.
const STARVE_NS_MIN: u64 = 1_000;
/// Each doubling is equally likely, up to 33 ms. That lets further requests arrive, and is far below common timeouts.
const STARVE_DOUBLINGS: u64 = 15;
/// So a node has a starving thread for a fifth of the time at most, as in rr.
const STARVE_COST: u64 = 5;
/// 2⁶⁴ divided by the golden ratio.
const GOLDEN_RATIO: u64 = 0x9e37_79b9_7f4a_7c15;
