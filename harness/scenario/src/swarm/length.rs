//! How long a run goes on after the file's own steps.
//!
//! Most bugs show within a second or two of the fault that causes them, so most runs are short. The others wait for what takes
//! time: long faults, idle timeouts, and retries with long pauses.
//!
//! | | Short | Long |
//! |---|---|---|
//! | share of the seeds | 4 in 5 | 1 in 5 |
//! | strikes begin after the last step for another | 0.25 to 4 s | 4 to 20 s |
//! | the calm phase ends when its checks have held for | 1 s | 10 s |

use std::time::Duration;

use super::{duration, pick};
use crate::random::Random;
use crate::tree::Table;

/// The share of long runs. One lasts about three times as long as a short run, so they get over a third of the time.
const LONG: f64 = 0.2;
/// Long enough for clients to read what a recovery has lost.
const SETTLED_FOR: Duration = Duration::from_secs(1);

/// The length of one run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Length {
    Short,
    Long,
}

impl Length {
    pub(super) fn draw(random: &mut Random) -> Self {
        if random.happens(LONG) { Self::Long } else { Self::Short }
    }

    /// For how long after the last step of the file further faults begin.
    pub(super) fn tail(self, random: &mut Random) -> Duration {
        let choices_ms: &[u64] = match self {
            Self::Short => &[250, 1_000, 2_000, 4_000],
            Self::Long => &[4_000, 10_000, 20_000],
        };
        Duration::from_millis(pick(choices_ms, random))
    }

    /// Lets the calm phase of a short run end soon after its checks hold.
    pub(super) fn end_calm(self, tree: &mut Table) {
        if self == Self::Short {
            tree.set("settled_for", duration(SETTLED_FOR));
        }
    }
}
