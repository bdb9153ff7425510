//! Which files the machine of a node has.

use std::borrow::Cow;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::container::Container;
use crate::mounts::{PROJECT, Visible};

/// The folder beside the data folders that holds the `/tmp` and `/run` of each node. No node can have this name.
pub const MACHINES: &str = "_machines";

/// What a machine sees beside the host's files, which are read-only. All paths are the host's.
#[derive(Debug, Clone, Default)]
pub struct Layout {
    /// The node's data folder. The folder above it appears at [`DATA`](super::DATA), and also gets the node's `/tmp` and `/run`.
    pub data: PathBuf,
    /// It appears at [`PROJECT`], read-only. An empty path stands for no project.
    pub project: PathBuf,
    /// The text of `/etc/hosts`.
    pub hosts: String,
    /// What the machine can read of the host's `/tmp` and `/run`.
    pub visible: Visible,
    /// The files and folders of the host that it may change.
    pub writable: Vec<PathBuf>,
    /// What it has in place of the host's files, if its node runs an image.
    pub container: Option<Arc<Container>>,
}

impl Layout {
    /// The path that a machine without an image has for the same file. `None` for a file of the image or of a volume.
    pub fn without_image<'a>(&self, path: &'a Path) -> Option<Cow<'a, Path>> {
        let Some(container) = self.container.as_ref().filter(|_| !path.starts_with(PROJECT)) else {
            return Some(path.into());
        };
        Some(self.in_machine(container.on_host(path)?).into())
    }

    /// The path that such a machine has for a file of the host. It stays the same when the project moves.
    pub fn in_machine(&self, on_host: PathBuf) -> PathBuf {
        on_host.strip_prefix(&self.project).map(|rest| Path::new(PROJECT).join(rest)).unwrap_or(on_host)
    }
}
