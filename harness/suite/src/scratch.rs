//! A temporary folder that is removed however the command ends, also by `kill -9`.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// A folder that only its owner can open. A shell removes it when the pipe from this process closes.
#[derive(Debug)]
pub struct Scratch {
    path: PathBuf,
    remover: Child,
}

impl Scratch {
    /// Creates an empty folder.
    ///
    /// # Errors
    /// The folder cannot be created, or there is no shell.
    pub fn new() -> io::Result<Self> {
        Self::removed_by(Command::new("sh"), "", Path::new(""))
    }

    /// A folder for the working tree `tree` of the repository `root`, whose entry in Git goes with it. `shell` is `sh`.
    pub(crate) fn for_working_tree(shell: Command, root: &Path) -> io::Result<Self> {
        let scratch = Self::removed_by(shell, r#"git -C "$1" worktree remove --force "$0/tree";"#, root)?;
        // The programs of `root` run as `nobody`.
        if rustix::process::geteuid().is_root() {
            fs::set_permissions(&scratch.path, Permissions::from_mode(0o711))?;
        }
        Ok(scratch)
    }

    fn removed_by(mut shell: Command, first: &str, argument: &Path) -> io::Result<Self> {
        let folder = tempfile::Builder::new()
            .prefix("regatta-")
            .permissions(Permissions::from_mode(0o700))
            .tempdir()?;
        let script = format!(r#"trap '' HUP INT TERM; read -r _; {first} rm -rf -- "$0""#);
        shell.arg("-c").arg(script).args([folder.path(), argument]);

        // In a group of its own, it outlives a signal for the command's whole group.
        let remover = shell
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()?;
        Ok(Self { path: folder.keep(), remover })
    }

    /// Where it is.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // This closes the pipe first. It fails only if the shell is gone already.
        let _ = self.remover.wait();
    }
}
