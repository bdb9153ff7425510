//! Builds a program of a gate's base, so that the build cannot change what the head runs, or the user's environment.
//!
//! Like a node, the build has the machine's files read-only, and a `/tmp` of its own. It keeps the network.

use std::collections::BTreeSet;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::{env, fs, io};

use regatta_os::mounts::real;
use regatta_scenario::Scenario;

use super::enter::Entrance;
use super::folder::RunFolder;
use super::launcher::REMEDY;
use super::mounts::Mounts;
use crate::world::shared_paths::SharedPaths;

/// Where build tools keep what they have downloaded or compiled, below the home folder. Entries there are named by their version
/// or their content, so two revisions can share them.
const CACHES: [&str; 11] = [
    ".bun/install/cache",
    ".cache",
    ".cargo/git",
    ".cargo/registry",
    ".gradle",
    ".local/share/pnpm/store",
    ".m2",
    ".npm",
    ".nuget",
    ".yarn",
    "go/pkg",
];
/// The variables that move such a folder.
const CACHE_VARIABLES: [&str; 7] = [
    "GOCACHE",
    "GOMODCACHE",
    "GRADLE_USER_HOME",
    "npm_config_cache",
    "PIP_CACHE_DIR",
    "UV_CACHE_DIR",
    "XDG_CACHE_HOME",
];

/// Runs a command that can change only the base's `checkout` and the caches. The scenario's `shared_paths` are read-only too,
/// because both sides may run what is installed there.
///
/// # Errors
/// The command cannot be started, or the system has no namespaces.
pub fn build_confined(
    mut command: Command,
    scenario: &Scenario,
    checkout: &Path,
    working_tree: &Path,
) -> io::Result<ExitStatus> {
    let home = env::home_dir().unwrap_or_default();
    let moved = CACHE_VARIABLES.into_iter().filter_map(env::var_os).map(PathBuf::from);
    let caches = CACHES.map(|cache| home.join(cache)).into_iter().chain(moved).filter(|it| it.is_absolute());
    let writable = caches.chain([checkout.to_owned()]);
    let writable: BTreeSet<PathBuf> = writable.filter(|path| path.exists()).map(real).collect();

    let folder = RunFolder::new(&fs::read_to_string("/etc/hosts").unwrap_or_default())?;
    let mut shared = SharedPaths::of(scenario, checkout);
    // The repository of the checkout is there.
    shared.add(working_tree);
    shared.visible.shared.extend(writable.iter().cloned());
    let mounts = Mounts::prepare(&folder, "build", &shared.visible, &writable, &[])?;

    let (control, _far_end) = UnixStream::pair()?;
    let entrance = Entrance::new("", mounts, control.into());
    // SAFETY: the closure runs in the only thread of the new process, and neither allocates nor locks.
    unsafe { command.env_remove("TMPDIR").pre_exec(move || entrance.enter_files()) };
    command.status().map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => error,
        _ => io::Error::other(format!("{error}; {REMEDY}")),
    })
}
