//! Stream kinds, by the first byte of a unidirectional stream, and the priority of the control stream.

/// A lane; followed by its number (1 byte).
pub(crate) const STREAM_LANE: u8 = 1;
/// One large body; preceded by its number and length (8 bytes each).
pub(crate) const STREAM_BULK: u8 = 2;
/// The kind, the number and the length.
pub(crate) const BULK_PREFACE_BYTES: usize = 17;
/// Whole frames of unordered messages, up to the end of the stream.
pub(crate) const STREAM_UNORDERED: u8 = 3;
/// All other streams keep QUIC's default of 0. While the processor or pacing limits a flood, QUIC never runs empty, so a
/// stream with a lower priority than the flood's would wait until the flood ends.
pub(crate) const PRIORITY_CONTROL: i32 = 1;
