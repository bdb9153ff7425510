//! Keeps the results of `setup` between runs, in a folder that only its user can read.
//!
//! An entry is one file: a line of JSON, and then the archive of a data folder. It gets its name when it is complete, and a run
//! keeps it open. So another run may replace or remove it at any time.

use std::cmp::Reverse;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use super::archive::Listing;
use super::inputs::Stamp;

/// Room for 25 new databases of PostgreSQL. The entries that were used longest ago give way.
const BYTES_MAX: u64 = 1 << 30;
const ENTRIES_MAX: usize = 256;
/// One entry must leave room for those of other nodes.
pub(super) const ENTRY_BYTES_MAX: u64 = BYTES_MAX / 4;
const EXTENSION: &str = "setup";

pub(super) struct Cache(PathBuf);

/// The first line of an entry.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Summary {
    /// The paths of the host that the commands have used.
    pub(super) inputs: Vec<(Stamp, OsString)>,
    /// Those files, as a stored run records them.
    pub(super) checksums: Vec<(String, String)>,
    /// What they have left; `None` if each run has to run them itself.
    pub(super) listing: Option<Listing>,
    /// In virtual time.
    pub(super) duration: Duration,
    /// Their lines, without times.
    pub(super) log: Vec<String>,
}

pub(super) struct Entry {
    pub(super) summary: Summary,
    file: File,
    archive_at: u64,
}

impl Cache {
    pub(super) fn open() -> io::Result<Self> {
        crate::cache::folder("setups").map(Self)
    }

    /// The entry with this key, if it is whole and none of its inputs has changed.
    pub(super) fn find(&self, key: &str) -> Option<Entry> {
        let file = File::open(self.path(key)).ok()?;
        let mut line = String::new();
        let archive_at = BufReader::new(&file).read_line(&mut line).ok()? as u64;
        let summary: Summary = serde_json::from_str(&line).ok()?;

        let is_whole =
            file.metadata().ok()?.len() == archive_at + summary.listing.as_ref().map_or(0, Listing::bytes);
        let is_current = summary.inputs.iter().all(|(stamp, path)| Stamp::of(Path::new(path)) == *stamp);
        (is_whole && is_current).then(|| {
            let _gives_way_sooner = file.set_modified(SystemTime::now());
            Entry { summary, file, archive_at }
        })
    }

    /// Keeps other runs from making the same entry, until the result is dropped. Keys share the locks, which are never removed.
    pub(super) fn lock(&self, key: &str) -> io::Result<File> {
        let lock = File::create(self.0.join(&key[..1]).with_extension("lock"))?;
        lock.lock()?;
        Ok(lock)
    }

    /// Makes an entry of a data folder. Later runs find it if it `is_lasting`. The caller holds the [lock](Self::lock).
    pub(super) fn add(
        &self,
        key: &str,
        summary: Summary,
        folder: &Path,
        is_lasting: bool,
    ) -> io::Result<Entry> {
        // The next holder of the lock overwrites what a killed run has left.
        let draft = self.0.join(&key[..1]).with_extension("draft");
        let mut file = File::options().read(true).write(true).create(true).truncate(true).open(&draft)?;
        let line = serde_json::to_string(&summary)? + "\n";
        file.write_all(line.as_bytes())?;
        summary.listing.iter().try_for_each(|listing| listing.pack(folder, &file))?;

        if is_lasting {
            file.sync_data()?;
            fs::rename(draft, self.path(key))?;
            self.trim()?;
        } else {
            fs::remove_file(draft)?;
        }
        Ok(Entry { summary, file, archive_at: line.len() as u64 })
    }

    fn trim(&self) -> io::Result<()> {
        let paths = fs::read_dir(&self.0)?.flatten().map(|entry| entry.path());
        let paths = paths.filter(|path| path.extension().is_some_and(|it| it == EXTENSION));
        let mut entries: Vec<_> = paths.filter_map(|path| Some((path.metadata().ok()?, path))).collect();
        entries.sort_by_key(|(about, _)| Reverse(about.modified().ok()));

        let mut bytes = 0;
        for (newer, (about, path)) in entries.into_iter().enumerate() {
            bytes += about.len();
            if newer >= ENTRIES_MAX || bytes > BYTES_MAX {
                let _another_run_was_first = fs::remove_file(path);
            }
        }
        Ok(())
    }

    fn path(&self, key: &str) -> PathBuf {
        self.0.join(key).with_extension(EXTENSION)
    }
}

impl Entry {
    /// Fills an empty data folder.
    pub(super) fn restore(&self, folder: &Path) -> io::Result<()> {
        (&self.file).seek(SeekFrom::Start(self.archive_at))?;
        self.summary.listing.iter().try_for_each(|listing| listing.unpack(&self.file, folder))
    }
}

#[cfg(test)]
mod tests {
    use std::fs::DirBuilder;
    use std::os::unix::fs::{DirBuilderExt as _, symlink};

    use super::*;

    #[test]
    fn an_entry_restores_its_folder_until_it_is_cut_short() -> io::Result<()> {
        let root = tempfile::tempdir()?;
        let cache = Cache(root.path().to_owned());
        let [data, copy] = ["data", "copy"].map(|name| root.path().join(name));
        DirBuilder::new().recursive(true).mode(0o750).create(data.join("empty"))?;
        fs::write(data.join("a"), "first")?;
        fs::write(data.join("b"), "second")?;
        symlink("nowhere", data.join("link"))?;

        let summary = Summary { listing: Some(Listing::of(&data)?), ..Summary::default() };
        let added = cache.add("key", summary, &data, true)?;
        cache.find("key").expect("it was added").restore(&copy)?;
        assert_eq!(Listing::of(&copy)?, Listing::of(&data)?);
        assert_eq!(fs::read(copy.join("b"))?, b"second");

        added.file.set_len(added.archive_at + 1)?;
        assert!(cache.find("key").is_none());
        Ok(())
    }

    #[test]
    fn the_oldest_entries_give_way() -> io::Result<()> {
        let root = tempfile::tempdir()?;
        let cache = Cache(root.path().to_owned());
        for (key, seconds) in [("older", 1), ("old", 2)] {
            let file = File::create(cache.path(key))?;
            file.set_len(BYTES_MAX / 2)?;
            file.set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(seconds))?;
        }

        cache.add("new", Summary::default(), root.path(), true)?;
        assert_eq!(["older", "old", "new"].map(|key| cache.path(key).exists()), [false, true, true]);
        Ok(())
    }
}
