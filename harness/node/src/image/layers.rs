//! Unpacks the layers of an image into one folder, by `layer.md` of the OCI's image specification.
//!
//! No entry leaves that folder. The folder above an entry is [resolved](resolve) within the image, and what the entry replaces
//! is removed first, so no call follows a link that the archive has made.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Component, Path, PathBuf};

use regatta_os::container::{Owner, Owners, host_path, resolve};
use regatta_text::name_text;
use ring::digest::{Context, SHA256};
use rustix::fs::{AtFlags, CWD, Timespec, Timestamps, utimensat};
use tar::EntryType;

use super::ImageError;
use crate::fault::capture::hex;

/// What the layers of one image may hold.
pub(super) const BYTES_MAX: u64 = 8 << 30;
pub(super) const BYTES_MAX_TEXT: &str = "8 GiB";
const ENTRIES_MAX: u64 = 1_000_000;
const ENTRIES_MAX_TEXT: &str = "a million files";
/// The library keeps the long names and the attributes of an entry in memory.
const HEADERS_BYTES_MAX: u64 = 1 << 20;
/// A small file takes a whole block of the cache.
const BLOCK_BYTES: u64 = 4096;

/// An entry with this prefix removes the file with the rest of its name.
const WHITEOUT: &[u8] = b".wh.";
/// This entry removes all that earlier layers have put into its folder.
const OPAQUE: &str = ".wh..wh..opq";
/// For a folder that no layer lists.
const IMPLIED_FOLDER: Attributes =
    Attributes { mode: 0o755, modified_s: 0, owner: Owner { user: 0, group: 0 } };

/// What the folder of an image does not show.
pub(super) struct Unpacked {
    pub(super) owners: Owners,
    /// About how much room it takes.
    pub(super) bytes: u64,
}

pub(super) struct Unpacker<'a> {
    root: &'a Path,
    /// All that the folder has, by its absolute path in the image.
    entries: BTreeMap<PathBuf, Attributes>,
    /// The paths of the present layer, and the folders above them. Its whiteouts do not remove those.
    of_layer: BTreeSet<PathBuf>,
    bytes: u64,
    count: u64,
}

#[derive(Clone, Copy)]
struct Attributes {
    mode: u32,
    modified_s: u64,
    owner: Owner,
}

/// Takes the checksum of a layer, and reads no more than it is allowed.
struct Checked<'a> {
    layer: &'a mut dyn Read,
    checksum: Context,
    allowed_bytes: &'a Cell<u64>,
}

impl<'a> Unpacker<'a> {
    pub(super) fn new(root: &'a Path) -> Self {
        let entries = BTreeMap::from([("/".into(), IMPLIED_FOLDER)]);
        Self { root, entries, of_layer: BTreeSet::new(), bytes: 0, count: 0 }
    }

    /// Applies the next layer, a tar file with this checksum.
    pub(super) fn add(&mut self, layer: &mut dyn Read, checksum: &str) -> Result<(), ImageError> {
        let allowed_bytes = Cell::new(HEADERS_BYTES_MAX);
        let mut archive = tar::Archive::new(Checked {
            layer,
            checksum: Context::new(&SHA256),
            allowed_bytes: &allowed_bytes,
        });
        self.of_layer.clear();
        for entry in archive.entries()? {
            let entry = entry?;
            self.count += 1;
            self.bytes = self.bytes.saturating_add(entry.size().max(BLOCK_BYTES));
            if self.bytes > BYTES_MAX {
                return Err(ImageError::TooLarge(BYTES_MAX_TEXT));
            }
            if self.count > ENTRIES_MAX {
                return Err(ImageError::TooLarge(ENTRIES_MAX_TEXT));
            }
            allowed_bytes.set(entry.size() + HEADERS_BYTES_MAX);
            self.apply(entry)?;
        }

        // The checksum also covers the padding at the end.
        let mut rest = archive.into_inner();
        io::copy(&mut rest, &mut io::sink())?;
        if checksum.strip_prefix("sha256:") != Some(&hex(rest.checksum.finish().as_ref())) {
            return Err(ImageError::Damaged("a layer does not match its checksum".to_owned()));
        }
        Ok(())
    }

    /// Gives each entry its mode and its time, which Python compares with those in its caches.
    pub(super) fn finish(self) -> Result<Unpacked, ImageError> {
        let mut owners = Owners::default();
        for (path, Attributes { mode, modified_s, owner }) in self.entries {
            let real = host_path(self.root, &path);
            let kind = real.symlink_metadata()?.file_type();
            // The real user has to read and remove all of it, and no file may become a program with that user's id.
            if kind.is_dir() {
                fs::set_permissions(&real, Permissions::from_mode(mode & 0o3777 | 0o700))?;
            } else if kind.is_file() {
                fs::set_permissions(&real, Permissions::from_mode(mode & 0o777 | 0o400))?;
            }

            let time = Timespec { tv_sec: modified_s.try_into().unwrap_or_default(), tv_nsec: 0 };
            let times = Timestamps { last_access: time, last_modification: time };
            utimensat(CWD, &real, &times, AtFlags::SYMLINK_NOFOLLOW).map_err(io::Error::from)?;
            owners.add(path, owner);
        }
        Ok(Unpacked { owners, bytes: self.bytes })
    }

