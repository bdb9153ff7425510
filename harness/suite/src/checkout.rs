//! The files of another revision, in a second working tree of the repository.

use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;

use regatta_text::{files, name_text};

use crate::error::Error;
use crate::{Scratch, Stop, child};

/// A working tree at one commit. Other gates wait for it until this is dropped.
#[derive(Debug)]
pub struct Checkout {
    /// The full commit id.
    pub commit: String,
    /// The user's working tree, without links in its path.
    pub(crate) root: PathBuf,
    /// This working tree.
    pub(crate) tree: PathBuf,
    _lock: File,
    /// The folder around it, if it does not stay for the next gate.
    _temporary: Option<Scratch>,
}

impl Checkout {
    /// Checks a revision of the repository around the folder `within` out, into `tree` below `folder`.
    pub(crate) fn new(within: &Path, revision: &str, folder: &Path, stop: &Stop) -> Result<Self, Error> {
        let commit = format!("{revision}^{{commit}}");
        let commit =
            git(within, &["rev-parse", "--verify", "--end-of-options", &commit]).map_err(|error| {
                Error::Usage(format!("there is no revision `{}`: {error}", name_text(revision)))
            })?;
        let root = fs::canonicalize(git(within, &["rev-parse", "--show-toplevel"])?)?;

        fs::create_dir_all(folder)?;
        let lock = File::create(folder.join("lock"))?;
        while let Err(error) = lock.try_lock() {
            match error {
                TryLockError::Error(error) => return Err(error.into()),
                TryLockError::WouldBlock if stop.is_stopped() => return Err(Error::Interrupted),
                TryLockError::WouldBlock => thread::sleep(child::STOPS_WITHIN),
            }
        }

        let tree = folder.join("tree");
        check_out(&root, &tree, &commit)?;
        Ok(Self { commit, root, tree, _lock: lock, _temporary: None })
    }

    /// As [`new`](Self::new), in a temporary folder. Below the user's working tree, a program could find that tree's files,
    /// as Node.js finds `node_modules` in any folder above.
    pub(crate) fn temporary(revision: &str, stop: &Stop) -> Result<Self, Error> {
        let folder = Scratch::for_working_tree(for_git("sh"), &std::env::current_dir()?)?;
        let checkout = Self::new(Path::new("."), revision, folder.path(), stop)?;
        Ok(Self { _temporary: Some(folder), ..checkout })
    }

    /// Where a file or folder of the user's working tree is in this one; `None` if it is outside of the repository.
    pub fn counterpart(&self, path: &Path) -> Option<PathBuf> {
        Some(self.tree.join(fs::canonicalize(path).ok()?.strip_prefix(&self.root).ok()?))
    }

    /// Prepares the counterpart of the project, so that a run that starts there takes it for its project.
    pub(crate) fn project(&self) -> Result<PathBuf, Error> {
        let project = files::project().join(".");
        let Some(counterpart) = self.counterpart(&project) else {
            let project = name_text(fs::canonicalize(project)?);
            return Err(format!(
                "the project `{project}` reaches beyond the Git repository, so the base has no files of its own; create a \
                 folder `results` in the repository, which makes that the project"
            )
            .into());
        };
        // Without this folder, a run would look further up, and find the user's working tree.
        fs::create_dir_all(counterpart.join("results"))?;
        Ok(counterpart)
    }
}

/// Makes `tree` a working tree of the repository `root` at `commit`. Files that do not differ keep their times.
///
/// The entry for `tree` in the list of working trees is all that changes in the repository.
fn check_out(root: &Path, tree: &Path, commit: &str) -> Result<(), Error> {
    let repository = |folder: &Path| {
        let found = git(folder, &["rev-parse", "--git-common-dir"]).ok()?;
        fs::canonicalize(folder.join(found)).ok()
    };
    // A build folder from a cache, or in a copy of the project, has the working tree of another clone.
    let is_ours =
        tree.join(".git").is_file() && repository(tree).is_some_and(|of| Some(of) == repository(root));

    if is_ours {
        git(tree, &["checkout", "--quiet", "--force", "--detach", commit])?;
    } else {
        if tree.exists() {
            fs::remove_dir_all(tree)?;
        }
        // Git may still list this working tree; `--force` replaces that entry alone. `git worktree prune` would also drop
        // those of the user whose folders are not mounted.
        git(root, &["worktree", "add", "--quiet", "--force", "--detach", &tree.to_string_lossy(), commit])?;
    }

    git(tree, &["clean", "--quiet", "-ffdx"])?;
    // `--init` would activate every submodule in the user's configuration.
    git(tree, &["-c", "submodule.active=.", "submodule", "--quiet", "update", "--recursive", "--force"])?;
    Ok(())
}

/// The text of a file at a revision; `None` if it has no such file, or Git cannot tell. `file` is relative to the current folder.
pub fn text_at(revision: &str, file: &Path) -> Option<String> {
    git(Path::new("."), &["cat-file", "blob", "--", &format!("{revision}:./{}", file.to_str()?)]).ok()
}

/// A program that runs Git.
fn for_git(program: &str) -> Command {
    let mut command = Command::new(program);
    // Git sets these for its hooks. A checkout of the base would change the user's own index or branch.
    for variable in ["GIT_DIR", "GIT_INDEX_FILE", "GIT_WORK_TREE"] {
        command.env_remove(variable);
    }
    command
}

pub(crate) fn git(folder: &Path, arguments: &[&str]) -> Result<String, Error> {
    let mut git = for_git("git");
    // The user's hooks are meant for the user's checkouts.
    git.args(["-c", "core.hooksPath=/dev/null"]);

    // Git is not told to stop: it is quick, and a checkout that ends halfway would have to be repeated.
    let output =
        child::output(git.current_dir(folder).args(arguments).stderr(Stdio::piped()), &Stop::default())?;
    if output.status.success() {
        Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
    } else {
        Err(Error::Usage(format!("git: {}", String::from_utf8_lossy(&output.stderr).trim())))
    }
}
