//! What the programs of a base see at the path of the user's working tree.
//!
//! An editable install, a link or an absolute path leads into that tree, and would let the base run the head's code. So the base
//! sees its own checkout there, and of the working tree only what Git does not track, such as a virtual environment.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use crate::checkout::{Checkout, git};
use crate::error::Error;

impl Checkout {
    /// Prepares the view after the builds. Returns the file that lists its mounts.
    pub(crate) fn view(&self) -> Result<PathBuf, Error> {
        // The places for the mounts must not appear in the checkout itself, which is the base's `{{project}}`.
        let view = self.tree.with_file_name("view");
        if view.exists() {
            fs::remove_dir_all(&view)?;
        }
        link_tree(&self.tree, &view)?;

        let mut mounts = vec![(view.clone(), self.root.clone())];
        let untracked = git(&self.root, &["ls-files", "-z", "--others", "--directory"])?;
        for entry in untracked.split('\0').filter(|entry| !entry.is_empty()) {
            let entry = entry.trim_end_matches('/');
            let (source, place) = (self.root.join(entry), view.join(entry));
            // What the base has built or committed stays its own, and so does the lack of a folder.
            if place.symlink_metadata().is_ok() || !place.parent().is_some_and(Path::is_dir) {
                continue;
            }
            if let Ok(target) = fs::read_link(&source) {
                std::os::unix::fs::symlink(target, place)?;
                continue;
            }
            if source.is_dir() { fs::create_dir(place) } else { File::create_new(place).map(drop) }?;
            mounts.push((source.clone(), source));
        }

        let file = view.with_extension("json");
        fs::write(&file, serde_json::to_vec(&mounts).map_err(io::Error::from)?)?;
        Ok(file)
    }
}

/// Makes `copy` a tree of folders with hard links to the files of `tree`.
fn link_tree(tree: &Path, copy: &Path) -> io::Result<()> {
    fs::create_dir(copy)?;
    for entry in fs::read_dir(tree)? {
        let entry = entry?;
        let copy = copy.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            link_tree(&entry.path(), &copy)
        } else {
            fs::hard_link(entry.path(), copy)
        }?;
    }
    Ok(())
}
