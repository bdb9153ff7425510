//! Prepares the files that make a node a machine of its own: its `/tmp`, its `/run` and its list of hosts.

use std::ffi::CString;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use regatta_os::mounts::real;

use super::folder::RunFolder;
use crate::world::shared_paths::SharedPaths;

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
        let mut mounts = Self { run_folder: real(folder.path()), binds: Vec::new() };
        for own in paths.visible.prepare(&folder.machine(node))? {
            own.shared.iter().try_for_each(|(source, target)| mounts.bind(source, target, source))?;
            mounts.bind(&own.path, &own.place, &own.place)?;
        }
        let hosts = Path::new("/etc/hosts");
        mounts.bind(&real(folder.hosts()), hosts, hosts)?;
        Ok(mounts)
    }

    fn bind(&mut self, source: &Path, target: &Path, shown: &Path) -> io::Result<()> {
        let text = |path: &Path| CString::new(path.as_os_str().as_bytes());
        let stage = format!("mounting {}", shown.display());
        self.binds.push(Bind { source: text(source)?, target: text(target)?, stage });
        Ok(())
    }
}
