//! A file of records that survives crashes whole.
//!
//! The file is [`HEADER`], and then for each record its length, a CRC-32 of that length and the record, and the record. Both
//! numbers have four bytes, the lowest first.

use std::io;

use bytes::{BufMut, Bytes};

use super::folder::{DataFile, DataFolder};

/// A write-ahead log: a file to which records are appended, and from which a restarted service rebuilds its state.
///
/// After a crash, the journal has every record for which [`append`](Self::append) had returned. It may have the first few of
/// the other records, and never has a part of a record.
///
/// ```
/// use regatta::disk::{DataFolder, Journal};
///
/// # #[tokio::main(flavor = "current_thread")] async fn main() -> std::io::Result<()> {
/// # let path = tempfile::tempdir()?;
/// let folder = DataFolder::open(&path)?;
/// let (mut journal, _none) = Journal::open(&folder, "orders").await?;
/// journal.append(["two tickets", "one ticket"]).await?;
///
/// let (_journal, records) = Journal::open(&folder, "orders").await?;
/// assert_eq!(records, ["two tickets", "one ticket"]);
/// # Ok(()) }
/// ```
///
/// # Cancel safety
/// If a write fails or its future is dropped, it may have taken effect. The journal then refuses further writes; open it again.
#[derive(Debug)]
pub struct Journal {
    folder: DataFolder,
    name: String,
    /// `None` during a write, and after one that has not succeeded: a record behind a damaged one would be lost.
    file: Option<DataFile>,
}

impl Journal {
    /// Opens or creates a journal, and returns it with its records, the oldest first. All of them are read into memory.
    ///
    /// The journal ends before the first damaged record. The rest of the file is removed, with a warning in the log.
    ///
    /// # Errors
    /// The disk fails, or the file is not a journal of this format. Such a file is left as it is.
    pub async fn open(folder: &DataFolder, name: &str) -> io::Result<(Self, Vec<Bytes>)> {
        let content = match folder.read(name).await? {
            Some(content) => Bytes::from(content),
            None => {
                folder.replace(name, HEADER).await?;
                Bytes::from_static(HEADER)
            }
        };
        if !content.starts_with(HEADER) {
            let message = format!("`{name}` is not a journal of format 1; give the journal another name");
            return Err(io::Error::new(io::ErrorKind::InvalidData, message));
        }

        let mut rest = content.slice(HEADER.len()..);
        let records = std::iter::from_fn(|| take_record(&mut rest)).collect();

        let file = folder.file(name).await?;
        if !rest.is_empty() {
            tracing::warn!(name, bytes = rest.len(), "the damaged end of a journal is removed");
            file.truncate((content.len() - rest.len()) as u64).await?;
        }
        // After a kill, the kernel may still hold records that a loss of power would take back.
        file.sync().await?;
        Ok((Self { folder: folder.clone(), name: name.to_owned(), file: Some(file) }, records))
    }

    /// Appends records, and returns when they are durable. All of them share one sync.
    ///
    /// # Errors
    /// The disk fails, an earlier write has failed, or a record has 4 GiB or more.
    pub async fn append<R: AsRef<[u8]>>(&mut self, records: impl IntoIterator<Item = R>) -> io::Result<()> {
        let bytes = encode(&[], records)?;
        let file = self.take_file()?;
        file.append(bytes).await?;
        file.sync().await?;
        self.file = Some(file);
        Ok(())
    }

    /// Replaces all records at once. Use it to keep the journal from growing without bound.
    ///
    /// # Errors
    /// Like [`append`](Self::append).
    pub async fn replace<R: AsRef<[u8]>>(&mut self, records: impl IntoIterator<Item = R>) -> io::Result<()> {
        let bytes = encode(HEADER, records)?;
        drop(self.take_file()?);
        self.folder.replace(&self.name, bytes).await?;
        self.file = Some(self.folder.file(&self.name).await?);
        Ok(())
    }

