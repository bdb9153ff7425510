//! Stream kinds, by the first byte of a unidirectional stream, and priorities.

/// A lane; followed by its number (1 byte).
pub(crate) const STREAM_LANE: u8 = 1;
/// One large body; preceded by its number and length (8 bytes each).
pub(crate) const STREAM_BULK: u8 = 2;
/// The kind, the number and the length.
pub(crate) const BULK_PREFACE_BYTES: usize = 17;
/// Whole frames of unordered messages, up to the end of the stream.
pub(crate) const STREAM_UNORDERED: u8 = 3;
pub(crate) const PRIORITY_CONTROL: i32 = 2;
/// Lanes, queries, and unordered messages that are written at once.
pub(crate) const PRIORITY_LANE: i32 = 1;
pub(crate) const PRIORITY_BULK: i32 = 0;
