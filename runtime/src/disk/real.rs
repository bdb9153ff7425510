//! A data folder in the file system.
//!
//! Each operation runs on a thread for blocking work, and holds the lock of its file's name there. So one whose future
//! was dropped cannot overtake, or run beside, the operations of the process that takes over.

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::hash::BuildHasher as _;
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use rustc_hash::FxBuildHasher;
use tokio::sync::Mutex;

use super::device::{File, Folder, MarkStore, Operation};
use super::mark_file::MarkFile;

#[derive(Debug)]
pub(super) struct RealFolder {
    path: Arc<Path>,
    /// Names share these by their hash.
    locks: Vec<Lock>,
    /// The open marks, by the name of their journal. A process that takes over shares the lock of its predecessor.
    marks: Arc<parking_lot::Mutex<BTreeMap<String, Weak<MarkFile>>>>,
}

impl RealFolder {
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        // The program may change its working directory later.
        let path = std::path::absolute(path)?;
        let created = path.ancestors().take_while(|folder| !folder.exists()).count();
        fs::create_dir_all(&path)?;
        path.ancestors().take(created + 1).try_for_each(sync_folder)?;

        let locks = (0..LOCKS).map(|_| Lock::default()).collect();
        Ok(Self { path: path.into(), locks, marks: Arc::default() })
    }

    fn lock(&self, name: &str) -> &Lock {
        &self.locks[(FxBuildHasher.hash_one(name) % LOCKS) as usize]
    }

    /// Does `work` with the paths of the folder and of the file.
    fn with_paths<T: Send + 'static>(
        &self,
        name: &str,
        work: impl FnOnce(&Path, PathBuf) -> io::Result<T> + Send + 'static,
    ) -> Operation<'_, T> {
        let folder = self.path.clone();
        let file = folder.join(name);
        self.lock(name).run(move || work(&folder, file))
    }
}

impl Folder for RealFolder {
    fn file<'a>(&'a self, name: &'a str) -> Operation<'a, Box<dyn File>> {
        let lock = self.lock(name).clone();
        self.with_paths(name, move |folder, path| {
            let file = OpenOptions::new().read(true).append(true).create(true).open(path)?;
            // Also if the file exists: the program that created it may have ended before this line.
            sync_folder(folder)?;
            Ok(Box::new(RealFile { file: Arc::new(file), lock }) as Box<dyn File>)
        })
    }

    fn read<'a>(&'a self, name: &'a str) -> Operation<'a, Option<Vec<u8>>> {
        self.with_paths(name, |_, path| if_found(fs::read(path)))
    }

    fn replace<'a>(&'a self, name: &'a str, content: Bytes) -> Operation<'a, ()> {
        // No valid name begins with a dot. What a crash leaves here, the next replacement overwrites.
        let temporary = self.path.join(format!(".{name}.new"));
        self.with_paths(name, move |folder, path| {
            let mut file = fs::File::create(&temporary)?;
            file.write_all(&content)?;
            file.sync_all()?;

            fs::rename(temporary, path)?;
            sync_folder(folder)
        })
    }

    fn remove<'a>(&'a self, name: &'a str) -> Operation<'a, ()> {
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
    }

    fn names(&self) -> Operation<'_, Vec<String>> {
        self.with_paths("", |folder, _| {
            let mut names = Vec::new();
            for entry in fs::read_dir(folder)? {
                let entry = entry?;
                if !entry.file_type()?.is_dir() {
                    names.extend(entry.file_name().into_string());
                }
            }
            Ok(names)
        })
    }

    fn mark_store<'a>(&'a self, name: &'a str) -> Operation<'a, Option<Box<dyn MarkStore>>> {
        let (marks, journal, lock) = (self.marks.clone(), name.to_owned(), self.lock(name).clone());
        self.with_paths(name, move |folder, _| {
            let open = marks.lock().get(&journal).and_then(Weak::upgrade);
            let file = match open {
                Some(file) => file,
                None => Arc::new(MarkFile::open(folder, &journal)?),
            };
            marks.lock().insert(journal, Arc::downgrade(&file));
            let opening = file.openings.fetch_add(1, SeqCst) + 1;
            Ok(Some(Box::new(RealMark { file, lock, opening }) as Box<dyn MarkStore>))
        })
    }
}

#[derive(Debug)]
struct RealMark {
    file: Arc<MarkFile>,
    /// The lock of the journal's name.
    lock: Lock,
    opening: u64,
}

impl MarkStore for RealMark {
    fn is_superseded(&self) -> bool {
        self.file.openings.load(SeqCst) != self.opening
    }

    fn read(&self) -> Operation<'_, Vec<u8>> {
        let file = self.file.clone();
        self.lock.run(move || file.read())
    }

    fn write(&self, bytes: Vec<u8>) -> Operation<'_, ()> {
        let file = self.file.clone();
        self.lock.run(move || file.write(&bytes))
    }

    fn sync(&self) -> Operation<'_, ()> {
        let file = self.file.clone();
        self.lock.run(move || file.sync())
    }
}

#[derive(Debug)]
struct RealFile {
    file: Arc<fs::File>,
    lock: Lock,
}

impl RealFile {
    fn with<T: Send + 'static>(
        &self,
        work: impl FnOnce(&fs::File) -> io::Result<T> + Send + 'static,
    ) -> Operation<'_, T> {
        let file = self.file.clone();
        self.lock.run(move || work(&file))
    }
}

impl File for RealFile {
    fn size(&self) -> Operation<'_, u64> {
        self.with(|file| Ok(file.metadata()?.len()))
    }

    fn read_at(&self, offset: u64, bytes_max: usize) -> Operation<'_, Vec<u8>> {
        self.with(move |mut file| {
            // The position is that of reads alone: appends ignore it.
            file.seek(SeekFrom::Start(offset.min(file.metadata()?.len())))?;
            let mut bytes = Vec::new();
            file.take(bytes_max as u64).read_to_end(&mut bytes)?;
            Ok(bytes)
        })
    }

    fn append(&self, bytes: Bytes) -> Operation<'_, ()> {
        self.with(move |mut file| file.write_all(&bytes))
    }

    fn truncate(&self, size: u64) -> Operation<'_, ()> {
        self.with(move |file| file.set_len(size.min(file.metadata()?.len())))
    }

    fn sync(&self) -> Operation<'_, ()> {
        self.with(fs::File::sync_data)
    }
}

/// Lets operations run one at a time, in the order in which they started.
#[derive(Debug, Clone, Default)]
struct Lock(Arc<Mutex<()>>);

impl Lock {
    fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> Operation<'_, T> {
        Box::pin(async move {
            let held = self.0.clone().lock_owned().await;
            let work = move || {
                let _held = held;
                work()
            };
            tokio::task::spawn_blocking(work).await?
        })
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

/// How many files of one folder can be worked on at the same time, at most.
const LOCKS: u64 = 64;
