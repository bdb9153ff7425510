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
pub(crate) fn read<C: DeserializeOwned, N: DeserializeOwned + Default>(rest: &[u8]) -> (Option<C>, N) {
    let (causes, notes, _) = read_with_later(rest);
    (causes, notes)
}

/// Adds a part that was introduced later, behind those with lower versions. A release that lacks it still reads the others.
pub(crate) fn append_later(value: Vec<u8>, version: u8, part: Option<&impl Serialize>) -> Vec<u8> {
    match part {
        Some(part) => append_part(value, version, part),
        None => value,
    }
}

/// Does what [`read`] does, and also returns the parts of [`append_later`].
pub(crate) fn read_with_later<C: DeserializeOwned, N: DeserializeOwned + Default>(
    mut rest: &[u8],
) -> (Option<C>, N, Later<'_>) {
    let causes = take_part(&mut rest, CAUSES);
    let notes = take_part(&mut rest, NOTES);
    (causes, notes.unwrap_or_default(), Later(rest))
}

/// The parts behind the notes. They must be taken in the order of their versions.
pub(crate) struct Later<'a>(&'a [u8]);

impl Later<'_> {
    pub(crate) fn take<T: DeserializeOwned>(&mut self, version: u8) -> Option<T> {
        take_part(&mut self.0, version)
    }
}

impl Drop for Later<'_> {
    fn drop(&mut self) {
        if let [version, ..] = self.0 {
            tracing::debug!(version, "the trace context or the notes of a stored value cannot be read");
        }
    }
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
// A released part never changes its type, because postcard would read the old bytes as other values.
pub(crate) const LATER_NOTES: u8 = 3;
pub(crate) const SUCCESSION: u8 = 4;
pub(crate) const HORIZONS: u8 = 5;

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
