//! The folders in which the harness keeps work between runs. Only their user can read them.

use std::fs::{self, DirBuilder};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::PathBuf;
use std::{env, io};

use regatta_text::name_text;

/// The files of a scenario or of an image may hold secrets.
pub(crate) const ONLY_THE_OWNER: u32 = 0o700;

/// Makes the folder with this name in the user's cache, or else among the temporary files.
pub(crate) fn folder(name: &str) -> io::Result<PathBuf> {
    let absolute = |name| env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let caches = absolute("XDG_CACHE_HOME").or_else(|| Some(absolute("HOME")?.join(".cache")));
    let user = rustix::process::geteuid().as_raw();
    let temporary = || private(env::temp_dir().join(format!("regatta-{name}-{user}")));
    caches.and_then(|folder| private(folder.join("regatta").join(name)).ok()).map_or_else(temporary, Ok)
}

fn private(folder: PathBuf) -> io::Result<PathBuf> {
    DirBuilder::new().recursive(true).mode(ONLY_THE_OWNER).create(&folder)?;
    rustix::fs::access(&folder, rustix::fs::Access::WRITE_OK)?;

    // An entry from another user could bring any file into a run.
    let about = fs::symlink_metadata(&folder)?;
    if about.uid() != rustix::process::geteuid().as_raw() || about.mode() & 0o777 != ONLY_THE_OWNER {
        let name = name_text(&folder);
        return Err(io::Error::other(format!("others can use `{name}`; remove it, or set XDG_CACHE_HOME")));
    }
    Ok(folder)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn a_folder_that_others_can_use_is_refused() -> io::Result<()> {
        let root = tempfile::tempdir()?;
        fs::set_permissions(root.path(), fs::Permissions::from_mode(0o777))?;
        assert!(private(root.path().to_owned()).is_err());
        Ok(())
    }
}
