//! Plans the files of a node: the machine's, read-only, and over those its own folders and the paths that it may change.

use std::collections::BTreeSet;
use std::ffi::CString;
use std::net::Ipv4Addr;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::{env, fs, io};

use regatta_os::interface::write_descriptions;
use regatta_os::mounts::{SHARED_MEMORY, Visible, real, remove_tree};

use super::container::ContainerMounts;
use super::folder::RunFolder;

/// The mounts for one start of a node.
pub(super) struct Mounts {
    /// False only if the file shares `/`.
    pub(super) protects_machine: bool,
    /// Whether `/dev/shm` becomes a new file system in memory.
    pub(super) empties_shared_memory: bool,
    /// In the order in which they are made.
    pub(super) binds: Vec<Bind>,
    pub(super) current_folder: CString,
    /// What its commands see in place of all that, if the node runs an image.
    pub(super) container: Option<ContainerMounts>,
}

/// Makes a file or a folder of the machine appear at a place.
pub(super) struct Bind {
    pub(super) source: CString,
    pub(super) target: CString,
    pub(super) access: Access,
    /// What a message says has failed.
    pub(super) stage: String,
    /// The new process copies the source's mounts before it protects or hides any.
    pub(super) copy: OnceLock<OwnedFd>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    ReadOnly,
    /// The same as outside of the node.
    Unchanged,
}

impl Mounts {
    /// As on a machine that restarts, `/tmp` keeps its files, and `/run` and `/dev/shm` lose them.
    /// `replaced` has the files and folders that appear in the place of others.
    pub(super) fn prepare(
        folder: &RunFolder,
        node: &str,
        visible: &Visible,
        writable: &BTreeSet<PathBuf>,
        replaced: &[(PathBuf, PathBuf)],
    ) -> io::Result<Self> {
        let machine = folder.machine(node);
        let mut own_folders = visible.prepare(&machine)?;

        // A new file system would have no place to mount a shared path on.
        let shared_memory = real(SHARED_MEMORY);
        let shares_memory = visible.shared.iter().any(|path| path.starts_with(&shared_memory));
        if shares_memory {
            let own = machine.join("shm");
            remove_tree(&own)?;
            fs::create_dir(&own)?;
            own_folders.extend(visible.replace(&shared_memory, &own)?);
        }

        let mut binds = Vec::new();
        for own in own_folders {
            binds.push(Bind::new(&own.path, &own.place, Access::Unchanged)?);
            for path in &own.shared {
                binds.push(Bind::new(path, path, Access::ReadOnly)?);
            }
        }
        for (source, place) in replaced {
            binds.push(Bind::new(source, place, Access::ReadOnly)?);
        }
        for path in writable.iter().filter(|path| path.parent().is_some()) {
            binds.push(Bind::new(path, path, Access::Unchanged)?);
        }
        binds.push(Bind::new(&folder.hosts(), Path::new("/etc/hosts"), Access::ReadOnly)?);

        Ok(Self {
            protects_machine: !writable.contains(Path::new("/")),
            empties_shared_memory: !shares_memory && shared_memory.is_dir(),
            binds,
            current_folder: text(&env::current_dir()?)?,
            container: None,
        })
    }

    /// Adds the files that tell a node its name and its interfaces.
    pub(super) fn with_network(
        mut self,
        folder: &RunFolder,
        node: &str,
        address: Ipv4Addr,
    ) -> io::Result<Self> {
        let [name, interfaces] = ["hostname", "net"].map(|own| folder.machine(node).join(own));
        fs::write(&name, format!("{node}\n"))?;
        write_descriptions(&interfaces, address)?;

        for (own, place) in [(name, Path::new("/etc/hostname")), (interfaces, Path::new("/sys/class/net"))] {
            if place.exists() {
                self.binds.push(Bind::new(&own, place, Access::ReadOnly)?);
            }
        }
        Ok(self)
    }
}

impl Bind {
    fn new(source: &Path, target: &Path, access: Access) -> io::Result<Self> {
        let stage = format!("mounting {}", target.display());
        Ok(Self { source: text(source)?, target: text(target)?, access, stage, copy: OnceLock::new() })
    }
}

pub(super) fn text(path: &Path) -> io::Result<CString> {
    Ok(CString::new(path.as_os_str().as_bytes())?)
}
