//! Copies compiled dependencies into the build folder of another revision, so that Cargo compiles them only once.
//!
//! Two revisions cannot share one folder, because Cargo would take the packages of one working tree for those of the other.
//! So only packages from outside of the repository are copied. Cargo checks each copy as it checks its own files, and builds what
//! is missing or out of date.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use serde_json::Value;

/// What one build consists of.
#[derive(Debug, Default)]
pub(crate) struct Dependencies {
    build_folder: PathBuf,
    units: Vec<Unit>,
}

/// One run of the compiler, or of a build script.
#[derive(Debug)]
struct Unit {
    /// That of its package.
    manifest: PathBuf,
    /// The folder of its profile within the build folder, such as `release`.
    profile: PathBuf,
    /// The names of all its files and folders have this hash.
    hash: String,
}

impl Dependencies {
    /// From the messages of a build into this folder.
    pub(crate) fn of(build_folder: &Path, messages: impl Iterator<Item = Value>) -> Self {
        let mut manifests = BTreeMap::new();
        let mut units = Vec::new();
        for message in messages {
            // The message about the run of a build script has no manifest. It follows that about the script itself.
            let id = message["package_id"].to_string();
            if let Some(manifest) = message["manifest_path"].as_str() {
                manifests.insert(id.clone(), PathBuf::from(manifest));
            }
            let files = message["filenames"].as_array().into_iter().flatten().chain([&message["out_dir"]]);
            let place = files.filter_map(Value::as_str).find_map(|file| place(build_folder, Path::new(file)));
            if let Some(((profile, hash), manifest)) = place.zip(manifests.get(&id)) {
                units.push(Unit { manifest: manifest.clone(), profile, hash });
            }
        }
        Self { build_folder: build_folder.to_owned(), units }
    }

    /// Copies the units that are from outside of `repository`, unless `build_folder` has them.
    pub(crate) fn copy_to(&self, build_folder: &Path, repository: &Path) -> io::Result<()> {
        let mut hashes = BTreeMap::<&Path, BTreeSet<&str>>::new();
        for unit in &self.units {
            if !fs::canonicalize(&unit.manifest)?.starts_with(repository) {
                hashes.entry(&unit.profile).or_default().insert(&unit.hash);
            }
        }

        for (profile, mut hashes) in hashes {
            let (from, to) = (self.build_folder.join(profile), build_folder.join(profile));
            for name in names_in(&to.join(FINGERPRINTS)) {
                hash_of(&name).map(|hash| hashes.remove(hash));
            }
            // The fingerprints come last, so Cargo builds a unit whose copy was interrupted.
            for folder in ["deps", "build", FINGERPRINTS] {
                let names = names_in(&from.join(folder));
                for name in names.filter(|name| hash_of(name).is_some_and(|hash| hashes.contains(hash))) {
                    fs::create_dir_all(to.join(folder))?;
                    copy_with_times(&from.join(folder).join(&name), &to.join(folder).join(&name))?;
                }
            }
        }
        Ok(())
    }
}

/// The profile and the hash of a file such as `release/deps/libserde-0123456789abcdef.rlib`.
fn place(build_folder: &Path, file: &Path) -> Option<(PathBuf, String)> {
    file.strip_prefix(build_folder).ok()?.ancestors().find_map(|entry| {
        let folder = entry.parent().filter(|it| it.ends_with("deps") || it.ends_with("build"))?;
        Some((folder.parent()?.to_owned(), hash_of(entry.file_name()?.to_str()?)?.to_owned()))
    })
}

fn hash_of(name: &str) -> Option<&str> {
    let (_, hash) = name.split('.').next()?.rsplit_once('-')?;
    (hash.len() == HASH_DIGITS).then_some(hash)
}

fn names_in(folder: &Path) -> impl Iterator<Item = String> + use<> {
    fs::read_dir(folder)
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(|entry| entry.file_name().into_string().ok())
}

/// Cargo compares the times of a unit with those of its sources and its dependencies.
fn copy_with_times(from: &Path, to: &Path) -> io::Result<()> {
    let metadata = fs::metadata(from)?;
    if metadata.is_dir() {
        fs::create_dir_all(to)?;
        return names_in(from).try_for_each(|name| copy_with_times(&from.join(&name), &to.join(&name)));
    }
    fs::copy(from, to)?;
    File::open(to)?.set_modified(metadata.modified()?)
}

const FINGERPRINTS: &str = ".fingerprint";
const HASH_DIGITS: usize = 16;
