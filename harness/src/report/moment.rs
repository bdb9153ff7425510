//! Finds the time at which a run has failed. A run often goes on after that, and what follows cannot be the cause.

use std::time::Duration;

use regatta_scenario::document::finding::Kind;
use regatta_scenario::document::{Finding, Outcome};

/// The time of the first failure. `None` if it has no time, as with a check of the whole history.
///
/// The report rounds times. Whatever seems to the reader to have the time of the failure still belongs to it.
pub(super) fn of_failure(findings: &[Finding]) -> Option<Duration> {
    let first = findings.iter().find(|finding| finding.outcome == Outcome::Fail)?;
    let step_s = if matches!(first.kind, Kind::Condition { .. }) { 0.01 } else { 0.001 };
    Duration::try_from_secs_f64(((first.at_s? / step_s).round() + 1.0) * step_s).ok()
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
