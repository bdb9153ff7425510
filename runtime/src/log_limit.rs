//! Limits how fast others can fill the node's log.
//!
//! Anyone who can reach the socket can fail handshakes as fast as they can send, and a peer can send requests that are refused.
//! All failures are counted; only some are logged, and the next line says how many were left out.

use std::time::{Duration, Instant};

/// Lines of one kind that are logged per [`PERIOD`].
const LINES_MAX: u32 = 10;
const PERIOD: Duration = Duration::from_secs(1);

/// The lines of one kind.
#[derive(Debug, Default)]
pub(crate) struct LogLimit {
    /// When the current period began.
    since: Option<Instant>,
    /// Lines logged in the current period.
    written: u32,
    /// Lines left out since the last one that was logged.
    left_out: u64,
}

impl LogLimit {
    /// Whether a line may be logged now. If so, returns how many were left out before it.
    pub(crate) fn admit(&mut self, now: Instant) -> Option<u64> {
        if self.since.is_none_or(|since| now.saturating_duration_since(since) >= PERIOD) {
            self.since = Some(now);
            self.written = 0;
        }
        if self.written == LINES_MAX {
            self.left_out += 1;
            return None;
        }
        self.written += 1;
        Some(std::mem::take(&mut self.left_out))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_logs_ten_lines_a_second_and_says_how_many_were_left_out() {
        let start = Instant::now();
        let mut limit = LogLimit::default();
        let mut flood = |after_ms: u64| {
            let now = start + Duration::from_millis(after_ms);
            (0..1_000).filter_map(|_| limit.admit(now)).collect::<Vec<u64>>()
        };
        assert_eq!(flood(0), [0; 10]);
        assert!(flood(999).is_empty());
        let mut second = [0; 10];
        second[0] = 1_990;
        assert_eq!(flood(1_000), second);
        // A delayed caller passes an earlier time. That starts no new period.
        assert!(flood(500).is_empty());
    }

    #[test]
    fn occasional_lines_are_all_logged() {
        let start = Instant::now();
        let mut limit = LogLimit::default();
        for second in 0..100 {
            assert_eq!(limit.admit(start + Duration::from_secs(second)), Some(0));
        }
    }
}
