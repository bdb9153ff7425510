//! The folder and its files, as services use them.

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::hash::BuildHasher as _;
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;
use rustc_hash::FxBuildHasher;

use super::lock::Lock;
use super::mark_file::{MarkFile, MarkStore};

/// A folder of files that survive a restart. Clones share the folder.
///
/// The name of a file has 1 to 200 ASCII letters, digits, `-`, `_` and `.`, and does not begin with a dot. Any other name
/// is an error of the kind [`InvalidInput`](io::ErrorKind::InvalidInput). All other errors are those of the operating
/// system. The [module](super) says what a crash leaves.
#[derive(Debug, Clone)]
pub struct DataFolder {
    path: Arc<Path>,
    /// Names share these by their hash.
    locks: Arc<[Lock]>,
    /// The open marks, by the name of their journal. A process that takes over shares the lock of its predecessor.
    marks: Arc<Mutex<BTreeMap<String, Weak<MarkFile>>>>,
}

impl DataFolder {
    /// Opens a folder of the file system, and creates it and its parents if they do not exist. This blocks; all other
    /// operations run on tokio's threads for blocking work.
    ///
    /// Open a folder once, and clone it. Only a [`Journal`](super::Journal) is locked against other programs.
    ///
    /// # Errors
    /// The folder cannot be created or opened.
    pub fn open(path: impl AsRef<Path>) -> io::Result<Self> {
        // The program may change its working directory later.
        let path = std::path::absolute(path)?;
        let created = path.ancestors().take_while(|folder| !folder.exists()).count();
        fs::create_dir_all(&path)?;
        path.ancestors().take(created + 1).try_for_each(sync_folder)?;

        let locks = (0..LOCKS).map(|_| Lock::default()).collect();
        Ok(Self { path: path.into(), locks, marks: Arc::default() })
    }

    /// Opens a file, and creates it empty if it does not exist.
    ///
    /// # Errors
    /// The name is not valid, or the file cannot be created or opened.
    pub async fn file(&self, name: &str) -> io::Result<DataFile> {
        let lock = self.lock(name).clone();
        self.with_paths(name, move |folder, path| {
            let file = OpenOptions::new().read(true).append(true).create(true).open(path)?;
            // Also if the file exists: the program that created it may have ended before this line.
            sync_folder(folder)?;
            Ok(DataFile { file: Arc::new(file), lock })
        })
        .await
    }

    /// The whole content of a file, with what is not synced yet; `None` if there is no such file.
    ///
    /// # Errors
    /// The name is not valid, or the file cannot be read.
    pub async fn read(&self, name: &str) -> io::Result<Option<Vec<u8>>> {
        self.with_paths(name, |_, path| if_found(fs::read(path))).await
    }

    /// Creates a file with this content, in place of any with the name. A crash leaves the old file or the new one,
    /// and the new one once this has returned. A [`DataFile`] that was opened before still refers to the old one.
    ///
    /// # Errors
    /// The name is not valid, or the file cannot be written. The name then stands for the old file or the new one.
    pub async fn replace(&self, name: &str, content: impl Into<Bytes>) -> io::Result<()> {
        let content = content.into();
        // No valid name begins with a dot. What a crash leaves here, the next replacement overwrites.
        let temporary = self.path.join(format!(".{name}.new"));
        self.with_paths(name, move |folder, path| {
            let mut file = fs::File::create(&temporary)?;
            file.write_all(&content)?;
            file.sync_all()?;

            fs::rename(temporary, path)?;
            sync_folder(folder)
        })
        .await
    }

    /// Removes a file, if it exists.
    ///
    /// # Errors
    /// The name is not valid, or the file cannot be removed.
    pub async fn remove(&self, name: &str) -> io::Result<()> {
        let (marks, journal) = (self.marks.clone(), name.to_owned());
        self.with_paths(name, move |folder, path| {
            // First, because a mark without its journal reports a loss.
            if if_found(fs::remove_file(MarkFile::path(folder, &journal)))?.is_some() {
                sync_folder(folder)?;
            }
            marks.lock().remove(&journal);
            if_found(fs::remove_file(path))?;
            sync_folder(folder)
        })
        .await
    }

