//! The rate of a flood, from its start to the arrival of a message.
//!
//! A narrow path carries only a dozen large messages a second, and they may arrive in bursts. A count within a window would
//! include bytes that had arrived before it, and could exceed the rate of the path.

use std::thread;
use std::time::Duration;

use crate::far_process::Counts;
use crate::workload::Failure;

/// The longest wait for the next message of a flood.
const SILENCE_MAX: Duration = Duration::from_secs(3);
/// How precisely the time of an arrival is known.
const POLL: Duration = Duration::from_millis(1);

/// Messages per second of a flood that begins now, up to the first arrival after `duration`.
pub(super) fn per_second(
    duration: Duration,
    mut counts: impl FnMut() -> Result<Counts, Failure>,
) -> Result<f64, Failure> {
    let first = counts()?;
    thread::sleep(duration);
    let last = next_arrival(&mut counts)?;

    Ok((last.received - first.received) as f64 * 1e9 / (last.at_ns - first.at_ns) as f64)
}

fn next_arrival(counts: &mut impl FnMut() -> Result<Counts, Failure>) -> Result<Counts, Failure> {
    let before = counts()?;
    loop {
        let now = counts()?;
        if now.received > before.received {
            return Ok(now);
        }
        if Duration::from_nanos(now.at_ns - before.at_ns) > SILENCE_MAX {
            return Err(Failure::Missing("the next message of the flood"));
        }
        thread::sleep(POLL);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A sink that receives a message every `gap_ms`. Its clock advances by 100 ms whenever it is asked.
    fn sink(gap_ms: u64) -> impl FnMut() -> Result<Counts, Failure> {
        let mut now_ms = 0;
        move || {
            let counts = Counts { at_ns: now_ms * 1_000_000, received: now_ms / gap_ms, ..Counts::default() };
            now_ms += 100;
            Ok(counts)
        }
    }

    #[test]
    fn a_trial_shorter_than_the_gap_between_messages_gives_the_exact_rate() {
        assert_eq!(per_second(Duration::ZERO, sink(500)).expect("messages arrive"), 2.0);
    }

    #[test]
    fn a_flood_that_stands_still_is_a_failure() {
        assert!(matches!(per_second(Duration::ZERO, sink(u64::MAX)), Err(Failure::Missing(_))));
    }
}
