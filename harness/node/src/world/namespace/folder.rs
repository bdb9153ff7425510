//! The folder of a run, with the nodes' data and their list of hosts. A harness that is killed leaves it to the next run.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use regatta_os::mounts::remove_tree;

const PREFIX: &str = "regatta-nodes-";
/// Written once the lock is held, so that no run removes a folder that is just being made.
const HOSTS: &str = "hosts";
const DATA: &str = "data";
const MACHINES: &str = "machines";
/// The files of a scenario may hold secrets.
const ONLY_THE_OWNER: u32 = 0o700;

/// It is removed when it is dropped.
pub(super) struct RunFolder {
    path: PathBuf,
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

        let folder = tempfile::Builder::new()
            .prefix(PREFIX)
            .permissions(Permissions::from_mode(ONLY_THE_OWNER))
            .tempdir()?;
        let lock = File::open(folder.path())?;
        lock.lock()?;
        fs::write(folder.path().join(HOSTS), hosts)?;
        fs::create_dir(folder.path().join(DATA))?;
        Ok(Self { path: folder.keep(), _lock: lock })
    }

    /// The folder with a node's `/tmp` and `/run`.
    pub(super) fn machine(&self, node: &str) -> PathBuf {
        self.path.join(MACHINES).join(node)
    }

    pub(super) fn hosts(&self) -> PathBuf {
        self.path.join(HOSTS)
    }

    /// The folder that holds the data folders of the nodes.
    pub(super) fn data(&self) -> PathBuf {
        self.path.join(DATA)
    }
}

impl Drop for RunFolder {
    fn drop(&mut self) {
        let _left_to_the_next_run = remove(&self.path);
    }
}

fn remove_if_left(folder: &Path) -> io::Result<()> {
    let about = fs::symlink_metadata(folder)?;
    if about.is_dir() && about.uid() == rustix::process::geteuid().as_raw() && folder.join(HOSTS).is_file() {
        let lock = File::open(folder)?;
        lock.try_lock()?;
        remove(folder)?;
    }
    Ok(())
}

/// Removes the data first, so that the folder stays recognisable if this is interrupted.
fn remove(folder: &Path) -> io::Result<()> {
    remove_tree(&folder.join(DATA))?;
    remove_tree(&folder.join(MACHINES))?;
    fs::remove_dir_all(folder)
}
