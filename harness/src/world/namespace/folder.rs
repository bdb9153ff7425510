//! The folder of a run, with the nodes' data and their list of hosts. A harness that is killed leaves it to the next run.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use tempfile::TempDir;

const PREFIX: &str = "regatta-nodes-";
/// Written once the lock is held, so that no run removes a folder that is just being made.
const HOSTS: &str = "hosts";

/// It is removed when it is dropped.
pub(super) struct RunFolder {
    folder: TempDir,
    /// Says that the run lives. The kernel releases it.
    _lock: File,
}

impl RunFolder {
    /// Removes the folders of this user's runs that have died, and makes a new one with this text for `/etc/hosts`.
    pub(super) fn new(hosts: &str) -> io::Result<Self> {
        for entry in fs::read_dir(std::env::temp_dir())?.flatten() {
            if entry.file_name().to_string_lossy().starts_with(PREFIX) {
                // Another run may be removing it too.
                let _stays = remove_if_left(&entry.path());
            }
        }

        let folder = tempfile::Builder::new().prefix(PREFIX).tempdir()?;
        let lock = File::open(folder.path())?;
        lock.lock()?;
        fs::write(folder.path().join(HOSTS), hosts)?;
        Ok(Self { folder, _lock: lock })
    }

    pub(super) fn hosts(&self) -> PathBuf {
        self.folder.path().join(HOSTS)
    }

    /// The folder that holds the data folders of the nodes.
    pub(super) fn data(&self) -> PathBuf {
        self.folder.path().join("data")
    }
}

fn remove_if_left(folder: &Path) -> io::Result<()> {
    let about = fs::symlink_metadata(folder)?;
    if about.is_dir() && about.uid() == rustix::process::geteuid().as_raw() && folder.join(HOSTS).is_file() {
        let lock = File::open(folder)?;
        lock.try_lock()?;
        fs::remove_dir_all(folder)?;
    }
    Ok(())
}
