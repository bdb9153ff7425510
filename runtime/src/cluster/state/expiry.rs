//! Tells when the node's own certificate is not valid, or not for long.

use std::time::{Duration, Instant};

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
}

/// What is wrong with the certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Problem {
    NotYetValid,
    Expired,
    ExpiresIn(Duration),
}

impl Expiry {
    pub(crate) const fn new((from, until): (i64, i64)) -> Self {
        Self { from, until, next: None }
    }

    /// The seconds left from which the node warns.
    pub(crate) fn soon(&self) -> i64 {
        (self.until.saturating_sub(self.from) / 4).min(SOON_MAX_S)
    }

    /// Checks the certificate if that is due: at first, then up to once a day, and more often towards its end.
    pub(crate) fn check(&mut self, now: Instant, unix_s: impl FnOnce() -> i64) -> Option<Problem> {
        if self.next.is_some_and(|next| next > now) {
            return None;
        }
        let unix_s = unix_s();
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
            reports.extend(expiry.check(now, || 60 * minute).map(|problem| (minute, problem)));
        }
        let hours = |hours: u64| Problem::ExpiresIn(Duration::from_secs(3_600 * hours));
        assert_eq!(reports[..2], [(18 * 60, hours(6)), (21 * 60, hours(3))]);
        assert!(reports.len() < 20, "{reports:?}");
    }

    #[test]
    fn an_invalid_certificate_is_reported_at_once() {
        let now = Instant::now();
        assert_eq!(Expiry::new((100, 200)).check(now, || 99), Some(Problem::NotYetValid));
        assert_eq!(Expiry::new((100, 200)).check(now, || 201), Some(Problem::Expired));
        assert_eq!(Expiry::new((i64::MIN, i64::MAX)).check(now, || 0), None);
    }
}
