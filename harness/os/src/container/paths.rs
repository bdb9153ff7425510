//! Follows the links of an image as a container does, and knows the owners of its files.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::{Deserialize, Serialize};

/// Linux follows so many links in one path (path_resolution(7)).
const LINKS_MAX: usize = 40;

/// The ids of a user and a group. The default is root.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owner {
    /// The user.
    pub user: u32,
    /// The group.
    pub group: u32,
}

/// The owners of an image's files. On the host, all of those files belong to the user who has unpacked them.
///
/// It lists only the paths whose owner differs from that of their folder.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(from = "Vec<(OsString, Owner)>", into = "Vec<(OsString, Owner)>")]
pub struct Owners(BTreeMap<PathBuf, Owner>);

impl Owners {
    /// The owner of an absolute path without links, or of the nearest folder above it that the image has.
    pub fn of(&self, path: &Path) -> Owner {
        path.ancestors().find_map(|it| self.0.get(it)).copied().unwrap_or_default()
    }

    /// Notes the owner of a path. A folder has to come before its entries.
    pub fn add(&mut self, path: PathBuf, owner: Owner) {
        if self.of(&path) != owner {
            self.0.insert(path, owner);
        }
    }
}

// JSON has no form for a path that is not UTF-8.
impl From<Vec<(OsString, Owner)>> for Owners {
    fn from(list: Vec<(OsString, Owner)>) -> Self {
        Self(list.into_iter().map(|(path, owner)| (path.into(), owner)).collect())
    }
}

impl From<Owners> for Vec<(OsString, Owner)> {
    fn from(owners: Owners) -> Self {
        owners.0.into_iter().map(|(path, owner)| (path.into(), owner)).collect()
    }
}

/// A path of the image in `root`, made absolute and free of links. It need not exist. Neither a link nor `..` leaves the image.
///
/// # Errors
/// The links form a loop.
pub fn resolve(root: &Path, path: &Path) -> io::Result<PathBuf> {
    let mut left: Vec<OsString> = path.iter().rev().map(OsStr::to_owned).collect();
    let mut found = PathBuf::from("/");
    let mut links = 0;
    while let Some(name) = left.pop() {
        if name == ".." {
            found.pop();
        } else if name != "." {
            found.push(name);
        }

        if let Ok(target) = fs::read_link(host_path(root, &found)) {
            links += 1;
            if links > LINKS_MAX {
                return Err(io::Error::from_raw_os_error(libc::ELOOP));
            }
            found.pop();
            left.extend(target.iter().rev().map(OsStr::to_owned));
        }
    }
    Ok(found)
}

/// Where a [resolved](resolve) path lies, for a container whose root is the folder `root`.
pub fn host_path(root: &Path, path: &Path) -> PathBuf {
    // Unlike `join`, this adds no slash for an empty path.
    root.iter().chain(path.strip_prefix("/").unwrap_or(path)).collect()
}
