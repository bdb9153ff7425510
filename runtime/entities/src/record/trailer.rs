//! What follows a stored value: its trace contexts, and then its notes. Each is one byte with its version, and then postcard.
//!
//! They have versions apart from the value's format, because every release ignores bytes behind a value. So an earlier release
//! still handles the message, the effect or the timer, in a rolling upgrade and after a rollback. It drops the notes of a value
//! that it writes again, so the default of all notes must be safe.
//!
//! The trace contexts of a message or an effect are a single context. Those of a record are a map from the names of its
//! timers to contexts.

use serde::Serialize;
use serde::de::DeserializeOwned;

pub(crate) fn append<N: Serialize + Default + PartialEq>(
    mut value: Vec<u8>,
    causes: Option<&impl Serialize>,
    notes: &N,
) -> Vec<u8> {
    if let Some(causes) = causes {
        value = append_part(value, CAUSES, causes);
    }
    if *notes != N::default() {
        value = append_part(value, NOTES, notes);
    }
    value
}

/// Reads the bytes behind a value. A part that is damaged or of a later version counts as absent.
pub(crate) fn read<C: DeserializeOwned, N: DeserializeOwned + Default>(mut rest: &[u8]) -> (Option<C>, N) {
    let causes = take_part(&mut rest, CAUSES);
    let notes = take_part(&mut rest, NOTES);
    if let [version, ..] = rest {
        tracing::debug!(version, "the trace context or the notes of a stored value cannot be read");
    }
    (causes, notes.unwrap_or_default())
}

/// Adds notes that were introduced later, behind those of [`append`]. A release that lacks them still reads the others.
pub(crate) fn append_later(value: Vec<u8>, notes: Option<&impl Serialize>) -> Vec<u8> {
    match notes {
        Some(notes) => append_part(value, LATER_NOTES, notes),
        None => value,
    }
}

/// Does what [`read`] does for a value without trace contexts, and also reads its later notes.
pub(crate) fn read_with_later<N: DeserializeOwned + Default, L: DeserializeOwned>(
    mut rest: &[u8],
) -> (N, Option<L>) {
    let notes = take_part(&mut rest, NOTES);
    (notes.unwrap_or_default(), take_part(&mut rest, LATER_NOTES))
}

/// The type of the trace contexts of a value that has none.
pub(crate) const NO_CAUSES: Option<&()> = None;

fn append_part(mut value: Vec<u8>, version: u8, part: &impl Serialize) -> Vec<u8> {
    value.push(version);
    postcard::to_extend(part, value).expect("numbers, texts and bytes can be encoded")
}

fn take_part<T: DeserializeOwned>(bytes: &mut &[u8], version: u8) -> Option<T> {
    let (part, rest) = postcard::take_from_bytes(bytes.strip_prefix(&[version])?).ok()?;
    *bytes = rest;
    Some(part)
}

// All parts draw their versions from one sequence, so the first byte tells which part follows.
const CAUSES: u8 = 1;
const NOTES: u8 = 2;
const LATER_NOTES: u8 = 3;

#[cfg(test)]
mod tests {
    use regatta::telemetry::TraceContext;

    use super::*;

    #[test]
    fn both_parts_stay_readable_and_earlier_releases_pass_over_them() {
        let cause = TraceContext::new(2, 3, 1, "");
        let traced = [&[7, 1, 25][..], &2_u128.to_be_bytes(), &3_u64.to_be_bytes(), &[1]].concat();
        assert_eq!(append(vec![7], cause.as_ref(), &0_u8), traced);
        assert_eq!(read(&traced[1..]), (cause.clone(), 0_u8));

        let stored = append(vec![7], cause.as_ref(), &9_u8);
        assert_eq!(stored, [&traced[..], &[2, 9]].concat());
        assert_eq!(read(&stored[1..]), (cause.clone(), 9_u8));
        assert_eq!(read(&[2, 9]), (None::<TraceContext>, 9_u8));

        // This is how they decode.
        assert_eq!(postcard::from_bytes(&stored), Ok(7_u8));
        assert_eq!(postcard::from_bytes(&stored[2..]).ok(), cause);
    }

    #[test]
    fn a_later_version_and_damage_mean_no_cause_and_no_notes() {
        for rest in [&[][..], &[3, 0], &[1], &[1, 1, 0], &[2]] {
            assert_eq!(read(rest), (None::<TraceContext>, 0_u8));
        }
    }
}