    fn apply(&mut self, mut entry: tar::Entry<'_, Checked<'_>>) -> Result<(), ImageError> {
        let header = entry.header();
        let kind = header.entry_type();
        // Devices and FIFOs are left out, and so is an entry about the archive itself.
        if kind.is_character_special()
            || kind.is_block_special()
            || kind.is_fifo()
            || kind.is_pax_global_extensions()
        {
            return Ok(());
        }
        let owner = Owner { user: header.uid()? as u32, group: header.gid()? as u32 };
        let mut attributes = Attributes { mode: header.mode()?, modified_s: header.mtime()?, owner };
        let path = self.place_of(&entry.path()?)?;
        let (Some(folder), Some(name)) = (path.parent(), path.file_name()) else { return Ok(()) };

        self.make_folder(folder)?;
        if name == OPAQUE {
            return self.remove_earlier(folder);
        }
        if let Some(removed) = name.as_bytes().strip_prefix(WHITEOUT) {
            return self.remove_earlier(&self.place_of(&folder.join(OsStr::from_bytes(removed)))?);
        }

        let real = host_path(self.root, &path);
        let stays = kind.is_dir() && real.symlink_metadata().is_ok_and(|it| it.is_dir());
        if !stays {
            self.remove(&path)?;
        }
        let target = || entry.link_name()?.ok_or_else(|| io::Error::other("a link has no target"));
        match kind {
            EntryType::Directory if stays => {}
            EntryType::Directory => fs::create_dir(real)?,
            EntryType::Symlink => symlink(target()?, real)?,
            EntryType::Link => {
                let first = self.place_of(&target()?)?;
                let missing = || ImageError::Damaged(format!("`{}` is a link to no file", name_text(&path)));
                attributes = *self.entries.get(&first).ok_or_else(missing)?;
                fs::hard_link(host_path(self.root, &first), real)?;
            }
            _ => _ = io::copy(&mut entry, &mut File::create_new(real)?)?,
        }
        self.of_layer.insert(path.clone());
        self.entries.insert(path, attributes);
        Ok(())
    }

    /// The absolute path of an entry, with no link above its name.
    fn place_of(&self, path: &Path) -> Result<PathBuf, ImageError> {
        if path.components().any(|part| part == Component::ParentDir) {
            return Err(ImageError::Damaged(format!(
                "its entry `{}` leads out of the image",
                name_text(path)
            )));
        }
        let whole: PathBuf = Path::new("/").join(path).components().collect();
        match whole.parent().zip(whole.file_name()) {
            Some((folder, name)) => Ok(resolve(self.root, folder)?.join(name)),
            None => Ok(whole),
        }
    }

    fn make_folder(&mut self, folder: &Path) -> io::Result<()> {
        if self.of_layer.contains(folder) {
            return Ok(());
        }
        folder.parent().map_or(Ok(()), |above| self.make_folder(above))?;
        if !self.entries.contains_key(folder) {
            fs::create_dir(host_path(self.root, folder))?;
            self.entries.insert(folder.to_owned(), IMPLIED_FOLDER);
        }
        self.of_layer.insert(folder.to_owned());
        Ok(())
    }

    /// Removes what earlier layers have put at a path, or below it.
    fn remove_earlier(&mut self, path: &Path) -> Result<(), ImageError> {
        let earlier =
            Vec::from_iter(self.at_or_below(path).filter(|it| !self.of_layer.contains(*it)).cloned());
        Ok(earlier.iter().try_for_each(|path| self.remove(path))?)
    }

    fn remove(&mut self, path: &Path) -> io::Result<()> {
        // A folder comes before its entries.
        for path in Vec::from_iter(self.at_or_below(path).cloned()).into_iter().rev() {
            let real = host_path(self.root, &path);
            if real.symlink_metadata()?.is_dir() { fs::remove_dir(real) } else { fs::remove_file(real) }?;
            self.entries.remove(&path);
            self.of_layer.remove(&path);
        }
        Ok(())
    }

    fn at_or_below(&self, path: &Path) -> impl Iterator<Item = &PathBuf> {
        self.entries.range(path.to_owned()..).map(|(it, _)| it).take_while(move |it| it.starts_with(path))
    }
}

impl Read for Checked<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.layer.read(buffer)?;
        let left = self.allowed_bytes.get().checked_sub(count as u64);
        self.allowed_bytes
            .set(left.ok_or_else(|| io::Error::other("a header or the padding of a layer is too long"))?);
        self.checksum.update(&buffer[..count]);
        Ok(count)
    }
}
