//! Selects the losses of power cuts that may have led to a failure.

use std::time::Duration;

/// The lines up to the failure, or all lines if its time is unknown. The line of a loss begins with its time in seconds.
pub(super) fn until(losses: &[String], failure: Option<Duration>) -> Vec<&str> {
    let is_later = |line: &str| {
        let seconds = line.split_once(" s ").and_then(|(time, _)| time.parse::<f64>().ok());
        seconds.zip(failure).is_some_and(|(seconds, failure)| seconds > failure.as_secs_f64())
    };
    losses.iter().map(String::as_str).filter(|line| !is_later(line)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn losses_after_the_failure_are_left_out() {
        let lines = ["9.500 s  db  `log` is gone", "35.701 s  db  `pid` is back", "no room"];
        let losses = lines.map(str::to_owned);
        assert_eq!(until(&losses, Some(Duration::from_secs(10))), [lines[0], lines[2]]);
        assert_eq!(until(&losses, None), lines);
    }
}
