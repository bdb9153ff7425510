//! Tells when the node's own certificate or a revocation list is not valid, or not for long.

use std::time::{Duration, Instant};

use crate::cluster::trust::Identity;

/// A certificate expires soon in the last quarter of its validity, but not earlier than this.
const SOON_MAX_S: i64 = 30 * DAY_S;
const DAY_S: i64 = 86_400;

/// The period of validity of the node's certificate, in seconds since 1970.
#[derive(Debug)]
pub(crate) struct Expiry {
    from: i64,
    until: i64,
    /// When to check it again.
    next: Option<Instant>,
    /// The second from which a revocation list expires soon, and its last one.
    list: Option<(i64, i64)>,
    /// How many of these moments had passed when the identity was last verified.
    phase: Option<usize>,
    /// When the identity was last verified, if that failed.
    pub(crate) refused_at: Option<i64>,
}

/// What is wrong with the certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Problem {
    NotYetValid,
    Expired,
    ExpiresIn(Duration),
}

impl Expiry {
    pub(crate) fn of(identity: &Identity) -> Self {
        // A list that lasts as long as its CA, as those of `regatta ca` do, needs no warning of its own.
        let list = identity.list_validity().filter(|(_, until)| *until < identity.issuer_expiry());
        let list = list.map(|(from, until)| (until - soon(from, until), until));
        Self { list, ..Self::new(identity.validity()) }
    }

    const fn new((from, until): (i64, i64)) -> Self {
        Self { from, until, next: None, list: None, phase: None, refused_at: None }
    }

    /// The seconds left from which the node warns.
    pub(crate) fn soon(&self) -> i64 {
        soon(self.from, self.until)
    }

    /// Whether a peer's verdict may have changed since the last call: the clock has passed the start or end of a validity,
    /// in either direction, or the verdict was a refusal and is a second old.
    pub(crate) fn needs_verdict(&mut self, unix_s: i64) -> bool {
        let of_list = self.list.into_iter().flat_map(|(soon, until)| [soon, until]);
        let moments = [self.from.saturating_sub(1), self.until].into_iter().chain(of_list);
        let phase = moments.filter(|moment| unix_s > *moment).count();

        let has_changed = self.phase.replace(phase) != Some(phase);
        if has_changed {
            self.next = None;
        }
        has_changed || self.refused_at.is_some_and(|at| at != unix_s)
    }

    /// The last second of a revocation list that expires soon, or has expired.
    pub(crate) fn ending_list(&self, unix_s: i64) -> Option<i64> {
        self.list.filter(|(soon, _)| unix_s > *soon).map(|(_, until)| until)
    }

    /// Checks the certificate if that is due: at first, then up to once a day, and more often towards its end.
    pub(crate) fn check(&mut self, now: Instant, unix_s: i64) -> Option<Problem> {
        if self.next.is_some_and(|next| next > now) {
            return None;
        }
        let left = self.until.saturating_sub(unix_s);
        let soon = self.soon();
        let (problem, pause) = if unix_s < self.from {
            (Some(Problem::NotYetValid), DAY_S / 24)
        } else if left < 0 {
            (Some(Problem::Expired), DAY_S / 24)
        } else if left <= soon {
            (Some(Problem::ExpiresIn(Duration::from_secs(left.unsigned_abs()))), left / 2)
        } else {
            (None, left - soon)
        };
        self.next = now.checked_add(Duration::from_secs(pause.clamp(60, DAY_S).unsigned_abs()));
        problem
    }
}

fn soon(from: i64, until: i64) -> i64 {
    (until.saturating_sub(from) / 4).min(SOON_MAX_S)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_reported_in_its_last_quarter_and_ever_more_often() {
        let start = Instant::now();
        let mut expiry = Expiry::new((0, DAY_S));
        let mut reports = Vec::new();
        for minute in 0..=(DAY_S / 60) {
            let now = start + Duration::from_secs(60 * minute.unsigned_abs());
            reports.extend(expiry.check(now, 60 * minute).map(|problem| (minute, problem)));
        }
        let hours = |hours: u64| Problem::ExpiresIn(Duration::from_secs(3_600 * hours));
        assert_eq!(reports[..2], [(18 * 60, hours(6)), (21 * 60, hours(3))]);
        assert!(reports.len() < 20, "{reports:?}");
    }

    #[test]
    fn an_invalid_certificate_is_reported_at_once() {
        let now = Instant::now();
        assert_eq!(Expiry::new((100, 200)).check(now, 99), Some(Problem::NotYetValid));
        assert_eq!(Expiry::new((100, 200)).check(now, 201), Some(Problem::Expired));
        assert_eq!(Expiry::new((i64::MIN, i64::MAX)).check(now, 0), None);
    }
}
