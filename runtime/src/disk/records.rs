//! The bytes of a journal.
//!
//! The file is [`HEADER`], and then for each record its length, a CRC-32 of that length and the record, and the record. Both
//! numbers have four bytes, the lowest first.

use std::io;

use bytes::BufMut;

/// The two numbers before a record, and all bytes behind them.
pub(super) struct Frame<'a> {
    pub(super) length: u32,
    checksum: u32,
    pub(super) rest: &'a [u8],
}

impl<'a> Frame<'a> {
    /// `None` if the bytes end within the numbers.
    pub(super) fn read(bytes: &'a [u8]) -> Option<Self> {
        let (length, rest) = bytes.split_first_chunk()?;
        let (checksum, rest) = rest.split_first_chunk()?;
        Some(Self { length: u32::from_le_bytes(*length), checksum: u32::from_le_bytes(*checksum), rest })
    }

    /// The record, if it is whole with this length.
    pub(super) fn record(&self, length: u32) -> Option<&'a [u8]> {
        self.rest.get(..length as usize).filter(|record| checksum(length, record) == self.checksum)
    }
}

pub(super) fn encode<R: AsRef<[u8]>>(
    header: &[u8],
    records: impl IntoIterator<Item = R>,
) -> io::Result<Vec<u8>> {
    let mut bytes = header.to_vec();
    for record in records {
        let record = record.as_ref();
        let length = u32::try_from(record.len()).map_err(|_| {
            io::Error::new(io::ErrorKind::InvalidInput, "nothing is written: a record has 4 GiB or more")
        })?;
        bytes.put_u32_le(length);
        bytes.put_u32_le(checksum(length, record));
        bytes.put_slice(record);
    }
    Ok(bytes)
}

/// The record with which these bytes begin, if it is whole.
pub(super) fn first(bytes: &[u8]) -> Option<&[u8]> {
    let frame = Frame::read(bytes)?;
    frame.record(frame.length)
}

/// The checksum of the [`first`] record.
pub(super) fn first_checksum(bytes: &[u8]) -> Option<u32> {
    let frame = Frame::read(bytes)?;
    frame.record(frame.length).map(|_| frame.checksum)
}

/// It covers the length, so that the zeros which a crash can leave are not taken for empty records.
fn checksum(length: u32, record: &[u8]) -> u32 {
    let mut crc = crc32fast::Hasher::new();
    crc.update(&length.to_le_bytes());
    crc.update(record);
    crc.finalize()
}

pub(super) const HEADER: &[u8] = b"regatta journal 1\n";
/// The size of the two numbers before a record.
pub(super) const FRAME_BYTES: usize = 8;
