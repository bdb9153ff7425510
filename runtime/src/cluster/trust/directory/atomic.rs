//! Changes to files that a crash cannot leave half done.

use std::path::Path;
use std::{fs, io};

use crate::cluster::trust::error::IdentityError;
use crate::cluster::trust::files;

/// Gives a file this text, unless it has it. Returns whether the file has changed.
pub(super) fn replace(path: &Path, text: &str, mode: u32) -> Result<bool, IdentityError> {
    if fs::read(path).is_ok_and(|found| found == text.as_bytes()) {
        return Ok(false);
    }
    let draft = path.with_extension("tmp");
    let written = unless_missing(fs::remove_file(&draft)).and_then(|()| files::write_new(&draft, text, mode));
    written.map_err(IdentityError::io(&draft))?;
    rename(&draft, path).map(|()| true)
}

/// Renames within a folder, and waits until that is on the disk.
pub(super) fn rename(from: &Path, to: &Path) -> Result<(), IdentityError> {
    let renamed = fs::rename(from, to).and_then(|()| fs::File::open(to.with_file_name("."))?.sync_all());
    renamed.map_err(IdentityError::io(to))
}

/// Removes a folder if it exists.
pub(super) fn remove(dir: &Path) -> Result<(), IdentityError> {
    unless_missing(fs::remove_dir_all(dir)).map_err(IdentityError::io(dir))
}

fn unless_missing(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}
