//! Finds the suite of a Cargo project: the test target that runs its scenarios.

use std::fs;
use std::path::{Path, PathBuf};
use std::slice;

use clap::Args;
use serde::Deserialize;
use serde_json::Value;

use crate::error::Error;

/// The suite of a package that names no other.
const SUITE: &str = "scenarios";
/// The crate that makes a test target a suite.
const HARNESS: &str = "regatta-harness";
/// The command that is a suite itself.
const COMMAND: &str = "regatta";

/// Which suite to use.
#[derive(Debug, Clone, Default, Args)]
#[command(next_help_heading = "Project")]
pub struct Choice {
    /// The test target that is the suite of this project [default: that of Cargo.toml, or `scenarios`].
    #[arg(long, value_name = "TARGET", global = true)]
    pub suite: Option<String>,
    /// Build it with this Cargo profile [default: `release` to measure, `explore` to explore, otherwise that of tests].
    #[arg(long, value_name = "NAME", global = true)]
    pub profile: Option<String>,
}

/// A Cargo target that is a suite.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Target {
    /// Its name.
    pub(crate) name: String,
    /// Whether it is a test; otherwise it is the command `regatta`.
    pub(crate) is_test: bool,
    /// The folder of its package.
    pub(crate) package: PathBuf,
    /// The folder of its workspace.
    pub(crate) workspace: PathBuf,
    /// Where Cargo builds it.
    pub(crate) build_folder: PathBuf,
    /// Who else builds there.
    pub(crate) sharing: Sharing,
    /// Where the gate builds for this workspace, and for no other.
    pub(crate) gate_folder: PathBuf,
    /// The packages of its workspace.
    pub(crate) members: Vec<String>,
    /// The packages that are built with the names and lines of their inlined functions.
    pub(crate) with_lines: Vec<String>,
    /// The key `preempt` of its package's metadata, as it is written.
    pub(crate) preempt: Value,
}

/// Who uses the folders of a build.
///
/// Cargo names a build after the package's path within its workspace, and judges it by the times of the sources. In a
/// shared folder it therefore takes the build of one working tree for that of another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sharing {
    /// They are in the workspace.
    Workspace,
    /// They are configured to be elsewhere, where other working trees may build too.
    Shared,
    /// They are the gate's, for one working tree.
    Gate,
}

/// What `cargo metadata` says, as far as it matters here.
#[derive(Debug, Deserialize)]
struct Metadata {
    packages: Vec<Package>,
    workspace_root: PathBuf,
    target_directory: PathBuf,
    /// Where intermediate results are, if Cargo tells them apart.
    build_directory: Option<PathBuf>,
}

#[derive(Debug, Deserialize)]
struct Package {
    name: String,
    manifest_path: PathBuf,
    dependencies: Vec<Dependency>,
    targets: Vec<CargoTarget>,
    metadata: Value,
}

#[derive(Debug, Deserialize)]
struct Dependency {
    name: String,
}

#[derive(Debug, Deserialize)]
struct CargoTarget {
    name: String,
    kind: Vec<String>,
}

impl Target {
    /// The suite of the project around the current folder; `None` if there is no project, or one without a suite.
    ///
    /// # Errors
    /// A target was named that does not exist, several packages have one, or Cargo does not accept the project.
    pub(crate) fn find(choice: &Choice) -> Result<Option<Self>, Error> {
        let here = std::env::current_dir()?;
        match Metadata::read(&here)? {
            Some(metadata) => metadata.suite(&here, choice.suite.as_deref()),
            None if choice.suite.is_some() => {
                Err("--suite needs a Cargo project around this folder".to_owned().into())
            }
            None => Ok(None),
        }
    }

    /// The command `regatta` as a target of this project, if it is one.
    pub(crate) fn command() -> Result<Option<Self>, Error> {
        let Some(metadata) = Metadata::read(&std::env::current_dir()?)? else { return Ok(None) };
        let package = metadata.packages.iter().find(|package| package.has(COMMAND, "bin"));
        Ok(package.map(|package| metadata.target(package, COMMAND, false)))
    }

    /// The same target, built so that a call path can name each function of the workspace.
    pub(crate) fn for_call_paths(self) -> Self {
        Self { with_lines: self.members.clone(), ..self }
    }

    /// The same target, built in the gate's folder of this name.
    pub(crate) fn in_gate_folder(&self, name: &str) -> Self {
        Self { build_folder: self.gate_folder.join(name), sharing: Sharing::Gate, ..self.clone() }
    }
}

/// The error of an option that needs a suite, in a project without one.
pub fn no_suite(option: &str) -> Error {
    let why = "builds the suite of this project at another revision, and there is none: see docs/TOKIO.md";
    format!("{option} {why}").into()
}

impl Metadata {
    /// That of the project around a folder, if there is one.
    fn read(here: &Path) -> Result<Option<Self>, Error> {
        if !here.ancestors().any(|folder| folder.join("Cargo.toml").is_file()) {
            return Ok(None);
        }
        let mut cargo = super::build::cargo(here);
        let output = cargo.args(["metadata", "--no-deps", "--format-version", "1"]).output();
        let output = output.map_err(|error| {
            Error::Usage(format!("cannot start `cargo`, which looks for this project's suite: {error}"))
        })?;
        if !output.status.success() {
            let why = String::from_utf8_lossy(&output.stderr);
            return Err(format!("Cargo does not accept this project: {}", why.trim()).into());
        }
        let metadata = serde_json::from_slice(&output.stdout);
        metadata.map(Some).map_err(|error| format!("cannot read `cargo metadata`: {error}").into())
    }

