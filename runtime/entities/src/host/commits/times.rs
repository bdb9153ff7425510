//! What all pipelines of a node know of their commits, and which of those were slow.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use super::group::Group;
use super::share::Share;
use crate::host::siblings::ALONE_FOR;

#[derive(Default)]
pub(super) struct Times {
    /// When a batch last had an ordinary key.
    pub(super) ordinary_at: Option<Instant>,
    /// The time of the quickest commit that has written, which is about a round trip and a sync.
    quickest: Option<Duration>,
    /// The last such commit of each kind.
    latest: BTreeMap<&'static str, Ended>,
}

struct Ended {
    at: Instant,
    took: Duration,
}

impl Times {
    /// Notes a commit, and returns whether it was slow.
    pub(super) fn note(&mut self, shares: &[Share], took: Duration, now: Instant) -> bool {
        let groups = || shares.iter().flat_map(|share| &share.groups);
        if groups().any(Group::is_ordinary) {
            self.ordinary_at = Some(now);
        }
        if groups().all(|group| group.cost() == 0) {
            return false;
        }

        let quickest = *self.quickest.insert(self.quickest.map_or(took, |before| before.min(took)));
        self.latest.extend(shares.iter().map(|share| (share.host.kind, Ended { at: now, took })));

        // Kinds that are alone wait for each other if the store has one writer. That must not keep them apart.
        let usual = match shares {
            [only] if only.host.commits.is_alone.load(Relaxed) => {
                self.quickest_of_others(only.host.kind, now)
            }
            _ => None,
        };
        took > 2 * usual.unwrap_or(quickest) + SLOW_BY
    }

    fn quickest_of_others(&self, own: &str, now: Instant) -> Option<Duration> {
        let others = self.latest.iter().filter(|(kind, ended)| **kind != own && now < ended.at + ALONE_FOR);
        others.map(|(_, ended)| ended.took).min()
    }
}

/// More than the usual jitter of a disk and a scheduler.
const SLOW_BY: Duration = Duration::from_millis(10);
