//! A store with a file for each key. Its methods block, and a read returns only a value that survives a power cut.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::RwLock;

pub struct Files {
    folder: PathBuf,
    /// A write holds this lock until its value is durable.
    lock: RwLock<()>,
}

impl Files {
    /// `folder` must exist.
    pub fn open(folder: &Path) -> io::Result<Self> {
        // The program may have crashed between a rename and the sync of the folder.
        File::open(folder)?.sync_all()?;
        Ok(Self { folder: folder.to_owned(), lock: RwLock::new(()) })
    }

    pub fn get(&self, key: &str) -> io::Result<Option<Vec<u8>>> {
        let path = self.path(key)?;
        let _guard = self.lock.read().expect("no write panics");

        match fs::read(path) {
            Ok(value) => Ok(Some(value)),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    pub fn put(&self, key: &str, value: &[u8]) -> io::Result<()> {
        let path = self.path(key)?;
        let _guard = self.lock.write().expect("no write panics");

        let temporary = self.folder.join("next.tmp");
        let mut file = File::create(&temporary)?;
        file.write_all(value)?;
        file.sync_all()?;

        fs::rename(temporary, path)?;
        File::open(&self.folder)?.sync_all()
    }

    /// Refuses a key that could name the temporary file, or a file in another folder.
    fn path(&self, key: &str) -> io::Result<PathBuf> {
        if key.is_empty() || key.contains(['.', '/']) {
            return Err(io::Error::new(ErrorKind::InvalidInput, "the key is empty, or has a `.` or a `/`"));
        }
        Ok(self.folder.join(key))
    }
}