    /// The suite of the package that contains the folder `here`. In a folder outside all packages, such as the root of a
    /// workspace, it is that of the only package that names one.
    fn suite(&self, here: &Path, wanted: Option<&str>) -> Result<Option<Target>, Error> {
        let around = self.packages.iter().filter(|package| here.starts_with(package.folder()));
        let around = around.max_by_key(|package| package.folder().components().count());
        let mut found = Vec::new();
        for package in around.map_or(&self.packages[..], slice::from_ref) {
            let own = package.metadata["regatta"]["suite"].as_str();
            let name = wanted.or(own).unwrap_or(SUITE);
            let is_named = own.is_some() || (wanted.is_some() && around.is_some());
            let is_suite = wanted.is_some() || own.is_some() || (around.is_some() && package.uses_harness());
            match package.has(name, "test") {
                true if is_suite => found.push((package, name)),
                false if is_named => return Err(package.lacks(name).into()),
                _ => {}
            }
        }
        match (&found[..], wanted) {
            ([(package, name)], _) => Ok(Some(self.target(package, name, true))),
            ([], None) => Ok(None),
            ([], Some(name)) => {
                Err(format!("no package of this workspace has a test target `{name}`").into())
            }
            (several, _) => {
                let names: Vec<&str> = several.iter().map(|(package, _)| package.name.as_str()).collect();
                let names = names.join(", ");
                Err(format!("several packages have a suite: {names}; change to the folder of one").into())
            }
        }
    }

    fn target(&self, package: &Package, name: &str, is_test: bool) -> Target {
        let real = |path: &Path| fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
        let is_inside = real(&self.target_directory).starts_with(real(&self.workspace_root));
        let is_one_folder = self.build_directory.as_ref().is_none_or(|build| *build == self.target_directory);

        let mut gate_folder = self.target_directory.join("gate");
        if !is_inside {
            let workspace = crc32fast::hash(self.workspace_root.as_os_str().as_encoded_bytes());
            gate_folder.push(format!("{workspace:08x}"));
        }

        Target {
            name: name.to_owned(),
            is_test,
            package: package.folder().to_owned(),
            workspace: self.workspace_root.clone(),
            build_folder: self.target_directory.clone(),
            sharing: if is_inside && is_one_folder { Sharing::Workspace } else { Sharing::Shared },
            gate_folder,
            members: self.packages.iter().map(|package| package.name.clone()).collect(),
            with_lines: Vec::new(),
            preempt: package.metadata["regatta"]["preempt"].clone(),
        }
    }
}

impl Package {
    fn folder(&self) -> &Path {
        self.manifest_path.parent().unwrap_or(&self.manifest_path)
    }

    fn has(&self, name: &str, kind: &str) -> bool {
        self.targets.iter().any(|target| target.name == name && target.kind.iter().any(|of| of == kind))
    }

    fn uses_harness(&self) -> bool {
        self.dependencies.iter().any(|dependency| dependency.name == HARNESS)
    }

    fn lacks(&self, name: &str) -> String {
        let tests = self.targets.iter().filter(|target| target.kind.iter().any(|kind| kind == "test"));
        let tests: Vec<&str> = tests.map(|target| target.name.as_str()).collect();
        let tests = if tests.is_empty() { "none".to_owned() } else { tests.join(", ") };
        format!("the package `{}` has no test target `{name}`; its test targets: {tests}", self.name)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// A workspace `/w` with the packages `a` (names its suite), `b` (depends on the harness) and `c` (does not).
    fn workspace() -> Metadata {
        let package = |name: &str, dependency: &str, metadata: Value| {
            json!({
                "name": name,
                "manifest_path": format!("/w/{name}/Cargo.toml"),
                "dependencies": [{ "name": dependency }],
                "targets": [{ "name": "scenarios", "kind": ["test"] }, { "name": "other", "kind": ["test"] }],
                "metadata": metadata,
            })
        };
        let packages = json!([
            package("a", "x", json!({ "regatta": { "suite": "other" } })),
            package("b", HARNESS, Value::Null),
            package("c", "x", Value::Null),
        ]);
        let metadata =
            json!({ "packages": packages, "workspace_root": "/w", "target_directory": "/w/target" });
        serde_json::from_value(metadata).expect("as cargo writes it")
    }

    fn found(here: &str, wanted: Option<&str>) -> Result<Option<(PathBuf, String)>, String> {
        let suite = workspace().suite(Path::new(here), wanted).map_err(|error| error.to_string())?;
        Ok(suite.map(|target| (target.package, target.name)))
    }

    #[test]
    fn a_suite_is_what_the_command_line_names_or_the_package_or_scenarios() {
        let suite = |folder: &str, name: &str| Ok(Some((PathBuf::from(folder), name.to_owned())));
        assert_eq!(found("/w/a/src", None), suite("/w/a", "other"));
        assert_eq!(found("/w/a", Some("scenarios")), suite("/w/a", "scenarios"));
        assert_eq!(found("/w/b", None), suite("/w/b", "scenarios"));
        assert_eq!(
            found("/w/c", None),
            Ok(None),
            "a test of that name that has nothing to do with the harness"
        );
        assert_eq!(found("/w", None), suite("/w/a", "other"), "the only one that is named");
    }

    #[test]
    fn a_suite_that_is_missing_or_not_the_only_one_is_an_error_that_names_the_others() {
        let missing = "the package `b` has no test target `no`; its test targets: scenarios, other";
        assert_eq!(found("/w/b", Some("no")), Err(missing.to_owned()));
        let several = "several packages have a suite: a, b, c; change to the folder of one";
        assert_eq!(found("/w", Some("other")), Err(several.to_owned()));
    }
}
