//! Which files a command line means.

use std::collections::BTreeSet;
use std::fs::DirEntry;
use std::io;
use std::path::{Path, PathBuf};

use thiserror::Error;

/// Why the scenario files cannot be found.
#[derive(Debug, Error)]
pub enum DiscoverError {
    /// Nothing is there.
    #[error("there is no file or folder `{}`", .0.display())]
    Missing(PathBuf),
    /// A folder cannot be read.
    #[error("cannot read `{}`: {}", .0.display(), .1)]
    Unreadable(PathBuf, io::Error),
    /// A folder holds no scenario file.
    #[error("`{}` holds no scenario file (*.toml)", .0.display())]
    Empty(PathBuf),
}

/// The scenario files behind `paths`: a file stands for itself, a folder for every `*.toml` in it and below, in the
/// order of their names. A file is listed once. Hidden entries, `Cargo.toml` and the copies in `results/runs` are
/// passed over, and links to folders are not followed.
///
/// # Errors
/// [`DiscoverError`] for the first path that is not there, cannot be read, or holds nothing.
pub fn discover<P: AsRef<Path>>(paths: impl IntoIterator<Item = P>) -> Result<Vec<PathBuf>, DiscoverError> {
    let mut files = Vec::new();
    for path in paths {
        let path = path.as_ref();
        let kind = std::fs::metadata(path).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => DiscoverError::Missing(path.to_owned()),
            _ => DiscoverError::Unreadable(path.to_owned(), error),
        })?;
        let before = files.len();
        if kind.is_dir() {
            walk(path, &mut files)?;
        } else {
            files.push(path.to_owned());
        }
        if files.len() == before {
            return Err(DiscoverError::Empty(path.to_owned()));
        }
    }
    let mut seen = BTreeSet::new();
    files.retain(|file| seen.insert(file.clone()));
    Ok(files)
}

/// Adds the scenario files in a folder and below, in the order of their names.
fn walk(folder: &Path, found: &mut Vec<PathBuf>) -> Result<(), DiscoverError> {
    let unreadable = |error| DiscoverError::Unreadable(folder.to_owned(), error);
    let entries = std::fs::read_dir(folder).and_then(Iterator::collect::<io::Result<Vec<_>>>);
    let mut entries = entries.map_err(unreadable)?;
    entries.retain(|entry| !entry.file_name().to_string_lossy().starts_with('.'));
    entries.retain(|entry| entry.file_name() != "Cargo.toml" && !entry.path().ends_with("results/runs"));
    entries.sort_by_key(DirEntry::path);
    for entry in entries {
        let path = entry.path();
        if entry.file_type().map_err(unreadable)?.is_dir() {
            walk(&path, found)?;
        } else if path.extension().is_some_and(|extension| extension == "toml") {
            found.push(path);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_stands_for_its_scenario_files_in_order_and_each_file_counts_once() {
        let folder = tempfile::tempdir().expect("a folder");
        let at = |name: &str| folder.path().join(name);
        std::fs::create_dir_all(at("b/.hidden")).expect("folders");
        for name in ["z.toml", "a.toml", "b/c.toml", "b/notes.md", "b/Cargo.toml", "b/.hidden/d.toml"] {
            std::fs::write(at(name), "").expect("a file");
        }
        let found = discover([folder.path().to_owned(), at("z.toml")]).expect("found");
        assert_eq!(found, [at("a.toml"), at("b/c.toml"), at("z.toml")]);
    }

    #[test]
    fn a_path_that_is_not_there_and_an_empty_folder_are_errors() {
        let folder = tempfile::tempdir().expect("a folder");
        assert!(matches!(discover([folder.path().join("no")]), Err(DiscoverError::Missing(_))));
        assert!(matches!(discover([folder.path()]), Err(DiscoverError::Empty(_))));
    }
}
