//! Which files the machine of a node has.

use std::path::PathBuf;

use crate::mounts::Visible;

/// Where a program sees the folder that holds the data folders of all nodes.
pub const DATA: &str = "/regatta/data";
/// Where a program sees the project.
pub const PROJECT: &str = "/regatta/project";
/// The folder beside the data folders that holds the `/tmp` and `/run` of each node. No node can have this name.
pub const MACHINES: &str = "_machines";

/// What a machine sees beside the host's files, which are read-only. All paths are the host's.
#[derive(Debug, Clone, Default)]
pub struct Layout {
    /// The node's data folder. The folder above it appears at [`DATA`], and also gets the node's `/tmp` and `/run`.
    pub data: PathBuf,
    /// It appears at [`PROJECT`], read-only. An empty path stands for no project.
    pub project: PathBuf,
    /// The text of `/etc/hosts`.
    pub hosts: String,
    /// What the machine can read of the host's `/tmp` and `/run`.
    pub visible: Visible,
    /// The files and folders of the host that it may change.
    pub writable: Vec<PathBuf>,
}
