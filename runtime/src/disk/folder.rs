//! The folder and its files, as services use them.

use std::io;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;

use super::device::{File, Folder, MarkStore};
use super::real::RealFolder;

/// A folder of files that survive a restart. Clones share the folder.
///
/// The name of a file has 1 to 200 ASCII letters, digits, `-`, `_` and `.`, and does not begin with a dot. Any other name
/// is an error of the kind [`InvalidInput`](io::ErrorKind::InvalidInput). All other errors are those of the operating
/// system. The [module](super) says what a crash leaves.
#[derive(Debug, Clone)]
pub struct DataFolder(Arc<dyn Folder>);

impl DataFolder {
    /// Opens a folder of the file system, and creates it and its parents if they do not exist. This blocks; all other
    /// operations run on tokio's threads for blocking work.
    ///
    /// Open a folder once, and clone it. Only a [`Journal`](super::Journal) is locked against other programs.
    ///
    /// # Errors
    /// The folder cannot be created or opened.
    pub fn open(path: impl AsRef<Path>) -> io::Result<Self> {
        Ok(Self::on(RealFolder::open(path.as_ref())?))
    }

    /// A folder on another device than the file system.
    #[doc(hidden)]
    pub fn on(device: impl Folder + 'static) -> Self {
        Self(Arc::new(device))
    }

    /// Opens a file, and creates it empty if it does not exist.
    ///
    /// # Errors
    /// The name is not valid, or the file cannot be created or opened.
    pub async fn file(&self, name: &str) -> io::Result<DataFile> {
        self.0.file(checked(name)?).await.map(DataFile)
    }

    /// The whole content of a file, with what is not synced yet; `None` if there is no such file.
    ///
    /// # Errors
    /// The name is not valid, or the file cannot be read.
    pub async fn read(&self, name: &str) -> io::Result<Option<Vec<u8>>> {
        self.0.read(checked(name)?).await
    }

    /// Creates a file with this content, in place of any with the name. A crash leaves the old file or the new one,
    /// and the new one once this has returned. A [`DataFile`] that was opened before still refers to the old one.
    ///
    /// # Errors
    /// The name is not valid, or the file cannot be written. The name then stands for the old file or the new one.
    pub async fn replace(&self, name: &str, content: impl Into<Bytes>) -> io::Result<()> {
        self.0.replace(checked(name)?, content.into()).await
    }

    /// Removes a file, if it exists.
    ///
    /// # Errors
    /// The name is not valid, or the file cannot be removed.
    pub async fn remove(&self, name: &str) -> io::Result<()> {
        self.0.remove(checked(name)?).await
    }

    /// The names of the files, sorted.
    ///
    /// # Errors
    /// The folder cannot be read.
    pub async fn names(&self) -> io::Result<Vec<String>> {
        let mut names = self.0.names().await?;
        names.retain(|name| is_valid(name));
        names.sort_unstable();
        Ok(names)
    }

    pub(super) async fn mark_store(&self, journal: &str) -> io::Result<Option<Box<dyn MarkStore>>> {
        self.0.mark_store(checked(journal)?).await
    }
}

/// An open file of a [`DataFolder`], which grows at its end. Dropping it does not sync it.
#[derive(Debug)]
pub struct DataFile(Box<dyn File>);

impl DataFile {
    /// The size in bytes, with what is not synced yet.
    ///
    /// # Errors
    /// The operating system's error.
    pub async fn size(&self) -> io::Result<u64> {
        self.0.size().await
    }

    /// Reads `bytes_max` bytes from `offset` on, or fewer if the file ends before.
    ///
    /// # Errors
    /// The operating system's error.
    pub async fn read_at(&self, offset: u64, bytes_max: usize) -> io::Result<Vec<u8>> {
        self.0.read_at(offset, bytes_max).await
    }

    /// Adds bytes at the end. Reads see them at once, but a crash before the next [`sync`](Self::sync) may lose them.
    ///
    /// # Errors
    /// The operating system's error, such as a full disk. A part of the bytes may have been added.
    pub async fn append(&self, bytes: impl Into<Bytes>) -> io::Result<()> {
        self.0.append(bytes.into()).await
    }

    /// Drops what lies beyond `size` bytes; a shorter file stays as it is. A crash before the next [`sync`](Self::sync)
    /// may undo this.
    ///
    /// # Errors
    /// The operating system's error.
    pub async fn truncate(&self, size: u64) -> io::Result<()> {
        self.0.truncate(size).await
    }

    /// Waits until all appends and truncations that have returned are durable.
    ///
    /// # Errors
    /// The operating system's error. Those changes may then be lost even if a later sync succeeds, so do not retry.
    pub async fn sync(&self) -> io::Result<()> {
        self.0.sync().await
    }
}

fn checked(name: &str) -> io::Result<&str> {
    if is_valid(name) {
        return Ok(name);
    }

    let message = format!(
        "{name:?} cannot be the name of a file: use 1 to {NAME_BYTES_MAX} letters, digits, `-`, `_` and `.`, \
         and do not begin with a dot"
    );
    Err(io::Error::new(io::ErrorKind::InvalidInput, message))
}

fn is_valid(name: &str) -> bool {
    (1..=NAME_BYTES_MAX).contains(&name.len())
        && !name.starts_with('.')
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
}

/// File systems allow 255 bytes, and the name of a temporary file is a little longer than that of its file.
const NAME_BYTES_MAX: usize = 200;