    /// The names of the files, sorted.
    ///
    /// # Errors
    /// The folder cannot be read.
    pub async fn names(&self) -> io::Result<Vec<String>> {
        let folder = self.path.clone();
        let list = move || {
            let mut names = Vec::new();
            for entry in fs::read_dir(folder)? {
                let entry = entry?;
                if !entry.file_type()?.is_dir() {
                    names.extend(entry.file_name().into_string());
                }
            }
            Ok(names)
        };

        let mut names = self.lock("").run(list).await?;
        names.retain(|name| is_valid(name));
        names.sort_unstable();
        Ok(names)
    }

    /// Opens the mark of a journal.
    pub(super) async fn mark_store(&self, name: &str) -> io::Result<MarkStore> {
        let (marks, journal, lock) = (self.marks.clone(), name.to_owned(), self.lock(name).clone());
        self.with_paths(name, move |folder, _| {
            let open = marks.lock().get(&journal).and_then(Weak::upgrade);
            let file = match open {
                Some(file) => file,
                None => Arc::new(MarkFile::open(folder, &journal)?),
            };
            marks.lock().insert(journal, Arc::downgrade(&file));
            Ok(MarkStore::new(file, lock))
        })
        .await
    }

    /// Checks the name, and does `work` with the paths of the folder and of the file.
    async fn with_paths<T: Send + 'static>(
        &self,
        name: &str,
        work: impl FnOnce(&Path, PathBuf) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let folder = self.path.clone();
        let file = folder.join(checked(name)?);
        self.lock(name).run(move || work(&folder, file)).await
    }

    fn lock(&self, name: &str) -> &Lock {
        &self.locks[(FxBuildHasher.hash_one(name) % LOCKS) as usize]
    }
}

/// An open file of a [`DataFolder`], which grows at its end. Dropping it does not sync it.
#[derive(Debug)]
pub struct DataFile {
    file: Arc<fs::File>,
    lock: Lock,
}

impl DataFile {
    /// The size in bytes, with what is not synced yet.
    ///
    /// # Errors
    /// The operating system's error.
    pub async fn size(&self) -> io::Result<u64> {
        self.with(|file| Ok(file.metadata()?.len())).await
    }

    /// Reads `bytes_max` bytes from `offset` on, or fewer if the file ends before.
    ///
    /// # Errors
    /// The operating system's error.
    pub async fn read_at(&self, offset: u64, bytes_max: usize) -> io::Result<Vec<u8>> {
        self.with(move |mut file| {
            // The position is that of reads alone: appends ignore it.
            file.seek(SeekFrom::Start(offset.min(file.metadata()?.len())))?;
            let mut bytes = Vec::new();
            file.take(bytes_max as u64).read_to_end(&mut bytes)?;
            Ok(bytes)
        })
        .await
    }

    /// Adds bytes at the end. Reads see them at once, but a crash before the next [`sync`](Self::sync) may lose them.
    ///
    /// # Errors
    /// The operating system's error, such as a full disk. A part of the bytes may have been added.
    pub async fn append(&self, bytes: impl Into<Bytes>) -> io::Result<()> {
        let bytes = bytes.into();
        self.with(move |mut file| file.write_all(&bytes)).await
    }

    /// Drops what lies beyond `size` bytes; a shorter file stays as it is. A crash before the next [`sync`](Self::sync)
    /// may undo this.
    ///
    /// # Errors
    /// The operating system's error.
    pub async fn truncate(&self, size: u64) -> io::Result<()> {
        self.with(move |file| file.set_len(size.min(file.metadata()?.len()))).await
    }

    /// Waits until all appends and truncations that have returned are durable.
    ///
    /// # Errors
    /// The operating system's error. Those changes may then be lost even if a later sync succeeds, so do not retry.
    pub async fn sync(&self) -> io::Result<()> {
        self.with(fs::File::sync_data).await
    }

    async fn with<T: Send + 'static>(
        &self,
        work: impl FnOnce(&fs::File) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let file = self.file.clone();
        self.lock.run(move || work(&file)).await
    }
}

/// Makes the names in a folder durable.
fn sync_folder(path: &Path) -> io::Result<()> {
    fs::File::open(path)?.sync_all()
}

fn if_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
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
/// How many files of one folder can be worked on at the same time, at most.
const LOCKS: u64 = 64;
