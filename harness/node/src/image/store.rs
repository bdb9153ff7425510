//! The cache of unpacked images.
//!
//! An entry is a folder that is named after its digest. It gets that name when it is complete, and loses it before it is removed.
//! A command holds a shared lock on each entry that it uses, so no other command removes that entry.

use std::cmp::Reverse;
use std::fs::{self, File};
use std::io::{self, IsTerminal as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use regatta_os::container::Owners;
use regatta_os::mounts::remove_tree;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};

use super::archive::{Archive, Listed};
use super::layers::Unpacked;
use super::{ImageError, Settings};
use crate::fault::capture::hex;

/// Room for two images of the largest size, or for fifty usual ones. The entries that were used longest ago give way.
const BYTES_MAX: u64 = 16 << 30;
/// Its number is the version of the format.
const FOLDER: &str = "images-1";
/// An entry has these two.
const ROOT: &str = "root";
const ABOUT: &str = "about.json";
/// The entry that is being made or removed. The next holder of the lock removes what a killed command has left.
const DRAFT: &str = "draft";
/// Has a file with a digest for each name.
const NAMES: &str = "names";

pub(super) struct Store {
    pub(super) folder: PathBuf,
    pub(super) bytes_max: u64,
}

/// An unpacked image, which stays in the cache while this value lives.
#[derive(Debug)]
pub struct Image {
    /// The defaults of its program.
    pub settings: Settings,
    pub(super) folder: PathBuf,
    pub(super) owners: Arc<Owners>,
    /// Whether only the cache has known its name, so that a later build may exist.
    pub(super) is_remembered: bool,
    _lock: File,
}

#[derive(Serialize, Deserialize)]
struct About {
    bytes: u64,
    settings: Settings,
    owners: Owners,
}

impl Store {
    pub(super) fn open() -> Result<Self, ImageError> {
        let folder = crate::cache::folder(FOLDER).map_err(ImageError::of_system)?;
        Ok(Self { folder, bytes_max: BYTES_MAX })
    }

    /// The image that was last [remembered](Self::remember) under this key, if the cache still has it.
    pub(super) fn recall(&self, key: &str) -> Option<Image> {
        Image::open(self.folder.join(fs::read_to_string(self.file_of(key)).ok()?)).ok()
    }

    pub(super) fn remember(&self, key: &str, image: &Image) -> io::Result<()> {
        regatta_text::files::write(&self.file_of(key), image.hex_digest())
    }

    /// Unpacks an image, unless the cache has it.
    pub(super) fn add(&self, archive: &Archive, listed: &Listed) -> Result<Image, ImageError> {
        let (configuration, digest) = archive.configuration(listed)?;
        let entry = self.folder.join(digest);
        let lock = File::open(&self.folder)?;
        lock.lock()?;
        if let Ok(image) = Image::open(entry.clone()) {
            return Ok(image);
        }

        // This can take a minute.
        if io::stderr().is_terminal() {
            let name = listed.repo_tags.first().map_or("an image", String::as_str);
            let _closed = writeln!(io::stderr(), "  unpacking  {}", regatta_text::name_text(name));
        }
        self.remove(&entry)?;
        let draft = self.folder.join(DRAFT);
        let fill = || -> Result<(), ImageError> {
            fs::create_dir_all(draft.join(ROOT))?;
            let Unpacked { owners, bytes } = archive.unpack(listed, &configuration, &draft.join(ROOT))?;
            let about = About { bytes, settings: configuration.config.clone(), owners };
            fs::write(draft.join(ABOUT), serde_json::to_vec(&about).map_err(io::Error::from)?)?;
            // After a power cut of the host, a complete name must not stand for files that are not.
            #[cfg(target_os = "linux")]
            rustix::fs::syncfs(&lock).map_err(io::Error::from)?;
            Ok(fs::rename(&draft, &entry)?)
        };
        fill().inspect_err(|_| drop(remove_tree(&draft)))?;

        let image = Image::open(entry)?;
        self.trim()?;
        Ok(image)
    }

    /// The caller holds the lock.
    fn trim(&self) -> io::Result<()> {
        let entries = fs::read_dir(&self.folder)?.flatten().filter_map(|entry| {
            let file = File::open(entry.path().join(ABOUT)).ok()?;
            let about: About = serde_json::from_reader(io::BufReader::new(&file)).ok()?;
            Some((file.metadata().ok()?.modified().ok()?, about.bytes, file, entry.path()))
        });
        let mut entries = Vec::from_iter(entries);
        entries.sort_by_key(|(used, ..)| Reverse(*used));

        let mut total = 0;
        for (_, bytes, file, entry) in entries {
            total += bytes;
            if total > self.bytes_max && file.try_lock().is_ok() {
                self.remove(&entry)?;
            }
        }
        for name in fs::read_dir(self.folder.join(NAMES)).into_iter().flatten().flatten() {
            if fs::read_to_string(name.path()).is_ok_and(|digest| !self.folder.join(digest).exists()) {
                let _replaced_since = fs::remove_file(name.path());
            }
        }
        Ok(())
    }

    /// Also removes the draft.
    fn remove(&self, entry: &Path) -> io::Result<()> {
        let draft = self.folder.join(DRAFT);
        remove_tree(&draft)?;
        if entry.exists() {
            fs::rename(entry, &draft)?;
        }
        remove_tree(&draft)
    }

    fn file_of(&self, key: &str) -> PathBuf {
        self.folder.join(NAMES).join(hex(digest(&SHA256, key.as_bytes()).as_ref()))
    }
}

impl Image {
    pub(super) fn open(folder: PathBuf) -> io::Result<Self> {
        let lock = File::open(folder.join(ABOUT))?;
        lock.lock_shared()?;
        // By its path, because the entry may have been removed during the wait.
        let About { settings, owners, .. } = serde_json::from_slice(&fs::read(folder.join(ABOUT))?)?;
        lock.set_modified(SystemTime::now())?;
        Ok(Self { settings, folder, owners: owners.into(), is_remembered: false, _lock: lock })
    }

    /// As Docker writes it.
    pub(super) fn digest(&self) -> String {
        format!("sha256:{}", self.hex_digest())
    }

    /// The folder with its files.
    pub(super) fn root(&self) -> PathBuf {
        self.folder.join(ROOT)
    }

    fn hex_digest(&self) -> String {
        self.folder.file_name().unwrap_or_default().to_string_lossy().into_owned()
    }
}
