//! Finds out which dependencies that the service ships change because of the harness.
//!
//! A lock file has one version of a crate for tests and programs alike, so a dev-dependency can change what the user ships.
//! Cargo's own report of an update does not show that: it calls a version "added" if the harness keeps the old one. So this
//! compares what is shipped before and after. It builds nothing, and leaves `Cargo.lock` as it was.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fmt, fs};

use regatta_harness::internal::Terminal;
use regatta_text::{files, name_text};

/// A workspace with a lock file, before it depends on the harness.
pub(super) struct Locked {
    workspace: PathBuf,
    /// The error is Cargo's message.
    shipped: Result<Shipped, String>,
}

/// What the next build will change in the shipped dependencies.
pub(super) struct Forecast(Vec<Change>);

/// The versions of one crate that go and that come.
struct Change {
    name: String,
    gone: Vec<String>,
    new: Vec<String>,
}

/// The versions of each crate that a program of the workspace can contain.
type Shipped = BTreeMap<String, BTreeSet<String>>;

impl Locked {
    /// Returns `None` without a lock file, because no version has been chosen yet.
    pub(super) fn read(workspace: &Path, terminal: &mut Terminal<'_>) -> Option<Self> {
        if !workspace.join(LOCK_FILE).exists() {
            return None;
        }

        // Cargo may have to download crates, and its own progress is hidden.
        writeln!(terminal.err, "asking Cargo which locked versions will change");
        Some(Self { workspace: workspace.to_owned(), shipped: shipped(workspace) })
    }

    /// Resolves the manifests as they are now. The error is Cargo's message.
    pub(super) fn forecast(&self) -> Result<Forecast, String> {
        let before = self.shipped.clone()?;
        let after = shipped(&self.workspace)?;

        let only_in = |one: &Shipped, other: &Shipped, name: &str| -> Vec<String> {
            let is_shared = |version: &&String| other.get(name).is_some_and(|all| all.contains(*version));
            one.get(name).into_iter().flatten().filter(|version| !is_shared(version)).cloned().collect()
        };
        let names: BTreeSet<&String> = before.keys().chain(after.keys()).collect();
        let changes =
            names.into_iter().filter(|name| before.get(*name) != after.get(*name)).map(|name| Change {
                name: name.clone(),
                gone: only_in(&before, &after, name),
                new: only_in(&after, &before, name),
            });
        Ok(Forecast(changes.collect()))
    }
}

impl fmt::Display for Forecast {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(width) = self.0.iter().map(|change| change.name.len()).max() else {
            return write!(f, "The dependencies that you ship keep their versions.");
        };

        write!(
            f,
            "In Cargo.lock, the next build will change {} of the dependencies that you ship:",
            self.0.len()
        )?;
        for Change { name, gone, new } in &self.0 {
            write!(f, "\n    {name:width$}  ")?;
            match (gone.is_empty(), new.is_empty()) {
                (true, _) => write!(f, "{} is new", new.join(", "))?,
                (_, true) => write!(f, "{} is removed", gone.join(", "))?,
                _ => write!(f, "{} -> {}", gone.join(", "), new.join(", "))?,
            }
        }
        Ok(())
    }
}

/// What the next build would ship. Cargo can only tell by updating the lock file, so this puts the earlier content back.
fn shipped(workspace: &Path) -> Result<Shipped, String> {
    let lock_file = workspace.join(LOCK_FILE);
    let failed = |error| format!("{}: {error}", name_text(&lock_file));
    let locked = fs::read(&lock_file).map_err(failed)?;
    let tree = tree(workspace);
    if fs::read(&lock_file).map_err(failed)? != locked {
        files::write(&lock_file, locked).map_err(failed)?;
    }

    let mut shipped = Shipped::new();
    // A line begins like `serde_derive v1.0.200 (proc-macro)`.
    for line in tree?.lines() {
        let Some((name, rest)) = line.split_once(" v") else { continue };
        let version = rest.split(' ').next().unwrap_or(rest);
        shipped.entry(name.to_owned()).or_default().insert(version.to_owned());
    }
    Ok(shipped)
}

fn tree(workspace: &Path) -> Result<String, String> {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    // All members share the lock file, and any of their features may be shipped.
    cargo.args("tree --quiet --workspace --all-features --edges normal --prefix none".split(' '));
    // It runs in the current folder, so that it finds the configuration that a build would.
    cargo.arg("--manifest-path").arg(workspace.join("Cargo.toml"));
    // The user's settings must not decorate the report. Without a network, retries would only delay the warning.
    cargo.env("CARGO_TERM_COLOR", "never").env("CARGO_NET_RETRY", "0");

    let output = cargo.output().map_err(|error| format!("cannot start `cargo`: {error}"))?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).trim().to_owned());
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

const LOCK_FILE: &str = "Cargo.lock";
