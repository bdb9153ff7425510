//! Selects the losses of power cuts that may have led to a failure.

use std::time::Duration;

use regatta_os::files::Loss;

/// The lines up to the failure, or all lines if its time is unknown.
pub(super) fn until(losses: &[Loss], failure: Option<Duration>) -> Vec<&str> {
    let is_later = |loss: &Loss| loss.at.zip(failure).is_some_and(|(at, failure)| at > failure);
    losses.iter().filter(|loss| !is_later(loss)).map(|loss| loss.line.as_str()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn losses_after_the_failure_are_left_out() {
        let losses = [(Some(9), "gone"), (Some(35), "back"), (None, "no room")]
            .map(|(at_s, line)| Loss { at: at_s.map(Duration::from_secs), line: line.to_owned() });
        assert_eq!(until(&losses, Some(Duration::from_secs(10))), ["gone", "no room"]);
        assert_eq!(until(&losses, None), ["gone", "back", "no room"]);
    }
}
