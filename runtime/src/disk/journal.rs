//! A file of records that survives crashes whole.

use std::io;

use bytes::Bytes;

use super::folder::{DataFile, DataFolder};
use super::mark::Mark;
use super::mark_file::MarkStore;
use super::records::{self, FRAME_BYTES, HEADER, encode};
use super::tear::is_torn;

/// A write-ahead log: a file to which records are appended, and from which a restarted service rebuilds its state.
///
/// After a crash, the journal has every record for which [`append`](Self::append) had returned. It may have the first few of
/// the other records, and never has a part of a record. A journal that is damaged in another way does not open.
///
/// The hidden file `.NAME.mark` beside the journal says how much of it is durable. In a backup, copy it before the journal.
/// Without the mark, zeros at the end of the journal pass for the result of a crash.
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
    mark: Mark,
    mark_store: MarkStore,
}

impl Journal {
    /// Opens or creates a journal, and returns it with its records, the oldest first. All of them are read into memory.
    ///
    /// If a crash has torn the last append, the rest of that append is removed, with a warning in the log. An earlier
    /// `Journal` of this name refuses further writes.
    ///
    /// # Errors
    /// - [`InvalidData`](io::ErrorKind::InvalidData): the file is damaged, cut short or missing, or is not a journal of this format. It is left as
    ///   it is, and the error says where the damage begins.
    /// - [`ResourceBusy`](io::ErrorKind::ResourceBusy): another program, or another [`DataFolder::open`], has the journal open.
    /// - The disk fails.
    pub async fn open(folder: &DataFolder, name: &str) -> io::Result<(Self, Vec<Bytes>)> {
        let mark_store = folder.mark_store(name).await?;
        let stored = Mark::decode(&mark_store.read().await?);
        let (content, stored) = match folder.read(name).await? {
            Some(content) => (Bytes::from(content), stored),
            None if stored.is_some_and(|mark| !mark.is_empty()) => {
                let message = format!(
                    "the journal `{name}` is missing, although it had records; restore it from a backup or a replica, or give \
                     them up: remove `.{name}.mark` in its folder"
                );
                return Err(io::Error::new(io::ErrorKind::InvalidData, message));
            }
            None => {
                folder.replace(name, HEADER).await?;
                (Bytes::from_static(HEADER), None)
            }
        };
        let (records, end) = read(name, &content, stored)?;

        let file = folder.file(name).await?;
        if end < content.len() {
            tracing::warn!(name, bytes = content.len() - end, "the torn end of a journal is removed");
            file.truncate(end as u64).await?;
        }
        // After a kill, the kernel may still hold records that a loss of power would take back.
        file.sync().await?;

        let mark = Mark::of(&content[..end]);
        let journal =
            Self { folder: folder.clone(), name: name.to_owned(), file: Some(file), mark, mark_store };
        journal.reset_mark().await?;
        Ok((journal, records))
    }

    /// Appends records, and returns when they are durable. All of them share one sync.
    ///
    /// # Errors
    /// The disk fails, an earlier write has failed, or a record has 4 GiB or more.
    pub async fn append<R: AsRef<[u8]>>(&mut self, records: impl IntoIterator<Item = R>) -> io::Result<()> {
        let bytes = encode(&[], records)?;
        let file = self.take_file()?;
        self.mark = self.mark.after(&bytes);
        file.append(bytes).await?;
        file.sync().await?;

        // A second sync would double the time of an append, and the previous mark stays true if this one is lost.
        self.mark_store.write(self.mark.encode()).await?;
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
        // A crash may leave either file, and the mark of an empty journal is true of both.
        self.mark = Mark::of(HEADER);
        self.reset_mark().await?;

        self.mark = Mark::of(&bytes);
        self.folder.replace(&self.name, bytes).await?;
        self.reset_mark().await?;
        self.file = Some(self.folder.file(&self.name).await?);
        Ok(())
    }

    /// Makes the mark durable. The previous one may lie beyond the end, where it would make a torn append look like damage.
    async fn reset_mark(&self) -> io::Result<()> {
        self.mark_store.write(self.mark.encode()).await?;
        self.mark_store.sync().await
    }

    fn take_file(&mut self) -> io::Result<DataFile> {
        let name = &self.name;
        if self.mark_store.is_superseded() {
            let message = format!(
                "nothing is written, because `{name}` has been opened again; use the later `Journal`"
            );
            return Err(io::Error::other(message));
        }
        self.file.take().ok_or_else(|| {
            io::Error::other(format!(
                "nothing is written, because an earlier write to `{name}` has not succeeded; open the journal again"
            ))
        })
    }
}

/// The whole records of a file, and the offset at which they end. Only a torn append may follow them.
fn read(name: &str, content: &Bytes, mark: Option<Mark>) -> io::Result<(Vec<Bytes>, usize)> {
    let invalid = |message| Err(io::Error::new(io::ErrorKind::InvalidData, message));
    if !content.starts_with(HEADER) {
        return invalid(format!(
            "`{name}` does not begin with `regatta journal 1`; nothing was changed; if it is a damaged journal, restore it \
             from a backup; if a later version of Regatta wrote it, use that version; otherwise give the journal another name"
        ));
    }

    let mut found = Vec::new();
    let mut end = HEADER.len();
    while let Some(record) = records::first(&content[end..]) {
        found.push(content.slice_ref(record));
        end += FRAME_BYTES + record.len();
    }

    let mark = mark.filter(|mark| mark.describes(content));
    let is_cut_short = mark.is_some_and(|mark| (end as u64) < mark.end);
    if is_cut_short || end < content.len() && !is_torn(content, end, mark) {
        return invalid(format!(
            "the journal `{name}` is damaged or cut short in record {}, which begins at byte {end} of {}; nothing was changed; restore \
             the file from a backup or a replica, or give up that record and all later ones: keep a copy, and run \
             `truncate -s {end} {name}` and `rm -f .{name}.mark` in its folder",
            found.len() + 1,
            content.len()
        ));
    }
    Ok((found, end))
}

#[cfg(test)]
#[path = "journal_tests.rs"]
mod tests;
