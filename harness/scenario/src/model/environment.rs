//! Where the value of an `{{env.NAME}}` comes from. The values are secrets, so no type keeps them.

use std::ffi::OsString;
use std::path::PathBuf;

use regatta_text::{Source, files};

/// The key `env_from`: the files of the project that have the variables which the environment lacks.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Environment(pub Vec<VariableFile>);

/// An entry of `env_from`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VariableFile {
    /// The variable whose value is the whole file; otherwise the file has lines of `NAME=value`.
    pub name: Option<String>,
    /// From the folder of the project.
    pub path: PathBuf,
}

impl Environment {
    /// The variable of this process, or else that of the last file which has it.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<OsString> {
        std::env::var_os(name).or_else(|| self.0.iter().rev().find_map(|file| file.get(name)).map(Into::into))
    }
}

impl VariableFile {
    /// A file may be absent, because CI often sets the variables instead.
    fn get(&self, name: &str) -> Option<String> {
        if self.name.as_ref().is_some_and(|own| own != name) {
            return None;
        }
        let text = Source::read(&files::project().join(&self.path), Source::BYTES_MAX).ok()?.into_text();
        if self.name.is_some() {
            return Some(text.trim_end_matches('\n').to_owned());
        }
        let pairs = dotenvy::from_read_iter(text.as_bytes()).flatten();
        pairs.filter(|(own, _)| own == name).last().map(|(_, value)| value)
    }
}

impl From<&str> for VariableFile {
    fn from(entry: &str) -> Self {
        let (name, path) = entry.split_once('=').map_or((None, entry), |(name, path)| (Some(name), path));
        Self { name: name.map(str::to_owned), path: path.into() }
    }
}
