//! Finds out which locked dependencies of the service get another version because of the harness.
//!
//! A lock file has one version of a crate for tests and programs alike, so a dev-dependency can change what the user ships.
//! Nothing here writes `Cargo.lock` or builds anything.

use std::collections::BTreeSet;
use std::fmt;
use std::path::Path;
use std::process::{Command, Output};

use regatta_harness::cli::Terminal;

/// A workspace with a lock file, before it depends on the harness.
pub(super) struct Locked<'a> {
    workspace: &'a Path,
    /// `None` if Cargo cannot list them, as with a lock file that is out of date.
    shipped: Option<BTreeSet<Release>>,
}

/// What the next build will change in the lock file.
pub(super) struct Forecast {
    moves: Vec<Move>,
    /// Whether the crates that only tests and build scripts use are left out.
    is_only_shipped: bool,
}

struct Move {
    from: Release,
    /// `None` if no new version takes its place.
    to: Option<String>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Release {
    name: String,
    version: String,
}

impl<'a> Locked<'a> {
    /// Returns `None` without a lock file, because no version has been chosen yet.
    pub(super) fn read(workspace: &'a Path, terminal: &mut Terminal<'_>) -> Option<Self> {
        if !workspace.join("Cargo.lock").exists() {
            return None;
        }

        // Cargo may have to download crates, and its own progress is hidden.
        writeln!(terminal.err, "asking Cargo which locked versions will change");

        // All members share the lock file, and any of their features may be shipped.
        let tree = cargo(workspace, "tree --locked --workspace --all-features --edges normal --prefix none");
        let shipped = tree
            .ok()
            .map(|tree| String::from_utf8_lossy(&tree.stdout).lines().filter_map(Release::parse).collect());
        Some(Self { workspace, shipped })
    }

    /// Resolves the manifests as they are now. The error is Cargo's message.
    pub(super) fn forecast(&self) -> Result<Forecast, String> {
        let update = cargo(self.workspace, DRY_RUN)?;
        let mut moves = moves(&String::from_utf8_lossy(&update.stderr));
        if let Some(shipped) = &self.shipped {
            moves.retain(|moved| shipped.contains(&moved.from));
        }
        Ok(Forecast { moves, is_only_shipped: self.shipped.is_some() })
    }
}

impl fmt::Display for Forecast {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(width) = self.moves.iter().map(|moved| moved.from.name.len()).max() else {
            return write!(f, "The dependencies that you ship keep their versions.");
        };

        let which = if self.is_only_shipped { "that you ship" } else { "that you ship or test with" };
        write!(
            f,
            "In Cargo.lock, the next build will change {} of the dependencies {which}:",
            self.moves.len()
        )?;
        for Move { from, to } in &self.moves {
            write!(
                f,
                "\n    {:width$}  {} -> {}",
                from.name,
                from.version,
                to.as_deref().unwrap_or("removed")
            )?;
        }
        Ok(())
    }
}

impl Release {
    /// Reads the start of a text such as `serde_derive v1.0.200 (proc-macro)`.
    fn parse(text: &str) -> Option<Self> {
        let mut words = text.split_whitespace();
        Some(Self { name: words.next()?.to_owned(), version: words.next()?.strip_prefix('v')?.to_owned() })
    }

    fn numbers(&self) -> Vec<u64> {
        self.version.split(['.', '-', '+']).take(3).filter_map(|number| number.parse().ok()).collect()
    }
}

/// Reads the report of `cargo update`, which has no format for programs.
fn moves(report: &str) -> Vec<Move> {
    let mut moves = Vec::new();
    let mut added = Vec::new();
    for (verb, rest) in report.lines().filter_map(|line| line.trim().split_once(' ')) {
        let Some(release) = Release::parse(rest) else { continue };
        let to = rest.split_once(" -> ").and_then(|(_, to)| to.trim_start_matches('v').split(' ').next());
        match verb {
            "Updating" | "Downgrading" | "Removing" => {
                moves.push(Move { from: release, to: to.map(str::to_owned) });
            }
            "Adding" => added.push(release),
            _ => {}
        }
    }

    // If several versions of a crate come or go, Cargo does not pair them. The next higher version is the successor.
    for Move { from, to } in moves.iter_mut().filter(|moved| moved.to.is_none()) {
        let higher = added.iter().filter(|new| new.name == from.name && new.numbers() >= from.numbers());
        *to = higher.min_by_key(|new| new.numbers()).map(|new| new.version.clone());
    }
    moves
}

fn cargo(workspace: &Path, arguments: &str) -> Result<Output, String> {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    // It runs in the current folder, so that it finds the configuration that a build would.
    cargo.args(arguments.split(' ')).arg("--manifest-path").arg(workspace.join("Cargo.toml"));
    // The user's settings must not hide or decorate the report.
    cargo
        .env("CARGO_TERM_QUIET", "false")
        .env("CARGO_TERM_COLOR", "never")
        .env("CARGO_TERM_PROGRESS_WHEN", "never");
    // Without a network, retries would only delay the warning.
    cargo.env("CARGO_NET_RETRY", "0");

    let output = cargo.output().map_err(|error| format!("cannot start `cargo`: {error}"))?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).trim().to_owned());
    }
    Ok(output)
}

/// With `--workspace`, Cargo changes only the versions that it must, as a build does.
pub(super) const DRY_RUN: &str = "update --workspace --dry-run";
