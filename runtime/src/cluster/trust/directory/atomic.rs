//! Changes to files that a crash cannot leave half done.

use std::fs::{self, File, Metadata, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::Path;

use regatta_text::ownership;

use crate::cluster::trust::error::IdentityError;
use crate::cluster::trust::files::SECRET;

/// Gives a file this text, unless it has it. Returns whether the file has changed.
///
/// A new file gets `mode`. An existing one keeps its mode, owner and group, and a link to it stays a link.
pub(super) fn replace(path: &Path, text: &str, mode: u32) -> Result<bool, IdentityError> {
    if fs::read(path).is_ok_and(|found| found == text.as_bytes()) {
        return Ok(false);
    }
    let path = &fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
    let earlier = fs::metadata(path).ok().filter(Metadata::is_file);

    let draft = path.with_extension("tmp");
    let write = || {
        unless_missing(fs::remove_file(&draft))?;
        let first_mode = if earlier.is_some() { SECRET } else { mode };
        let mut file = OpenOptions::new().write(true).create_new(true).mode(first_mode).open(&draft)?;
        // A key that was open to all users would not be loaded.
        if let Some(earlier) =
            earlier.as_ref().filter(|earlier| mode != SECRET || earlier.mode() & 0o006 == 0)
        {
            inherit(&file, earlier)?;
        }
        file.write_all(text.as_bytes())?;
        file.sync_all()
    };
    write().inspect_err(|_| drop(fs::remove_file(&draft))).map_err(IdentityError::io(path))?;
    rename(&draft, path).map(|()| true)
}

/// Gives a new file or folder the mode, owner and group of the one that it will replace.
pub(super) fn take_after(new: &Path, earlier: &Path) -> Result<(), IdentityError> {
    let inherited = fs::metadata(earlier).and_then(|earlier| inherit(&File::open(new)?, &earlier));
    inherited.map_err(IdentityError::io(earlier))
}

fn inherit(new: &File, earlier: &Metadata) -> io::Result<()> {
    if ownership::inherit(new, earlier)? {
        return Ok(());
    }
    let group = earlier.gid();
    let problem = format!(
        "it is not replaced, because its group {group} would lose access; run this as a member of it"
    );
    Err(io::Error::new(io::ErrorKind::PermissionDenied, problem))
}

/// Renames within a folder, and waits until that is on the disk.
pub(super) fn rename(from: &Path, to: &Path) -> Result<(), IdentityError> {
    let renamed = fs::rename(from, to).and_then(|()| File::open(to.with_file_name("."))?.sync_all());
    renamed.map_err(IdentityError::io(to))
}

/// Removes a folder if it exists.
pub(super) fn remove(dir: &Path) -> Result<(), IdentityError> {
    unless_missing(fs::remove_dir_all(dir)).map_err(IdentityError::io(dir))
}

fn unless_missing(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}
