//! Prepares the files that make a node a machine of its own: its `/tmp`, its `/run` and its list of hosts.
//!
//! Both folders lie in the run's folder. The shared paths are mounted into them, and then they are mounted over the machine's.
//! Only the node sees those mounts, so the harness never removes a shared file with the run's folder.

use std::ffi::CString;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};

use super::folder::{RunFolder, remove_tree};
use super::shared::{RUN, SharedPaths, TMP, real};

/// The usual mode of `/tmp`, which some programs check.
const STICKY_FOR_ALL: u32 = 0o1777;

/// The mounts for one start of a node.
pub(super) struct Mounts {
    pub(super) run_folder: PathBuf,
    /// In the order in which they are made.
    pub(super) binds: Vec<Bind>,
}

/// Makes a file or a folder appear at another place.
pub(super) struct Bind {
    pub(super) source: CString,
    pub(super) target: CString,
    /// What a message says has failed.
    pub(super) stage: String,
}

impl Mounts {
    /// As on a machine that restarts, `/tmp` keeps its files and `/run` loses them.
    pub(super) fn prepare(folder: &RunFolder, node: &str, paths: &SharedPaths) -> io::Result<Self> {
        let tmp = folder.machine(node).join("tmp");
        fs::create_dir_all(&tmp)?;
        fs::set_permissions(&tmp, Permissions::from_mode(STICKY_FOR_ALL))?;
        let run = folder.machine(node).join("run");
        remove_tree(&run)?;
        fs::create_dir(&run)?;
        copy_outline(Path::new(RUN), &run)?;

        let mut mounts = Self { run_folder: real(folder.path()), binds: Vec::new() };
        mounts.replace(&real(TMP), &real(tmp), paths)?;
        mounts.replace(&real(RUN), &real(run), paths)?;
        let hosts = Path::new("/etc/hosts");
        mounts.bind(&real(folder.hosts()), hosts, hosts)?;
        Ok(mounts)
    }

    /// Puts the folder `own` in the place of `root`.
    fn replace(&mut self, root: &Path, own: &Path, paths: &SharedPaths) -> io::Result<()> {
        let Some(mut shared) = paths.below(root).filter(|_| root.is_dir()) else { return Ok(()) };
        let inside = |path: &Path| Some(own.join(path.strip_prefix(root).ok()?));
        let create_parent = |path: &Path| path.parent().map_or(Ok(()), fs::create_dir_all);

        paths.empty.iter().filter_map(|folder| inside(folder)).try_for_each(fs::create_dir_all)?;
        for (link, target) in &paths.links {
            if let Some(link) = inside(link).filter(|link| link.symlink_metadata().is_err()) {
                create_parent(&link)?;
                symlink(target, link)?;
            }
        }

        // The path that holds `own` comes first. Later, its mount would bring a copy of each earlier mount with it.
        shared.sort_by_key(|path| !own.starts_with(path));
        for source in shared.into_iter().filter(|source| source.exists()) {
            let target = inside(source).expect("it lies below the root");
            if source.is_dir() {
                fs::create_dir_all(&target)?;
            } else if !target.exists() {
                create_parent(&target)?;
                File::create_new(&target)?;
            }
            self.bind(source, &target, source)?;
        }
        self.bind(own, root, root)
    }

    fn bind(&mut self, source: &Path, target: &Path, shown: &Path) -> io::Result<()> {
        let text = |path: &Path| CString::new(path.as_os_str().as_bytes());
        let stage = format!("mounting {}", shown.display());
        self.binds.push(Bind { source: text(source)?, target: text(target)?, stage });
        Ok(())
    }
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
