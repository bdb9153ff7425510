//! Finds the time at which a run has failed. A run often goes on after that, and what follows cannot be the cause.

use std::time::Duration;

use regatta_scenario::document::finding::Kind;
use regatta_scenario::document::{Finding, Outcome};

use crate::run::Artifacts;

/// The time of the first failure. `None` if it has no time, as with a check of the whole history.
///
/// The report rounds times. Whatever seems to the reader to have the time of the failure still belongs to it.
pub(super) fn of_failure(findings: &[Finding]) -> Option<Duration> {
    let first = findings.iter().find(|finding| finding.outcome == Outcome::Fail)?;
    let step_s = if matches!(first.kind, Kind::Condition { .. }) { 0.01 } else { 0.001 };
    Duration::try_from_secs_f64(((first.at_s? / step_s).round() + 1.0) * step_s).ok()
}

/// The last whole millisecond before a failure. A check at the end has no time in its finding.
pub(super) fn before_failure(findings: &[Finding], artifacts: &Artifacts) -> Option<Duration> {
    let first = findings.iter().find(|finding| finding.outcome == Outcome::Fail)?;
    let at = first.at_s.and_then(|at_s| Duration::try_from_secs_f64(at_s).ok());
    let at = at.or(artifacts.audit_failed).unwrap_or(artifacts.ended);
    // The report rounds times, and a stop first does everything of its millisecond.
    let margin_ms = if matches!(first.kind, Kind::Condition { .. }) { 6 } else { 2 };
    (at.as_millis() as u64).checked_sub(margin_ms).map(Duration::from_millis)
}

#[cfg(test)]
mod tests {
    use regatta_scenario::document::finding::{Breach, Panic, Subject};

    use super::*;

    #[test]
    fn the_time_of_a_check_or_a_panic_counts_up_to_its_last_digit() {
        let millis = |kind| {
            let time = of_failure(&[Finding::failure(Subject::Unknown, kind, "")])?;
            Some((time.as_secs_f64() * 1e3).round() as u64)
        };
        let breach = Breach::FalseAt(Duration::from_millis(3_042));
        let panic = Panic { place: None, message: String::new(), at: Duration::from_micros(1_554_200) };
        assert_eq!(
            millis(Kind::Condition { key: String::new(), breach, source: String::new() }),
            Some(3_050)
        );
        assert_eq!(millis(Kind::Panic(panic)), Some(1_555));
        assert_eq!(millis(Kind::Violation(String::new())), None);
    }
}
