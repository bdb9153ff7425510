//! A folder as a list of entries, followed by the bytes of its files. Only the build that has written an archive reads it.

use std::ffi::OsString;
use std::fs::{self, File, Permissions};
use std::io::{self, Read as _};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink};
use std::path::Path;

use serde::{Deserialize, Serialize};

/// The entries below a folder, ordered by path.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Listing(Vec<Entry>);

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Entry {
    /// Empty for the folder itself, whose mode PostgreSQL checks.
    path: OsString,
    mode: u32,
    kind: Kind,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Kind {
    Folder,
    File {
        bytes: u64,
    },
    Link(OsString),
    /// A socket, a FIFO, a file with several names, or a file that its owner cannot read.
    Other,
}

/// The bit of a mode that lets the owner read.
const READABLE: u32 = 0o400;

impl Listing {
    pub(super) fn of(folder: &Path) -> io::Result<Self> {
        let mut listing = Self::default();
        listing.add(folder, Path::new(""))?;
        Ok(listing)
    }

    /// Whether an archive can hold all entries.
    pub(super) fn is_plain(&self) -> bool {
        self.0.iter().all(|entry| entry.kind != Kind::Other)
    }

    pub(super) fn bytes(&self) -> u64 {
        self.files().map(|(_, bytes)| bytes).sum()
    }

    pub(super) fn pack(&self, folder: &Path, mut archive: &File) -> io::Result<()> {
        self.files()
            .try_for_each(|(path, _)| io::copy(&mut File::open(folder.join(path))?, &mut archive).map(drop))
    }

    /// Reads from the present position of the archive.
    pub(super) fn unpack(&self, archive: &File, folder: &Path) -> io::Result<()> {
        for Entry { path, kind, .. } in &self.0 {
            let path = folder.join(path);
            match kind {
                Kind::Folder => fs::create_dir_all(path)?,
                Kind::File { bytes } => _ = io::copy(&mut archive.take(*bytes), &mut File::create(path)?)?,
                Kind::Link(target) => symlink(target, path)?,
                Kind::Other => unreachable!("only a plain listing is packed"),
            }
        }

        // A folder may forbid changes, so it gets its mode after its content.
        let mut with_modes = self.0.iter().rev().filter(|entry| !matches!(entry.kind, Kind::Link(_)));
        with_modes.try_for_each(|entry| {
            fs::set_permissions(folder.join(&entry.path), Permissions::from_mode(entry.mode))
        })
    }

    fn files(&self) -> impl Iterator<Item = (&OsString, u64)> {
        self.0.iter().filter_map(|entry| match entry.kind {
            Kind::File { bytes } => Some((&entry.path, bytes)),
            _ => None,
        })
    }

    fn add(&mut self, root: &Path, path: &Path) -> io::Result<()> {
        let whole = root.join(path);
        let about = fs::symlink_metadata(&whole)?;
        let kind = match about.file_type() {
            _ if about.mode() & READABLE == 0 => Kind::Other,
            kind if kind.is_dir() => Kind::Folder,
            kind if kind.is_symlink() => Kind::Link(fs::read_link(&whole)?.into()),
            kind if kind.is_file() && about.nlink() == 1 => Kind::File { bytes: about.len() },
            _ => Kind::Other,
        };

        let mut names = Vec::new();
        if kind == Kind::Folder {
            names = fs::read_dir(whole)?.map(|entry| Ok(entry?.file_name())).collect::<io::Result<_>>()?;
            names.sort_unstable();
        }
        self.0.push(Entry { path: path.into(), mode: about.mode(), kind });
        names.into_iter().try_for_each(|name| self.add(root, &path.join(name)))
    }
}
