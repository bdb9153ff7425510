//! Writes the files of `init`. If one cannot be written, the earlier changes are undone.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use regatta_text::{files, name_text};

/// The new text of one file.
pub(super) struct Change {
    /// Relative to the package.
    file: PathBuf,
    /// `None` if the file must not exist.
    before: Option<String>,
    after: String,
}

/// A step that takes back a part of a change.
enum Undo<'a> {
    RemoveFolder(PathBuf),
    RemoveFile(PathBuf),
    Restore(PathBuf, &'a str),
}

pub(super) fn apply(package: &Path, changes: &[Change]) -> Result<(), String> {
    let mut undos = Vec::new();
    for change in changes {
        let Err(error) = change.make(package, &mut undos) else { continue };

        // It stops at a failure, because a new file may then be the only one with the user's code.
        let state = match undos.iter().rev().try_for_each(Undo::perform) {
            Ok(()) => "Nothing was changed.".to_owned(),
            Err(error) => format!("Some earlier changes remain, because they cannot be undone: {error}"),
        };
        return Err(format!("{} cannot be written: {error}\n{state}", name_text(&change.file)));
    }
    Ok(())
}

impl Change {
    pub(super) fn create(file: impl Into<PathBuf>, text: String) -> Self {
        Self { file: file.into(), before: None, after: text }
    }

    pub(super) fn replace(file: impl Into<PathBuf>, before: String, after: String) -> Self {
        Self { file: file.into(), before: Some(before), after }
    }

    fn make<'a>(&'a self, package: &Path, undos: &mut Vec<Undo<'a>>) -> io::Result<()> {
        let path = package.join(&self.file);
        if let Some(before) = &self.before {
            files::write(&path, &self.after)?;
            undos.push(Undo::Restore(path, before));
            return Ok(());
        }

        let missing: Vec<&Path> = path.ancestors().skip(1).take_while(|folder| !folder.exists()).collect();
        for folder in missing.into_iter().rev() {
            fs::create_dir(folder)?;
            undos.push(Undo::RemoveFolder(folder.to_owned()));
        }
        let mut file = File::create_new(&path)?;
        undos.push(Undo::RemoveFile(path));
        file.write_all(self.after.as_bytes())
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = if self.before.is_some() { "changed" } else { "created" };
        write!(f, "{verb}  {}", name_text(&self.file))
    }
}

impl Undo<'_> {
    fn perform(&self) -> io::Result<()> {
        match self {
            Self::RemoveFolder(folder) => fs::remove_dir(folder),
            Self::RemoveFile(file) => fs::remove_file(file),
            Self::Restore(file, text) => files::write(file, text),
        }
    }
}
