//! Tells a torn last append from damage to confirmed records.
//!
//! A crash can cut the last append short, and can leave zeros in any of its sectors. It changes nothing before that append.
//! The [`Mark`] decides where it can. It is not synced after each append, so a loss of power may take it back, and earlier
//! releases append without it. Behind the mark, and without one, the bytes decide.

use super::mark::Mark;
use super::records::{self, FRAME_BYTES, Frame};

/// Whether a crash explains that the record at the offset `at` of a journal is not whole. It lies behind the `mark`.
pub(super) fn is_torn(content: &[u8], at: usize, mark: Option<Mark>) -> bool {
    let Some(frame) = Frame::read(&content[at..]) else { return true };

    let end = (at + FRAME_BYTES).saturating_add(frame.length as usize);
    let lacks_sector = has_zeroed_sector(content, at, end);
    if has_flipped_length(&frame) || has_record_behind(&frame) {
        // The sectors of one append reach the disk in any order. Without a mark, nothing says that it was one append.
        return lacks_sector && mark.is_some();
    }

    let lacks_end = content.get(end - 1..).is_none_or(is_zeros);
    mark.is_some() || lacks_end || lacks_sector
}

/// Whether a sector with a part of `at..end` has only zeros, apart from the bytes before `at`.
fn has_zeroed_sector(content: &[u8], at: usize, end: usize) -> bool {
    let mut starts = (at - at % SECTOR_BYTES..end.min(content.len())).step_by(SECTOR_BYTES);
    starts.any(|start| is_zeros(&content[start.max(at)..content.len().min(start + SECTOR_BYTES)]))
}

/// Whether the record is whole, apart from one bit of its length. It would otherwise look cut short.
fn has_flipped_length(frame: &Frame<'_>) -> bool {
    (0..u32::BITS).any(|bit| frame.record(frame.length ^ (1 << bit)).is_some())
}

/// Whether the next record or the last one is whole. Trying every offset would take quadratic time.
fn has_record_behind(frame: &Frame<'_>) -> bool {
    let is_last = |start| {
        Frame::read(&frame.rest[start..])
            .is_some_and(|last| last.length as usize == last.rest.len() && last.record(last.length).is_some())
    };
    frame.rest.get(frame.length as usize..).and_then(records::first).is_some()
        || (0..frame.rest.len()).rev().any(is_last)
}

fn is_zeros(bytes: &[u8]) -> bool {
    bytes.iter().all(|byte| *byte == 0)
}

/// The smallest unit that a disk writes. Larger sectors and pages are multiples of it.
const SECTOR_BYTES: usize = 512;
