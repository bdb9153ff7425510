//! Builds a suite as it was at another revision, in a second working tree of the repository.
//!
//! In a build folder that several working trees share, Cargo takes the build of one tree for that of another. So the
//! base has build folders of its own, whatever `build.build-dir` says. The user's working tree is built below
//! `target/gate` too if `build.build-dir` is set, if the target folder is outside the workspace, or if both programs
//! are identical although their sources differ.
//!
//! Without a suite, the running `regatta` is the head only if it is in the target folder and newer than every source
//! that differs from the base. Otherwise the gate builds the working tree.
//!
//! A relative path dependency within the repository leads to the base's own version of the package. A path that leaves
//! the repository leads to the same package for both builds. A base that reaches a changed package of the user's
//! working tree, for example through an absolute path, is refused.

use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;

use regatta_text::name_text;

use super::dependencies::Dependencies;
use super::{Program, Stop, Target, child, outside};
use crate::error::{Error, TrialError};

/// The suite at another revision.
#[derive(Debug, Clone)]
pub(crate) struct Base {
    /// The full commit id.
    pub(crate) commit: String,
    /// Its program.
    pub(crate) program: Program,
    /// The folder of the workspace that it was built from.
    pub(crate) workspace: PathBuf,
    /// The Rust sources and manifests that differ in the user's working tree.
    pub(super) changed: Vec<PathBuf>,
}

impl Target {
    /// Builds this target at `revision`. All revisions use one working tree and one build folder, so that Cargo builds only
    /// what differs between them. A lock keeps other gates out until the program is copied. `compiled` is not built again.
    pub(super) fn at(
        &self,
        revision: &str,
        profile: Option<&str>,
        compiled: &Dependencies,
        stop: &Stop,
    ) -> Result<Base, Error> {
        let commit = format!("{revision}^{{commit}}");
        let commit =
            git(&self.package, &["rev-parse", "--verify", "--end-of-options", &commit]).map_err(|error| {
                Error::Usage(format!("there is no revision `{}`: {error}", name_text(revision)))
            })?;
        let root = PathBuf::from(git(&self.package, &["rev-parse", "--show-toplevel"])?);
        let gate = &self.gate_folder;
        fs::create_dir_all(gate)?;
        let lock = File::create(gate.join("lock"))?;
        while let Err(error) = lock.try_lock() {
            match error {
                TryLockError::Error(error) => return Err(error.into()),
                TryLockError::WouldBlock if stop.is_stopped() => return Err(TrialError::Interrupted.into()),
                TryLockError::WouldBlock => thread::sleep(child::STOPS_WITHIN),
            }
        }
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

        // The command has not always been in the same package.
        let package = if package.is_dir() || self.is_test { package } else { workspace.clone() };
        let failed = |why: String| Error::Usage(format!("revision {revision} ({commit}): {why}"));
        if !package.is_dir() {
            return Err(failed(format!("it has no package in `{}`", name_text(&self.package))));
        }
        let mut base = self.in_gate_folder("build");
        (base.package, base.workspace) = (package, workspace);
        // Cargo builds what could not be copied.
        let _only_saves_time = compiled.copy_to(&base.build_folder, &root);
        let built = base.build(profile, stop).map_err(|error| match error {
            Error::Trial(TrialError::Interrupted) => error,
            _ => failed(error.to_string()),
        })?;

        let changed = changed_sources(&root, &commit)?;
        if let Some(package) = built.packages.iter().find(|package| {
            package.starts_with(&root) && changed.iter().any(|file| file.starts_with(package))
        }) {
            return Err(failed(format!(
                "it was built with the changed package `{}` of this working tree, so the two cannot be compared; \
                 depend on that by a relative path within the repository",
                name_text(package)
            )));
        }
        let program = Program::copy(&built.program, self.is_test, stop.clone())?;
        Ok(Base { commit, program, workspace: base.workspace, changed })
    }
}

/// The Rust sources and manifests in the working tree `root` that differ from `commit`.
fn changed_sources(root: &Path, commit: &str) -> Result<Vec<PathBuf>, Error> {
    let files =
        git(root, &["diff", "--name-only", "-z", commit, "--", "*.rs", "*Cargo.toml", "*Cargo.lock"])?;
    Ok(files.split('\0').filter(|file| !file.is_empty()).map(|file| root.join(file)).collect())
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
pub(crate) fn text_at(revision: &str, file: &Path) -> Option<String> {
    git(Path::new("."), &["cat-file", "blob", "--", &format!("{revision}:./{}", file.to_str()?)]).ok()
}

fn git(folder: &Path, arguments: &[&str]) -> Result<String, Error> {
    let mut git = Command::new("git");
    // Git sets these for its hooks. A checkout of the base would change the user's own index or branch.
    for variable in ["GIT_DIR", "GIT_INDEX_FILE", "GIT_WORK_TREE"] {
        git.env_remove(variable);
    }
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
