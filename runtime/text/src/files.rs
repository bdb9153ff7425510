//! Files for users: where they are, and how they are written.

use std::fs::{self, OpenOptions, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use tempfile::Builder;

use crate::ownership;

/// The folder of the project: the nearest one, from the current folder upwards, that has a folder `results` or a
/// `Cargo.lock`; without one, the current folder. That one is an empty path, so that paths below it stay short.
#[must_use]
pub fn project() -> PathBuf {
    let here = std::env::current_dir().unwrap_or_default();
    let is_project = |folder: &&Path| folder.join("results").is_dir() || folder.join("Cargo.lock").is_file();
    here.ancestors().find(is_project).filter(|found| *found != here).map(Path::to_owned).unwrap_or_default()
}

/// Writes a file, and the folders above it. An earlier file is replaced as a whole once the new one is complete, so an
/// interruption leaves one of the two. The new one [inherits](ownership::inherit) its mode, owner and group.
///
/// # Errors
/// The file cannot be written, or is read-only. An earlier one is unchanged.
pub fn write(path: &Path, content: impl AsRef<[u8]>) -> io::Result<()> {
    let is_descriptor = ["/dev/stdout", "/dev/stderr", "/dev/fd"].iter().any(|name| path.starts_with(name));
    let earlier = match OpenOptions::new().append(true).open(path) {
        // A pipe or device cannot be replaced, nor can what a descriptor stands for.
        Ok(mut file) if is_descriptor || !file.metadata()?.is_file() => {
            return file.write_all(content.as_ref());
        }
        Ok(file) => Some(file.metadata()?),
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => return Err(error),
    };
    // A link stays; the file behind it is replaced.
    let path = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    fs::create_dir_all(folder)?;
    let mut file = Builder::new().permissions(Permissions::from_mode(0o666)).tempfile_in(folder)?;
    file.write_all(content.as_ref())?;
    if let Some(earlier) = earlier {
        ownership::inherit(file.as_file(), &earlier)?;
    }
    file.persist(&path)?;
    Ok(())
}

/// Checks that [`write()`] can write this file, and changes nothing.
///
/// # Errors
/// Why it cannot.
pub fn check_writable(path: &Path) -> io::Result<()> {
    match fs::metadata(path) {
        Ok(found) if found.is_file() => drop(OpenOptions::new().append(true).open(path)?),
        Ok(found) if found.is_dir() => return Err(io::ErrorKind::IsADirectory.into()),
        Ok(_) => return Ok(()),
        Err(_) => {}
    }
    // Folders that are missing are created in the nearest one that exists.
    let path = std::path::absolute(path)?;
    let folder = path.ancestors().skip(1).find(|folder| folder.exists()).unwrap_or(Path::new("/"));
    tempfile::tempfile_in(folder).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_replaced_as_a_whole_and_keeps_its_permissions_and_the_link_to_it() {
        let folder = tempfile::tempdir().expect("a folder");
        let (file, link) = (folder.path().join("a/b/r.json"), folder.path().join("link"));
        write(&file, "old").expect("written");
        fs::set_permissions(&file, Permissions::from_mode(0o640)).expect("changed");
        std::os::unix::fs::symlink(&file, &link).expect("a link");
        let mut reader = fs::File::open(&file).expect("readable");
        write(&link, "new").expect("written");
        assert_eq!(fs::read_to_string(&file).expect("readable"), "new");
        assert_eq!(io::read_to_string(&mut reader).expect("readable"), "old", "a reader has all of one file");
        assert!(fs::symlink_metadata(&link).expect("it exists").is_symlink());
        assert_eq!(fs::metadata(&file).expect("it exists").permissions().mode() & 0o777, 0o640);
        let left: Vec<_> = fs::read_dir(file.parent().expect("a folder")).expect("readable").collect();
        assert_eq!(left.len(), 1, "{left:?}");
    }

    #[test]
    fn a_device_is_written_to_and_not_replaced() {
        write(Path::new("/dev/null"), "x").expect("written");
        assert!(!fs::metadata("/dev/null").expect("it exists").is_file());
    }

    #[test]
    fn what_cannot_be_written_is_known_before() {
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("file");
        check_writable(&file).expect("it can be written");
        check_writable(&folder.path().join("new/folders/file")).expect("it can be written");
        assert_eq!(fs::read_dir(folder.path()).expect("readable").count(), 0, "nothing has changed");
        fs::write(&file, "").expect("written");
        for wrong in [folder.path(), &file.join("below"), Path::new("/proc/r.json")] {
            check_writable(wrong).expect_err("it cannot be written");
            write(wrong, "").expect_err("it cannot be written");
        }
    }
}
