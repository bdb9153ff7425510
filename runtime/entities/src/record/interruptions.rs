//! How often a node has ended during an attempt of a message, an effect or a timer.
//!
//! Work that ends its process cannot be told from work that is under way when the process is killed. But the former does so
//! each time, and mostly before it waits for anything. So two sudden ends park the work, and other ends count for less.
//!
//! Work can also end its node in order: it makes `main` return, or it hangs until the node is stopped. That cannot be told from
//! a restart while the commits of the work fail. So such departures count too, against a much higher limit.
//! A node that shuts down without `leave` counts as crashed, unless another host outlives it and takes its shards.
//!
//! A node that is cut off looks like one that has ended. So parked work keeps its last attempt, and resumes if that node returns.

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Interruptions {
    all: u8,
    /// Those of them that came before the attempt had waited.
    sudden: u8,
    /// The attempt that has begun, and whose outcome is not committed. In parked work, it is the last of those that count.
    open: Option<OpenAttempt>,
    /// The orderly ends, which are not among `all`. They are stored in a later part of the trailer.
    #[serde(skip)]
    departures: u8,
}

/// What has become of the node of an open attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fate {
    /// Only the commit has failed, or the shard has moved.
    Runs,
    /// It is gone, but has said goodbye or has outlived its term.
    Left,
    /// It has crashed, or it is cut off.
    Lost,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct OpenAttempt {
    /// The incarnation of its node.
    node: u64,
    has_waited: bool,
}

impl Interruptions {
    /// Counts the open attempt, unless its node still runs.
    pub(crate) fn closed(self, fate_of: impl FnOnce(u64) -> Fate) -> Self {
        let Some(open) = self.open else { return self };
        let sudden = u8::from(!open.has_waited);
        let mut before = Self { open: None, ..self };
        if self.is_parked() {
            // The attempt has already been counted, as that of a lost node.
            before.all = self.all.saturating_sub(1);
            before.sudden = self.sudden.saturating_sub(sudden);
        }

        match fate_of(open.node) {
            Fate::Runs => before,
            Fate::Left => Self { departures: before.departures.saturating_add(1), ..before },
            Fate::Lost if self.is_parked() => self,
            Fate::Lost => {
                let counted = Self { all: self.all + 1, sudden: self.sudden + sudden, ..before };
                Self { open: counted.is_parked().then_some(open), ..counted }
            }
        }
    }

    /// What the later part of the trailer stores, if anything.
    pub(crate) fn departures(self) -> Option<u8> {
        (self.departures > 0).then_some(self.departures)
    }

    pub(crate) fn restore_departures(&mut self, stored: Option<u8>) {
        self.departures = stored.unwrap_or_default();
    }

    /// What is committed before an attempt on this node.
    pub(crate) const fn begun(self, node: u64) -> Self {
        Self { open: Some(OpenAttempt { node, has_waited: false }), ..self }
    }

    /// What is committed once that attempt has waited for a while.
    pub(crate) const fn waiting(self, node: u64) -> Self {
        Self { open: Some(OpenAttempt { node, has_waited: true }), ..self }
    }

    pub(crate) const fn count(self) -> u8 {
        self.all.saturating_add(self.departures)
    }

    /// Whether it must run apart from other such work, so that slow work is not parked with what ends its nodes.
    ///
    /// That is slow, and a rolling restart must not cause it. So a departure weighs less than a crash, as it does for parking.
    pub(crate) const fn is_suspect(self) -> bool {
        self.all.saturating_add(self.departures / (DEPARTURES_MAX / ALL_MAX)) >= SUSPECT_FROM
    }

    pub(crate) const fn is_parked(self) -> bool {
        self.sudden >= SUDDEN_MAX || self.all >= ALL_MAX || self.departures >= DEPARTURES_MAX
    }

    /// Why the work is parked, if it is.
    pub(crate) fn reason_to_park(self) -> Option<String> {
        self.is_parked().then(|| {
            format!("{} nodes have ended while they ran it, so it may be what ends them", self.count())
        })
    }
}

/// One crash meets all work that is under way.
const SUSPECT_FROM: u8 = 2;
/// A kill would have to meet the first milliseconds of the same work in two of its attempts.
const SUDDEN_MAX: u8 = 2;
/// A kill would have to meet so many attempts of the same work in a row.
const ALL_MAX: u8 = 5;
/// A rolling restart would have to stop so many owners in a row, each after it has noted an attempt and failed to commit the outcome.
const DEPARTURES_MAX: u8 = 15;

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of the attempt after which the work is parked.
    fn parked_after(attempt: fn(Interruptions) -> Interruptions, fate: Fate) -> Option<u32> {
        let mut interruptions = Interruptions::default();
        (1..=300).find(|_| {
            interruptions = attempt(interruptions).closed(|_| fate);
            interruptions.reason_to_park().is_some()
        })
    }

    #[test]
    fn two_sudden_ends_or_five_others_park_and_a_node_that_still_runs_counts_for_nothing() {
        assert_eq!(parked_after(|it| it.begun(7), Fate::Lost), Some(2));
        assert_eq!(parked_after(|it| it.waiting(7), Fate::Lost), Some(5));
        assert_eq!(parked_after(|it| it.begun(7), Fate::Runs), None);
    }

    #[test]
    fn fifteen_departures_park_for_good_however_sudden_they_are() {
        assert_eq!(parked_after(|it| it.begun(7), Fate::Left), Some(15));
        assert_eq!(parked_after(|it| it.waiting(7), Fate::Left), Some(15));

        let parked = (0..15).fold(Interruptions::default(), |it, node| it.begun(node).closed(|_| Fate::Left));
        assert_eq!(parked.closed(|_| Fate::Runs), parked);
    }

    #[test]
    fn two_crashes_or_six_departures_make_work_suspect() {
        let after = |fates: &[Fate]| {
            fates.iter().fold(Interruptions::default(), |it, fate| it.waiting(7).closed(|_| *fate))
        };
        assert!(!after(&[Fate::Lost]).is_suspect() && after(&[Fate::Lost; 2]).is_suspect());
        assert!(!after(&[Fate::Left; 5]).is_suspect() && after(&[Fate::Left; 6]).is_suspect());
        assert!(after(&[Fate::Left, Fate::Lost, Fate::Left, Fate::Left]).is_suspect());
    }

    #[test]
    fn parked_work_resumes_only_if_its_last_node_has_survived() {
        let once = Interruptions::default().begun(7).closed(|_| Fate::Lost);
        let parked = once.begun(8).closed(|_| Fate::Lost);
        assert!(parked.is_parked());
        assert_eq!(parked.closed(|node| if node == 7 { Fate::Runs } else { Fate::Lost }), parked);
        assert_eq!(parked.closed(|node| if node == 8 { Fate::Runs } else { Fate::Lost }), once);
        assert_eq!(parked.closed(|_| Fate::Left), Interruptions { departures: 1, ..once });
    }
}
