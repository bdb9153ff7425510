//! Changes to files that a crash cannot leave half done.

use std::fs::{self, File, Metadata, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use regatta_text::ownership;

use crate::cluster::trust::error::IdentityError;
use crate::cluster::trust::files::SECRET;

/// Gives a file this text, unless it has it. Returns whether the file has changed.
///
/// A new file gets `mode`. An existing one keeps its mode, owner and group, and a link to it stays a link.
/// Its extended attributes are lost. Only root can keep another user as the owner. If the file's group would lose
/// access, this fails instead.
pub(super) fn replace(path: &Path, text: &str, mode: u32) -> Result<bool, IdentityError> {
    replace_all([(path.to_owned(), text, mode)])
}

/// [`replace`] for files that belong together. If one cannot be written, none is replaced.
pub(super) fn replace_all<'a>(
    files: impl IntoIterator<Item = (PathBuf, &'a str, u32)>,
) -> Result<bool, IdentityError> {
    let mut drafts = Vec::new();
    for (path, text, mode) in files {
        if fs::read(&path).is_ok_and(|found| found == text.as_bytes()) {
            continue;
        }
        let draft = Draft { replaces: fs::canonicalize(&path).unwrap_or(path) };
        draft.write(text, mode).map_err(IdentityError::io(&draft.replaces))?;
        drafts.push(draft);
    }

    drafts.iter().try_for_each(|draft| rename(&draft.path(), &draft.replaces))?;
    Ok(!drafts.is_empty())
}

/// The next version of a file. It is removed unless it has been renamed.
struct Draft {
    replaces: PathBuf,
}

impl Draft {
    fn path(&self) -> PathBuf {
        self.replaces.with_extension("tmp")
    }

    fn write(&self, text: &str, mode: u32) -> io::Result<()> {
        // A key that was open to all users would not be loaded.
        let is_model =
            |earlier: &Metadata| earlier.is_file() && (mode != SECRET || earlier.mode() & 0o006 == 0);
        let earlier = fs::metadata(&self.replaces).ok().filter(is_model);

        unless_missing(fs::remove_file(self.path()))?;
        let first_mode = if earlier.is_some() { SECRET } else { mode };
        let mut file = OpenOptions::new().write(true).create_new(true).mode(first_mode).open(self.path())?;
        if let Some(earlier) = &earlier {
            inherit(&file, earlier)?;
        }
        file.write_all(text.as_bytes())?;
        file.sync_all()
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        // If this fails, the next draft removes it.
        let _ = fs::remove_file(self.path());
    }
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
