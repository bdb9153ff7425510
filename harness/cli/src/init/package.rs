//! The package around the current folder, as `cargo metadata` describes it.

use std::path::{Path, PathBuf};
use std::process::Command;

use regatta_text::{indented, name_text};
use serde::Deserialize;
use serde_json::Value;

use crate::source::toml_string;

#[derive(Debug, Deserialize)]
pub(super) struct Package {
    pub(super) name: String,
    pub(super) edition: String,
    /// The root of its workspace, where the lock file is.
    #[serde(skip)]
    pub(super) workspace: PathBuf,
    manifest_path: PathBuf,
    dependencies: Vec<Dependency>,
    targets: Vec<Target>,
    default_run: Option<String>,
    metadata: Value,
}

#[derive(Debug, Deserialize)]
struct Workspace {
    packages: Vec<Package>,
    workspace_root: PathBuf,
}

#[derive(Debug, Deserialize)]
struct Dependency {
    name: String,
    /// Such as `git+URL?branch=main`. A dependency with a path has none.
    source: Option<String>,
    path: Option<PathBuf>,
    /// The versions that it accepts.
    req: String,
}

#[derive(Debug, Deserialize)]
struct Target {
    name: String,
    kind: Vec<String>,
    src_path: PathBuf,
    #[serde(default, rename = "required-features")]
    required_features: Vec<String>,
}

impl Package {
    pub(super) fn around_here() -> Result<Self, String> {
        let here = std::env::current_dir().map_err(|error| format!("the current folder is gone: {error}"))?;
        if !here.ancestors().any(|folder| folder.join("Cargo.toml").is_file()) {
            return Err("this folder is in no crate; change to one, or start one with `regatta new`\n\
                 To test a program in any language, run `regatta init --port N -- COMMAND`."
                .to_owned());
        }

        // With `--no-deps`, Cargo neither uses the network nor writes `Cargo.lock`.
        let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
        let output = cargo.args(["metadata", "--no-deps", "--format-version", "1"]).output();
        let output = output.map_err(|error| format!("cannot start `cargo`: {error}"))?;
        if !output.status.success() {
            let why = String::from_utf8_lossy(&output.stderr);
            return Err(format!("Cargo does not accept this project: {}", indented(why.trim())));
        }
        let Workspace { packages, workspace_root } = serde_json::from_slice(&output.stdout)
            .map_err(|error| format!("cannot read `cargo metadata`: {error}"))?;

        let folders: Vec<String> = packages
            .iter()
            .map(|package| name_text(package.folder().strip_prefix(&here).unwrap_or(package.folder())))
            .collect();
        let around = packages.into_iter().filter(|package| here.starts_with(package.folder()));
        let package =
            around.max_by_key(|package| package.folder().components().count()).ok_or_else(|| {
                format!(
                    "this is a workspace; change to the folder of the member to test: {}",
                    folders.join(", ")
                )
            })?;
        Ok(Self { workspace: workspace_root, ..package })
    }

    pub(super) fn folder(&self) -> &Path {
        self.manifest_path.parent().unwrap_or(&self.manifest_path)
    }

    /// The name by which a test uses its library.
    pub(super) fn library(&self) -> Option<&str> {
        let library = self.targets.iter().find(|target| target.is_any_of(&["lib", "rlib", "dylib"]))?;
        Some(&library.name)
    }

    /// The binary with this name, or else the one that `cargo run` starts. Also returns the features that it needs.
    pub(super) fn binary(&self, name: Option<&str>) -> Result<(&str, &[String]), String> {
        let name = name.or(self.default_run.as_deref());
        let all = || self.targets.iter().filter(|target| target.is_any_of(&["bin"]));
        let mut fitting = all().filter(|target| name.is_none_or(|name| name == target.name));
        if let (Some(only), None) = (fitting.next(), fitting.next()) {
            return Ok((&only.name, &only.required_features));
        }

        let names: Vec<&str> = all().map(|target| target.name.as_str()).collect();
        Err(if names.is_empty() {
            format!(
                "`{}` has no binary; `regatta init` without options adds a suite for a library",
                self.name
            )
        } else {
            format!("--bin must name a binary of `{}`: {}", self.name, names.join(", "))
        })
    }

    /// The name that a new `src/lib.rs` would have.
    pub(super) fn default_library(&self) -> String {
        self.name.replace('-', "_")
    }

    /// The file of the test target with this name, relative to the package.
    pub(super) fn test_file(&self, name: &str) -> Option<PathBuf> {
        let test = self.targets.iter().find(|target| target.name == name && target.is_any_of(&["test"]))?;
        Some(test.src_path.strip_prefix(self.folder()).unwrap_or(&test.src_path).to_owned())
    }

    /// The suite that `[package.metadata.regatta]` names.
    pub(super) fn named_suite(&self) -> Option<&str> {
        self.metadata["regatta"]["suite"].as_str()
    }

    pub(super) fn uses_harness(&self) -> bool {
        self.dependencies.iter().any(|dependency| dependency.name == "regatta-harness")
    }

    /// If the package depends on Regatta, the keys of a dependency on the harness from the same source.
    pub(super) fn source_of_harness(&self) -> Option<String> {
        let (dependency, to_root) =
            self.dependencies.iter().find_map(|dependency| match &*dependency.name {
                "regatta" => Some((dependency, 1)),
                "regatta-entities" => Some((dependency, 2)),
                _ => None,
            })?;

        if let Some(path) = &dependency.path {
            let harness = path.ancestors().nth(to_root)?.join("harness");
            return Some(format!("path = {}", toml_string(relative(&harness, self.folder()).to_str()?)));
        }
        let Some(place) = dependency.source.as_ref()?.strip_prefix("git+") else {
            return Some(format!("version = {}", toml_string(dependency.req.trim_start_matches('^'))));
        };
        Some(match place.split_once('?').and_then(|(url, query)| Some((url, query.split_once('=')?))) {
            Some((url, (key, value))) => {
                format!("git = {}, {key} = {}", toml_string(url), toml_string(value))
            }
            None => format!("git = {}", toml_string(place)),
        })
    }
}

impl Target {
    fn is_any_of(&self, kinds: &[&str]) -> bool {
        self.kind.iter().any(|kind| kinds.contains(&kind.as_str()))
    }
}

/// The way from a folder to a path, which still holds when both are checked out elsewhere. Both are absolute.
pub(super) fn relative(path: &Path, from: &Path) -> PathBuf {
    let shared = path.iter().zip(from).take_while(|(one, other)| one == other).count();
    from.iter().skip(shared).map(|_| "..".as_ref()).chain(path.iter().skip(shared)).collect()
}