    fn take_file(&mut self) -> io::Result<DataFile> {
        self.file.take().ok_or_else(|| {
            let name = &self.name;
            io::Error::other(format!(
                "nothing is written, because an earlier write to `{name}` has not succeeded; open the journal again"
            ))
        })
    }
}

fn encode<R: AsRef<[u8]>>(header: &[u8], records: impl IntoIterator<Item = R>) -> io::Result<Vec<u8>> {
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

/// Takes the first record off these bytes, if it is whole.
fn take_record(bytes: &mut Bytes) -> Option<Bytes> {
    let (length, rest) = bytes.split_first_chunk()?;
    let (stored, rest) = rest.split_first_chunk()?;
    let length = u32::from_le_bytes(*length);
    let (record, rest) = rest.split_at_checked(length as usize)?;
    if checksum(length, record) != u32::from_le_bytes(*stored) {
        return None;
    }

    let record = bytes.slice_ref(record);
    *bytes = bytes.slice_ref(rest);
    Some(record)
}

/// It covers the length, so that the zeros which a crash can leave are not taken for empty records.
fn checksum(length: u32, record: &[u8]) -> u32 {
    let mut crc = crc32fast::Hasher::new();
    crc.update(&length.to_le_bytes());
    crc.update(record);
    crc.finalize()
}

const HEADER: &[u8] = b"regatta journal 1\n";

#[cfg(test)]
mod tests {
    use super::*;

    async fn reopened(folder: &DataFolder) -> (Journal, Vec<Bytes>) {
        Journal::open(folder, "it").await.expect("it opens")
    }

    #[test]
    fn format_1_stays_as_it_is() {
        assert_eq!(encode(HEADER, [""]).expect("it fits"), b"regatta journal 1\n\0\0\0\0\x1c\xdf\x44\x21");
    }

    #[tokio::test]
    async fn a_torn_or_zeroed_record_ends_the_journal_and_later_ones_are_kept() {
        let path = tempfile::tempdir().expect("a folder");
        let folder = DataFolder::open(&path).expect("it opens");
        let first = encode(HEADER, ["first"]).expect("it fits");
        let whole = encode(&first, ["second"]).expect("it fits");

        for kept in first.len()..whole.len() {
            for length in [kept, whole.len()] {
                let mut damaged = whole[..kept].to_vec();
                damaged.resize(length, 0);
                folder.replace("it", damaged).await.expect("it is written");

                reopened(&folder).await.0.append(["third"]).await.expect("it is written");
                assert_eq!(reopened(&folder).await.1, ["first", "third"], "{kept} of {length}");
            }
        }
    }

    #[tokio::test]
    async fn a_journal_goes_on_after_its_records_were_replaced_but_not_after_a_cancelled_write() {
        let path = tempfile::tempdir().expect("a folder");
        let folder = DataFolder::open(&path).expect("it opens");
        let (mut journal, _) = reopened(&folder).await;
        journal.append(["a", "b"]).await.expect("it is written");
        journal.replace(["ab"]).await.expect("it is written");
        journal.append([""]).await.expect("it is written");
        assert_eq!(reopened(&folder).await.1, ["ab", ""]);

        // As a write leaves it that was dropped halfway.
        drop(journal.take_file());
        let error = journal.append(["c"]).await.expect_err("it is refused");
        assert!(error.to_string().contains("open the journal again"), "{error}");
    }

    #[tokio::test]
    async fn another_file_is_refused_and_stays_whole() {
        let path = tempfile::tempdir().expect("a folder");
        let folder = DataFolder::open(&path).expect("it opens");
        folder.replace("it", "notes").await.expect("it is written");

        let error = Journal::open(&folder, "it").await.expect_err("it is no journal");
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
        assert_eq!(folder.read("it").await.expect("it reads").as_deref(), Some(&b"notes"[..]));
    }
}
