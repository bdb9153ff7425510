//! What the programs of a run have used of the host. A replay and a reused `setup` are right only while that stays the same.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Read as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use regatta_os::traced::{DATA, PROJECT};
use regatta_scenario::document::Machine;
use regatta_text::name_text;
use rustix::process::{Resource, geteuid, getrlimit};
use serde::{Deserialize, Serialize};

use super::run::SimPrograms;

/// Programs and their packages are found through these.
const INHERITED: [&str; 2] = ["PATH", "HOME"];
const FIXED: [(&str, &str); 2] = [("LANG", "C.UTF-8"), ("TZ", "UTC")];
/// A machine shows nothing of the host at or below these paths.
const SIMULATED: [&str; 7] =
    ["/dev", "/proc", "/sys", "/etc/hostname", "/etc/hosts", "/etc/resolv.conf", DATA];
/// A machine has its own, but may show a path of the host below them.
const OWN_FOLDERS: [&str; 2] = ["/run", "/tmp"];
/// A longer file is told by its length and so much of its start. That takes a tenth of a second.
const CHECKED_BYTES_MAX: u64 = 256 << 20;

/// The paths that programs have run, opened or looked for.
pub(super) struct Inputs {
    /// The host's path for each path that a machine has seen.
    paths: BTreeMap<PathBuf, PathBuf>,
    /// False if there were too many, or if one leads to the data of another node.
    pub(super) are_complete: bool,
}

/// Changes when a path does, and is quick to take.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum Stamp {
    Missing,
    /// With a checksum of its names.
    Folder(u32),
    /// No program can set the time of a change back, as it can the time of a modification.
    File {
        inode: u64,
        bytes: u64,
        changed: SystemTime,
    },
}

impl Inputs {
    pub(super) fn of(programs: &SimPrograms) -> Self {
        let named = programs.files.named_paths();
        let is_data = |path: &PathBuf| path.starts_with(DATA) && path != Path::new(DATA);
        let are_complete = named.as_ref().is_some_and(|paths| !paths.iter().any(is_data));

        let executables = programs.tracer.executables().into_iter();
        let copied = programs.images.copied_files().map(|path| programs.layout.in_machine(path.to_owned()));
        let of_host = named.into_iter().flatten().chain(executables).chain(copied).filter(|path| {
            !SIMULATED.iter().any(|it| path.starts_with(it))
                && !OWN_FOLDERS.iter().any(|it| path == Path::new(it))
        });
        let paths = of_host.map(|seen| {
            let in_project = seen.strip_prefix(PROJECT).map(|rest| programs.layout.project.join(rest));
            (seen.clone(), in_project.unwrap_or(seen))
        });
        Self { paths: paths.collect(), are_complete }
    }

    pub(super) fn stamps(&self) -> Vec<(Stamp, OsString)> {
        self.paths.values().map(|path| (Stamp::of(path), path.into())).collect()
    }

    /// The name and the checksum of each file. Both stay the same when the project moves.
    pub(super) fn checksums(self) -> impl Iterator<Item = (String, String)> {
        self.paths.into_iter().filter(|(_, path)| path.is_file()).filter_map(|(seen, path)| {
            let name = name_text(seen.strip_prefix(PROJECT).unwrap_or(&seen));
            Some((format!("`{name}`"), checksum(&path).ok()?))
        })
    }
}

impl Stamp {
    pub(super) fn of(path: &Path) -> Self {
        let Ok(about) = fs::metadata(path) else { return Self::Missing };
        if about.is_dir() {
            // A sum does not depend on the order of the names.
            let names = fs::read_dir(path).into_iter().flatten().flatten().map(|entry| entry.file_name());
            return Self::Folder(
                names.fold(0, |sum, name| sum.wrapping_add(crc32fast::hash(name.as_encoded_bytes()))),
            );
        }

        let changed = UNIX_EPOCH + Duration::new(about.ctime().unsigned_abs(), about.ctime_nsec() as u32);
        Self::File { inode: about.ino(), bytes: about.len(), changed }
    }

    pub(super) fn has_changed_within(&self, times: &std::ops::Range<SystemTime>) -> bool {
        matches!(self, Self::File { changed, .. } if times.contains(changed))
    }
}

/// The variables that each command gets from the harness.
pub(super) fn variables() -> BTreeMap<OsString, OsString> {
    let inherited = INHERITED.into_iter().filter_map(|name| Some((name.into(), std::env::var_os(name)?)));
    inherited.chain(FIXED.map(|(name, value)| (name.into(), value.into()))).collect()
}

/// What every program depends on, by its name in a message.
pub(super) fn of_computer() -> impl Iterator<Item = (String, String)> {
    let Machine { cpu, kernel, .. } = Machine::this();
    // A program cannot get more than the hard limits.
    let limit =
        |resource| getrlimit(resource).maximum.map_or_else(|| "unlimited".to_owned(), |it| it.to_string());
    let host = [
        ("the processor", cpu),
        ("the kernel", kernel),
        ("`ulimit -Hn`", limit(Resource::Nofile)),
        ("`ulimit -Hs`", limit(Resource::Stack)),
    ];
    host.map(|(name, value)| (name.to_owned(), value)).into_iter()
}

/// What a program without an image also depends on.
pub(super) fn of_user() -> impl Iterator<Item = (String, String)> {
    let variables = INHERITED
        .map(|name| (format!("the variable {name}"), name_text(std::env::var_os(name).unwrap_or_default())));
    // The mask shows in the folders that the harness makes.
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("Umask:\t")).unwrap_or_default();
    let user = [("the user", geteuid().as_raw().to_string()), ("`umask`", mask.to_owned())];
    user.map(|(name, value)| (name.to_owned(), value)).into_iter().chain(variables)
}

fn checksum(path: &Path) -> io::Result<String> {
    let file = File::open(path)?;
    let length = file.metadata()?.len();

    let mut reader = BufReader::new(file.take(CHECKED_BYTES_MAX));
    let mut hasher = crc32fast::Hasher::new();
    while let bytes @ 1.. = reader.fill_buf()?.len() {
        hasher.update(reader.buffer());
        reader.consume(bytes);
    }
    Ok(format!("{length:x}-{:08x}", hasher.finalize()))
}
