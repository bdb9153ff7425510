//! A scratch folder in which a test writes files and calls the command.

use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

/// A folder outside of any project. It is also the home folder of the command.
pub(crate) struct Folder(tempfile::TempDir);

/// How a command ended.
#[derive(Debug)]
pub(crate) struct Ended {
    /// The exit code; `None` after a signal.
    pub(crate) code: Option<i32>,
    /// Standard output, then standard error.
    pub(crate) text: String,
}

impl Folder {
    pub(crate) fn new() -> Self {
        Self(tempfile::tempdir().expect("a folder"))
    }

    pub(crate) fn path(&self) -> &Path {
        self.0.path()
    }

    /// Writes a file, and the folders above it.
    pub(crate) fn write(&self, name: impl AsRef<Path>, content: impl AsRef<[u8]>) -> PathBuf {
        let path = self.path().join(name);
        fs::create_dir_all(path.parent().expect("a folder above")).expect("the folder is created");
        fs::write(&path, content).expect("the file is written");
        path
    }

    /// The command `regatta`, to be started in this folder.
    pub(crate) fn command(&self) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_regatta"));
        command.current_dir(self.path()).env_remove("REGATTA_RESULTS").env_remove("XDG_CACHE_HOME");
        command.env("HOME", self.path()).env("XDG_STATE_HOME", self.path().join("state"));
        command
    }

    /// Runs `regatta` with the words of a line, and returns its text. That must have each of the `wanted` parts.
    #[track_caller]
    #[cfg(all(target_os = "linux", target_arch = "x86_64", not(regatta_portable)))]
    pub(crate) fn expect(&self, line: &str, code: u8, wanted: &[&str]) -> String {
        self.regatta(line.split(' ')).expect(code, wanted)
    }

    /// Runs `regatta` to its end.
    pub(crate) fn regatta(&self, arguments: impl IntoIterator<Item: AsRef<OsStr>>) -> Ended {
        self.command().args(arguments).output().expect("the command starts").into()
    }
}

impl Ended {
    /// Returns its text, which must have each of the `wanted` parts.
    #[track_caller]
    #[cfg(all(target_os = "linux", target_arch = "x86_64", not(regatta_portable)))]
    pub(crate) fn expect(self, code: u8, wanted: &[&str]) -> String {
        assert_eq!(self.code, Some(code.into()), "{}", self.text);
        assert!(wanted.iter().all(|part| self.text.contains(part)), "{wanted:?} in {}", self.text);
        self.text
    }
}

impl From<Output> for Ended {
    fn from(output: Output) -> Self {
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        Self { code: output.status.code(), text }
    }
}
