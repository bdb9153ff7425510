//! The trace contexts behind a stored value: one byte with their version, and then postcard.
//!
//! They have a version apart from the value's format, because every release ignores bytes behind a value. So a node that does
//! not know them still handles the message or the timer, and tracing can be switched on in a rolling upgrade.

use serde::Serialize;
use serde::de::DeserializeOwned;

pub(crate) fn append(mut value: Vec<u8>, causes: Option<&impl Serialize>) -> Vec<u8> {
    let Some(causes) = causes else { return value };
    value.push(VERSION);
    postcard::to_extend(causes, value).expect("texts and bytes can be encoded")
}

/// Reads the bytes behind a value. If they are damaged or of a later version, only the trace ends.
pub(crate) fn read<T: DeserializeOwned>(rest: &[u8]) -> Option<T> {
    let (version, causes) = rest.split_first()?;
    let causes = (*version == VERSION).then(|| postcard::from_bytes(causes).ok()).flatten();
    if causes.is_none() {
        tracing::debug!(version, "a stored trace context cannot be read, so its trace ends here");
    }
    causes
}

const VERSION: u8 = 1;

#[cfg(test)]
mod tests {
    use regatta::telemetry::TraceContext;

    use super::*;

    #[test]
    fn version_1_stays_readable_and_earlier_releases_pass_over_it() {
        let cause = TraceContext::new(2, 3, 1, "");
        let stored = append(vec![7], cause.as_ref());

        assert_eq!(stored, [&[7, 1, 25][..], &2_u128.to_be_bytes(), &3_u64.to_be_bytes(), &[1]].concat());
        assert_eq!(read(&stored[1..]), cause);
        // This is how they decode.
        assert_eq!(postcard::from_bytes(&stored), Ok(7_u8));
    }

    #[test]
    fn a_later_version_and_damage_mean_no_cause() {
        for rest in [&[][..], &[2, 0], &[1], &[1, 1, 0]] {
            assert_eq!(read::<TraceContext>(rest), None);
        }
    }
}
