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

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use regatta_text::name_text;

use crate::checkout::{Checkout, git};
use crate::dependencies::Dependencies;
use crate::error::Error;
use crate::{Program, Stop, Target, outside};

/// The suite at another revision.
#[derive(Debug, Clone)]
pub struct Base {
    /// Its files.
    pub checkout: Arc<Checkout>,
    /// Whether its program was built from them. Otherwise it is the same command as the head's.
    pub has_suite: bool,
    /// Its program.
    pub program: Program,
    /// The folder of the workspace that it was built from.
    pub workspace: PathBuf,
    /// The Rust sources and manifests that differ in the user's working tree.
    pub(crate) changed: Vec<PathBuf>,
}

/// The oldest harness that a base or a previous build may use.
const OLDEST_HARNESS: [u32; 3] = [0, 1, 6];

impl Target {
    /// Builds this target at `revision`. All revisions use one working tree and one build folder, so that Cargo builds only
    /// what differs between them. Other gates wait until the result is dropped. `compiled` is not built again.
    pub(crate) fn at(
        &self,
        revision: &str,
        profile: Option<&str>,
        compiled: &Dependencies,
        stop: &Stop,
    ) -> Result<Base, Error> {
        let checkout = Checkout::new(&self.package, revision, &self.gate_folder, stop)?;
        let Checkout { commit, root, tree, .. } = &checkout;
        let manifests = git(tree, &["ls-files", "-z", "--", "Cargo.toml", "*/Cargo.toml"])?;
        for manifest in manifests.split('\0').filter(|manifest| !manifest.is_empty()) {
            outside::resolve(root, tree, Path::new(manifest))?;
        }
        let [package, workspace] = [&self.package, &self.workspace]
            .map(|folder| checkout.counterpart(folder).unwrap_or_else(|| tree.clone()));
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
        let _only_saves_time = compiled.copy_to(&base.build_folder, root);
        let built = base.build(profile, stop).map_err(|error| match error {
            Error::Interrupted => error,
            _ => failed(error.to_string()),
        })?;

        let changed = changed_sources(root, commit)?;
        if let Some(package) = built
            .packages
            .iter()
            .find(|package| package.starts_with(root) && changed.iter().any(|file| file.starts_with(package)))
        {
            return Err(failed(format!(
                "it was built with the changed package `{}` of this working tree, so the two cannot be compared; \
                 depend on that by a relative path within the repository",
                name_text(package)
            )));
        }
        let program = Program::copy(&built.program, self.is_test, stop.clone())?;
        if let Some(version) = harness_version(&program).filter(|version| *version < OLDEST_HARNESS) {
            let [version, oldest] =
                [version, OLDEST_HARNESS].map(|[major, minor, patch]| format!("{major}.{minor}.{patch}"));
            return Err(failed(format!(
                "it uses `regatta-harness` {version}; choose a revision that uses {oldest} or later"
            )));
        }
        Ok(Base {
            checkout: Arc::new(checkout),
            has_suite: true,
            program,
            workspace: base.workspace,
            changed,
        })
    }
}

/// The version of the harness in a suite, if the suite tells it.
fn harness_version(program: &Program) -> Option<[u32; 3]> {
    let output = program.command().arg("--version").output().ok()?;
    let version = str::from_utf8(&output.stdout).ok()?.trim().strip_prefix("regatta ")?;
    let numbers: Option<Vec<u32>> = version.split('.').map(|number| number.parse().ok()).collect();
    numbers?.try_into().ok()
}

/// The Rust sources and manifests in the working tree `root` that differ from `commit`.
fn changed_sources(root: &Path, commit: &str) -> Result<Vec<PathBuf>, Error> {
    let files =
        git(root, &["diff", "--name-only", "-z", commit, "--", "*.rs", "*Cargo.toml", "*Cargo.lock"])?;
    Ok(files.split('\0').filter(|file| !file.is_empty()).map(|file| root.join(file)).collect())
}
