//! Keeps an answer within one frame.

use std::time::Duration;

use prost::Message;

/// Bytes of rows after which a page ends.
pub(super) const PAGE_BYTES: usize = 32 * 1024;
const ROWS_MAX: u32 = 1_000;

/// How many rows a request gets at most.
pub(super) fn rows_max(asked: u32) -> usize {
    asked.clamp(1, ROWS_MAX) as usize
}

/// Takes rows until a page is full.
pub(super) fn fill<T: Message>(rows: &mut dyn Iterator<Item = T>, max: usize) -> Vec<T> {
    let (mut page, mut bytes) = (Vec::new(), 0);
    while page.len() < max
        && bytes < PAGE_BYTES
        && let Some(row) = rows.next()
    {
        bytes += row.encoded_len();
        page.push(row);
    }
    page
}

/// At most `max` bytes of a text.
pub(super) fn cut(text: &str, max: usize) -> String {
    text[..text.floor_char_boundary(max)].to_owned()
}

pub(super) fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}
