//! Lets a command enter the image of its node. The node's own process keeps the files of the host.

use std::ffi::CString;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use regatta_os::traced::{DATA, MACHINES};
use serde::{Deserialize, Serialize};

use crate::image::Defaults;

/// What the harness leaves for a node with an image. It has mounted the image before the node starts.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ImageRoot {
    /// Where the node's process finds the root of the container.
    pub(crate) root: PathBuf,
    /// The folder that holds the data folders.
    pub(crate) all_data: PathBuf,
    pub(crate) defaults: Defaults,
}

impl ImageRoot {
    /// The file that has this value for a node.
    pub(crate) fn file(all_data: &Path, node: &str) -> PathBuf {
        all_data.join(MACHINES).join(node).join("image.json")
    }

    pub(super) fn read(all_data: &Path, node: &str) -> io::Result<Self> {
        Ok(serde_json::from_slice(&fs::read(Self::file(all_data, node))?)?)
    }

    pub(super) fn seen(&self, path: &Path) -> PathBuf {
        Path::new(DATA).join(path.strip_prefix(&self.all_data).expect("it lies below the root"))
    }

    /// Lets a command start in the container, without the capability that the node has kept for this.
    pub(super) fn confine(&self, command: &mut tokio::process::Command) -> io::Result<()> {
        let root = CString::new(self.root.as_os_str().as_bytes())?;
        let workdir = CString::new(self.defaults.workdir.as_os_str().as_bytes())?;
        let enter = move || {
            #[cfg(target_os = "linux")]
            rustix::thread::clear_ambient_capability_set()?;
            rustix::process::chroot(&*root)?;
            Ok(rustix::process::chdir(&*workdir)?)
        };
        // SAFETY: between `fork` and `exec`, the closure neither allocates nor locks.
        unsafe { command.pre_exec(enter) };
        Ok(())
    }
}
