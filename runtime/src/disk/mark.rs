//! How much of a journal is known to be durable.
//!
//! Damage before that point cannot come from a crash. The mark is stored beside the journal, because earlier releases would
//! take anything else in the journal for a record or for a torn end. They neither read nor update the mark, so a journal
//! may be longer than its mark says, or may have been replaced.
//!
//! The stored form is [`HEADER`], and then one record as in a journal, with the two fields, each the lowest byte first.

use bytes::{Buf, BufMut};

use super::records;

/// The state of a journal after a sync. Offsets count from the start of the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Mark {
    /// The size of the file.
    pub(super) end: u64,
    /// The checksum of the first record, or 0 without records. It tells a journal from its replacement.
    first_checksum: u32,
}

impl Mark {
    /// The mark of a durable file whose records are all whole.
    pub(super) fn of(content: &[u8]) -> Self {
        let end = content.len() as u64;
        let first_checksum = records::first_checksum(&content[records::HEADER.len()..]).unwrap_or_default();
        Self { end, first_checksum }
    }

    /// The mark once these encoded records are durable too.
    pub(super) fn after(self, appended: &[u8]) -> Self {
        let first = self.is_empty().then(|| records::first_checksum(appended)).flatten();
        Self { end: self.end + appended.len() as u64, first_checksum: first.unwrap_or(self.first_checksum) }
    }

    /// Whether this may be the mark of the file, and not that of a journal which the file has replaced.
    pub(super) fn describes(self, content: &[u8]) -> bool {
        let first = records::first_checksum(&content[records::HEADER.len()..]);
        self.is_empty() || first.is_none_or(|first| first == self.first_checksum)
    }

    pub(super) fn encode(self) -> Vec<u8> {
        let mut fields = Vec::new();
        fields.put_u64_le(self.end);
        fields.put_u32_le(self.first_checksum);
        records::encode(HEADER, [fields]).expect("the fields have less than 4 GiB")
    }

    /// `None` if the bytes are damaged, or have another format.
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut fields = records::first(bytes.strip_prefix(HEADER)?)?;
        Some(Self { end: fields.try_get_u64_le().ok()?, first_checksum: fields.try_get_u32_le().ok()? })
    }

    pub(super) fn is_empty(self) -> bool {
        self.end == records::HEADER.len() as u64
    }
}

const HEADER: &[u8] = b"regatta journal mark 1\n";
