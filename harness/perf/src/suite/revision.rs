//! Builds a suite as it was at another revision, in a second working tree of the repository.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use super::{Program, Stop, Target, outside};
use crate::error::Error;

/// The suite at another revision.
#[derive(Debug, Clone)]
pub(crate) struct Base {
    /// The full commit id.
    pub(crate) commit: String,
    /// Its program.
    pub(crate) program: Program,
}

impl Target {
    /// Builds this target at `revision`. All revisions use one working tree and one build folder, so that Cargo builds only
    /// what differs between them. A lock keeps other gates out until the program is copied.
    pub(super) fn at(&self, revision: &str, profile: &str, stop: &Stop) -> Result<Base, Error> {
        let commit = format!("{revision}^{{commit}}");
        let commit = git(&self.package, &["rev-parse", "--verify", "--end-of-options", &commit])?;
        let root = PathBuf::from(git(&self.package, &["rev-parse", "--show-toplevel"])?);
        let gate = self.build_folder.join("gate");
        fs::create_dir_all(&gate)?;
        let lock = File::create(gate.join("lock"))?;
        lock.lock()?;
        let tree = gate.join("tree");
        check_out(&root, &tree, &commit)?;
        let manifests = git(&tree, &["ls-files", "-z", "--", "Cargo.toml", "*/Cargo.toml"])?;
        for manifest in manifests.split('\0').filter(|manifest| !manifest.is_empty()) {
            outside::resolve(&root, &tree, Path::new(manifest))?;
        }
        let root = fs::canonicalize(&root)?;
        let there = |folder: &Path| {
            let folder = fs::canonicalize(folder)?;
            Ok::<_, Error>(tree.join(folder.strip_prefix(&root).unwrap_or(Path::new(""))))
        };
        let (package, workspace) = (there(&self.package)?, there(&self.workspace)?);
        // A project that does not keep its lock file gets the same dependencies at both revisions.
        let (lock_file, now) = (workspace.join("Cargo.lock"), self.workspace.join("Cargo.lock"));
        if !lock_file.exists() && now.exists() {
            fs::copy(now, lock_file)?;
        }
        let base = Self { package, workspace, build_folder: gate.join("build"), ..self.clone() };
        let program = base.build(Some(profile));
        let program =
            program.map_err(|error| Error::Usage(format!("revision {revision} ({commit}): {error}")))?;
        Ok(Base { commit, program: Program::copy(&program, self.is_test, stop.clone())? })
    }
}

/// Makes `tree` a working tree of the repository `root` at `commit`. Files that do not differ keep their times.
fn check_out(root: &Path, tree: &Path, commit: &str) -> Result<(), Error> {
    let path = tree.to_string_lossy();
    let is_tree = tree.join(".git").is_file() && git(tree, &["rev-parse", "HEAD"]).is_ok();
    if is_tree {
        git(tree, &["checkout", "--quiet", "--force", "--detach", commit])?;
    } else {
        // A build folder from a cache has the working tree of another clone.
        if tree.exists() {
            fs::remove_dir_all(tree)?;
        }
        // Git may still list a working tree whose folder was deleted.
        git(root, &["worktree", "prune"])?;
        git(root, &["worktree", "add", "--quiet", "--force", "--detach", &path, commit])?;
    }
    git(tree, &["clean", "--quiet", "-ffdx"])?;
    git(tree, &["submodule", "--quiet", "update", "--init", "--recursive", "--force"])?;
    Ok(())
}

fn git(folder: &Path, arguments: &[&str]) -> Result<String, Error> {
    let mut git = Command::new("git");
    // Git sets these for its hooks. A checkout of the base would change the user's own index or branch.
    for variable in ["GIT_DIR", "GIT_INDEX_FILE", "GIT_WORK_TREE"] {
        git.env_remove(variable);
    }
    let output = git.current_dir(folder).args(arguments).output();
    let output = output.map_err(|error| Error::Usage(format!("cannot start `git`: {error}")))?;
    if output.status.success() {
        Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
    } else {
        Err(Error::Usage(format!("git: {}", String::from_utf8_lossy(&output.stderr).trim())))
    }
}
