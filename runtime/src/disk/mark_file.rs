//! The file `.NAME.mark` beside a journal. Its lock keeps other programs from opening the journal.

use std::fs::{File, OpenOptions, TryLockError};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;

use super::lock::Lock;

/// The access of one `Journal` to its mark.
#[derive(Debug)]
pub(super) struct MarkStore {
    file: Arc<MarkFile>,
    /// The lock of the journal's name.
    lock: Lock,
    opening: u64,
}

impl MarkStore {
    pub(super) fn new(file: Arc<MarkFile>, lock: Lock) -> Self {
        let opening = file.openings.fetch_add(1, SeqCst) + 1;
        Self { file, lock, opening }
    }

    /// Whether this program has opened the journal again since.
    pub(super) fn is_superseded(&self) -> bool {
        self.file.openings.load(SeqCst) != self.opening
    }

    /// The bytes, which are none at first.
    pub(super) async fn read(&self) -> io::Result<Vec<u8>> {
        self.with(|file| {
            let mut bytes = vec![0; file.metadata()?.len().min(BYTES_MAX) as usize];
            file.read_exact_at(&mut bytes, 0)?;
            Ok(bytes)
        })
        .await
    }

    /// Overwrites the bytes. A crash leaves these, or any that were written since the last sync or made durable by it.
    pub(super) async fn write(&self, bytes: Vec<u8>) -> io::Result<()> {
        self.with(move |file| file.write_all_at(&bytes, 0)).await
    }

    pub(super) async fn sync(&self) -> io::Result<()> {
        self.with(File::sync_data).await
    }

    async fn with<T: Send + 'static>(
        &self,
        work: impl FnOnce(&File) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let mark = self.file.clone();
        self.lock.run(move || work(&mark.file)).await
    }
}

/// An open and locked file.
#[derive(Debug)]
pub(super) struct MarkFile {
    file: File,
    /// How often this program has opened the journal. Only the latest `Journal` may write.
    openings: AtomicU64,
}

impl MarkFile {
    /// No valid name begins with a dot, so this is no file of the user.
    pub(super) fn path(folder: &Path, journal: &str) -> PathBuf {
        folder.join(format!(".{journal}.mark"))
    }

    /// Opens the file, and creates it if it does not exist. This blocks.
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
}

impl Drop for MarkFile {
    fn drop(&mut self) {
        // Closing is not enough: a child process that is being started shares the lock until its `exec`.
        let _ = self.file.unlock();
    }
}

/// One sector, which a crash does not tear.
const BYTES_MAX: u64 = 512;
