//! The file `.NAME.mark` beside a journal in the file system. Its lock keeps other programs from opening the journal.

use std::fs::{File, OpenOptions, TryLockError};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicU64;

/// An open and locked file. All methods block.
#[derive(Debug)]
pub(super) struct MarkFile {
    file: File,
    /// How often this program has opened the journal. Only the latest `Journal` may write.
    pub(super) openings: AtomicU64,
}

impl MarkFile {
    /// No valid name begins with a dot, so this is no file of the user.
    pub(super) fn path(folder: &Path, journal: &str) -> PathBuf {
        folder.join(format!(".{journal}.mark"))
    }

    /// Opens the file, and creates it if it does not exist.
    pub(super) fn open(folder: &Path, journal: &str) -> io::Result<Self> {
        let path = Self::path(folder, journal);
        let file = OpenOptions::new().read(true).write(true).create(true).truncate(false).open(path)?;
        match file.try_lock() {
            Err(TryLockError::WouldBlock) => {
                let message = format!(
                    "the journal `{journal}` is open in another program, or through another `DataFolder`; nothing was \
                     changed; stop that program, or give each its own folder"
                );
                Err(io::Error::new(io::ErrorKind::ResourceBusy, message))
            }
            // Some file systems have no locks.
            Ok(()) | Err(TryLockError::Error(_)) => Ok(Self { file, openings: AtomicU64::new(0) }),
        }
    }

    pub(super) fn read(&self) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; self.file.metadata()?.len().min(BYTES_MAX) as usize];
        self.file.read_exact_at(&mut bytes, 0)?;
        Ok(bytes)
    }

    pub(super) fn write(&self, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all_at(bytes, 0)
    }

    pub(super) fn sync(&self) -> io::Result<()> {
        self.file.sync_data()
    }
}

impl Drop for MarkFile {
    fn drop(&mut self) {
        // Closing is not enough: a child process that is being started shares the lock until its `exec`.
        let _ = self.file.unlock();
    }
}

/// One sector, which a crash does not tear.
const BYTES_MAX: u64 = 512;
