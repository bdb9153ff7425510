//! The files of a node that runs an image, for each world in which a node has its own mounts.
//!
//! Its root is an overlay of three layers. The unpacked image lies at the bottom. Above it is the node's *base*, a small folder
//! with `/etc/hosts` and a place for each mount. Writes go to a tmpfs on top, so each start of the node gets a new container.
//! A folder on the disk would not do for that: within Docker, it lies on an overlay itself, which cannot take the writes of another.
//!
//! | File | Its one job |
//! |---|---|
//! | `paths` | follows links without leaving an image, and knows the owners of its files |
//! | `base` | makes the base, and fills the volumes |
//! | `plan` | lists the mounts of one start |

mod base;
mod paths;
mod plan;

use std::path::{Path, PathBuf};
use std::sync::Arc;

pub use self::paths::{Owner, Owners, host_path, resolve};
pub use self::plan::{MountStep, Site};

/// What a node makes of its image. Each *place* is an absolute path in the image, without links.
#[derive(Debug, Clone)]
pub struct Container {
    /// The folder of the host that holds the image's files.
    pub image: PathBuf,
    /// The owners of those files.
    pub owners: Arc<Owners>,
    /// The user with which each command starts.
    pub user: User,
    /// The place in which each command starts.
    pub workdir: PathBuf,
    /// Ordered by place, so that a folder comes before what lies in it.
    pub attached: Vec<Attached>,
    /// Whether the project appears at [`PROJECT`](crate::mounts::PROJECT).
    pub sees_project: bool,
}

/// A user of an image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct User {
    /// The ids of the user and of its primary group.
    pub owner: Owner,
    /// Its supplementary groups.
    pub groups: Vec<u32>,
}

/// Something that appears in an image.
#[derive(Debug, Clone)]
pub struct Attached {
    /// Where it appears.
    pub place: PathBuf,
    /// What it is.
    pub source: Source,
}

/// What can appear in an image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    /// A folder that has the same path within the node's data folder. It begins as a copy of the image's folder.
    Volume,
    /// The same for a folder that all nodes share which give this name. No fault reaches it.
    SharedVolume(String),
    /// This folder of the host. Writes do not reach the host.
    Folder(PathBuf),
    /// A copy of this file of the host.
    File(PathBuf),
    /// A link to the file that has this path within the node's data folder.
    DataFile(PathBuf),
}

impl Container {
    /// The file of the host that a path of the container stands for, if there is one.
    pub fn on_host(&self, path: &Path) -> Option<PathBuf> {
        let (attached, rest) = self.innermost(path)?;
        let (Source::Folder(source) | Source::File(source)) = &attached.source else { return None };
        Some(source.iter().chain(rest).collect())
    }

    /// Whether a path outlives the container.
    pub fn is_in_volume(&self, path: &Path) -> bool {
        self.innermost(path)
            .is_some_and(|(it, _)| matches!(it.source, Source::Volume | Source::SharedVolume(_)))
    }

    /// The folders of the host that appear in it, each with its place.
    pub fn folders(&self) -> impl Iterator<Item = (&Path, &Path)> {
        self.attached.iter().filter_map(|it| match &it.source {
            Source::Folder(source) => Some((&**source, &*it.place)),
            _ => None,
        })
    }

    /// Also returns the rest of the path.
    fn innermost<'a>(&self, path: &'a Path) -> Option<(&Attached, &'a Path)> {
        self.attached.iter().rev().find_map(|it| Some((it, path.strip_prefix(&it.place).ok()?)))
    }
}
