//! Prepares a node's own `/tmp` and `/run`, for each world in which a node has mounts of its own.
//!
//! Both folders lie in the run's folder. They are mounted over the machine's, and then the shared paths are mounted into them.
//! Only the node sees those mounts, so the harness never removes a shared file with the run's folder.
//!
//! At each start, `/run` gets an empty copy of each folder directly in the machine's `/run`, such as `/run/postgresql`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};

/// Where a program sees the folder that holds the data folders of all nodes.
pub const DATA: &str = "/regatta/data";
/// Where a program sees the project.
pub const PROJECT: &str = "/regatta/project";
/// The memory that a machine appears to have.
pub const MEMORY_BYTES: u64 = 4 << 30;
/// A node's own folder that keeps its files at a restart, unless the power was cut.
pub const TMP: &str = "/tmp";
/// A node's own folder that loses them.
pub const RUN: &str = "/run";
/// The same, in memory.
pub const SHARED_MEMORY: &str = "/dev/shm";

/// The devices of the host that a node gets in its own root.
pub(crate) const DEVICES: [&str; 6] =
    ["/dev/full", "/dev/null", "/dev/random", "/dev/tty", "/dev/urandom", "/dev/zero"];
/// The links beside them, with their targets.
pub(crate) const DEVICE_LINKS: [(&str, &str); 4] = [
    ("/dev/fd", "/proc/self/fd"),
    ("/dev/stdin", "/proc/self/fd/0"),
    ("/dev/stdout", "/proc/self/fd/1"),
    ("/dev/stderr", "/proc/self/fd/2"),
];

/// The usual mode of `/tmp`, which some programs check.
const STICKY_FOR_ALL: u32 = 0o1777;
const ONLY_THE_OWNER: u32 = 0o700;

/// What the nodes see of the machine's `/tmp` and `/run`. No link lies on the way to any of these paths.
#[derive(Debug, Clone, Default)]
pub struct Visible {
    /// The files and folders that all nodes see.
    pub shared: BTreeSet<PathBuf>,
    /// The links by which those were named, with their targets.
    pub links: BTreeMap<PathBuf, PathBuf>,
}

/// A node's own folder, ready to be mounted.
#[derive(Debug)]
pub struct OwnFolder {
    /// The machine's folder that it replaces.
    pub place: PathBuf,
    /// Where it lies.
    pub path: PathBuf,
    /// The shared paths below `place`. For each, `path` has a file or a folder to mount it on.
    pub shared: Vec<PathBuf>,
}

impl Visible {
    /// Makes both folders within `folder`, for one start of a node. Leaves out a folder that is shared as a whole.
    pub fn prepare(&self, folder: &Path) -> io::Result<Vec<OwnFolder>> {
        let tmp = own_tmp(folder);
        fs::create_dir_all(&tmp)?;
        fs::set_permissions(&tmp, Permissions::from_mode(STICKY_FOR_ALL))?;
        let run = own_run(folder);
        remove_tree(&run)?;
        fs::create_dir(&run)?;
        copy_outline(Path::new(RUN), &run)?;

        let both = [self.replace(&real(TMP), &real(tmp))?, self.replace(&real(RUN), &real(run))?];
        Ok(both.into_iter().flatten().collect())
    }

    /// Prepares the folder `own` for the place of `root`, unless `root` is shared as a whole.
    pub fn replace(&self, root: &Path, own: &Path) -> io::Result<Option<OwnFolder>> {
        let Some(shared) = self.below(root).filter(|_| root.is_dir()) else { return Ok(None) };
        let inside = |path: &Path| Some(own.join(path.strip_prefix(root).ok()?));
        let create_parent = |path: &Path| path.parent().map_or(Ok(()), fs::create_dir_all);

        for (link, target) in &self.links {
            if let Some(link) = inside(link).filter(|link| link.symlink_metadata().is_err()) {
                create_parent(&link)?;
                symlink(target, link)?;
            }
        }

        let mut folder = OwnFolder { place: root.to_owned(), path: own.to_owned(), shared: Vec::new() };
        for source in shared.into_iter().filter(|source| source.exists()) {
            let target = inside(source).expect("it lies below the root");
            if source.is_dir() {
                fs::create_dir_all(&target)?;
            } else if !target.exists() {
                create_parent(&target)?;
                File::create_new(&target)?;
            }
            folder.shared.push(source.to_owned());
        }
        Ok(Some(folder))
    }

    /// The shared paths below a folder, without those within another. `None` if the whole folder is shared.
    fn below(&self, root: &Path) -> Option<Vec<&Path>> {
        let mut below: Vec<&Path> =
            self.shared.iter().map(PathBuf::as_path).filter(|it| it.starts_with(root)).collect();
        below.dedup_by(|later, earlier| later.starts_with(*earlier));
        (below != [root]).then_some(below)
    }
}

/// Where [`Visible::prepare`] makes the node's `/tmp`.
pub(crate) fn own_tmp(folder: &Path) -> PathBuf {
    folder.join("tmp")
}

/// The same for its `/run`.
pub(crate) fn own_run(folder: &Path) -> PathBuf {
    folder.join("run")
}

/// The path without links, or as it is if it does not exist.
pub fn real(path: impl AsRef<Path>) -> PathBuf {
    path.as_ref().canonicalize().unwrap_or_else(|_| path.as_ref().to_owned())
}

/// Removes a folder that programs have written to, if it exists.
pub fn remove_tree(folder: &Path) -> io::Result<()> {
    if folder.exists() && fs::remove_dir_all(folder).is_err() {
        make_writable(folder)?;
        fs::remove_dir_all(folder)?;
    }
    Ok(())
}

/// Some programs protect their folders from writes, as Go does with its modules.
fn make_writable(folder: &Path) -> io::Result<()> {
    fs::set_permissions(folder, Permissions::from_mode(ONLY_THE_OWNER))?;
    let entries = fs::read_dir(folder)?.flatten();
    let mut folders = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    folders.try_for_each(|entry| make_writable(&entry.path()))
}

/// Copies the links of a folder, and its folders without their content. Programs expect those that their packages have made,
/// such as `/run/postgresql`.
fn copy_outline(from: &Path, to: &Path) -> io::Result<()> {
    for entry in fs::read_dir(from).into_iter().flatten().flatten() {
        let copy = to.join(entry.file_name());
        if let Ok(target) = fs::read_link(entry.path()) {
            symlink(target, copy)?;
        } else if entry.path().is_dir() {
            fs::create_dir(copy)?;
        }
    }
    Ok(())
}
