//! The model by itself: what it may lose, and that it follows a real folder.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use regatta_types::FileSystem;
use regatta_types::random::Random;

use super::content::Content;
use super::disk::{Disk, Inode, Origin, WHOLE};
use super::names::Entry;
use super::pages::{PAGE, Pages, SECTOR};
use super::survival::Survival;
use super::tree::{Body, Tree};

fn bytes(pages: &Pages) -> Vec<u8> {
    let all = (0..pages.len.div_ceil(PAGE)).flat_map(|index| pages.page(index));
    all.copied().take(pages.len as usize).collect()
}

/// A sector of a file, which is zeros behind the file's end.
fn sector(file: &[u8], index: usize) -> Vec<u8> {
    let mut sector = file.chunks(SECTOR as usize).nth(index).unwrap_or_default().to_vec();
    sector.resize(SECTOR as usize, 0);
    sector
}

fn cut(content: &mut Content, file_system: FileSystem, random: &mut Random) -> Vec<u8> {
    content.cut_power(Survival::draw(content.unsynced_changes(), random), file_system, random);
    bytes(content.visible())
}

#[test]
fn after_a_cut_each_sector_has_a_content_that_it_has_had_since_the_last_sync() {
    for seed in 0..500 {
        let mut random = Random::new(seed);
        let mut content = Content::default();
        let mut file = Vec::new();
        let mut versions = vec![Vec::new()];
        for byte in 1..=12 {
            let offset = random.below(3 * PAGE) as usize;
            match random.below(6) {
                0 => {
                    content.sync(&WHOLE);
                    versions.clear();
                }
                1 => {
                    content.resize(offset as u64);
                    file.resize(offset, 0);
                }
                _ => {
                    let written = vec![byte; 1 + random.below(2 * PAGE) as usize];
                    content.write(offset as u64, &written);
                    file.resize(file.len().max(offset + written.len()), 0);
                    file[offset..][..written.len()].copy_from_slice(&written);
                }
            }
            assert_eq!(bytes(content.visible()), file, "seed {seed}");
            versions.push(file.clone());
        }

        let left = cut(&mut content, FileSystem::Linux, &mut random);
        let lengths: BTreeSet<usize> = versions.iter().map(Vec::len).collect();
        let is_torn = left.len().is_multiple_of(SECTOR as usize)
            && lengths.range(..left.len()).next().and(lengths.range(left.len()..).next()).is_some();
        assert!(lengths.contains(&left.len()) || is_torn, "seed {seed}: {} of {lengths:?}", left.len());

        // A truncation within a sector zeroes the rest of it, whichever version has arrived.
        let is_from = |left: &[u8], version: &[u8]| {
            let rest = left.iter().zip(version).skip_while(|(left, version)| left == version);
            let is_truncated = lengths.len() > 1 && rest.clone().all(|(left, _)| *left == 0);
            rest.count() == 0 || is_truncated
        };
        for (index, left) in left.chunks(SECTOR as usize).enumerate() {
            assert!(
                versions.iter().any(|it| is_from(left, &sector(it, index))),
                "seed {seed}, sector {index}"
            );
        }
    }
}

/// All that cuts leave of a synced `old` after these changes.
fn outcomes(file_system: FileSystem, change: impl Fn(&mut Content)) -> BTreeSet<Vec<u8>> {
    let outcome = |seed| {
        let mut content = Content::default();
        content.write(0, b"old");
        content.sync(&WHOLE);
        change(&mut content);
        cut(&mut content, file_system, &mut Random::new(seed))
    };
    (0..500).map(outcome).collect()
}

#[test]
fn an_append_is_lost_kept_or_zeros_and_only_posix_lets_it_end_within_a_sector() {
    let append = |content: &mut Content| content.write(3, b"ab");
    let linux = BTreeSet::from([&b"old"[..], b"old\0\0", b"oldab"].map(<[u8]>::to_vec));
    assert_eq!(outcomes(FileSystem::Linux, append), linux);
    assert!(outcomes(FileSystem::Posix, append).contains(&b"olda"[..]));
}

#[test]
fn a_length_that_was_set_arrives_whole_or_not_at_all() {
    let left = outcomes(FileSystem::Posix, |content| {
        content.write(0, b"new");
        content.resize(2 * PAGE);
    });
    assert_eq!(left.iter().map(Vec::len).collect::<BTreeSet<_>>(), [3, 2 * PAGE as usize].into());
    assert!(left.contains(&b"new"[..]), "a header can arrive before the length that it describes");
}

#[test]
fn the_sync_of_a_range_keeps_no_other_page() {
    let left = outcomes(FileSystem::Linux, |content| {
        content.write(0, b"new");
        content.write(PAGE, b"far");
        content.sync(&(PAGE..PAGE + 1));
    });
    assert!(left.iter().all(|file| file.ends_with(b"far")));
    assert_eq!(left.iter().map(|file| &file[..3]).collect::<BTreeSet<_>>(), [&b"new"[..], b"old"].into());
}

/// A real folder with its model, which is told of each call as the redefined functions tell it.
struct Folder {
    root: tempfile::TempDir,
    disk: Disk,
}

impl Folder {
    /// With the durable file `data`.
    fn new() -> Self {
        let root = tempfile::tempdir().expect("a folder");
        fs::create_dir(root.path().join("n")).expect("it is made");
        fs::write(root.path().join("n/data"), "synced").expect("it is written");
        Self { disk: Disk::mount(&root.path().join("n")).expect("it is read"), root }
    }

    fn entry(&self, name: &str) -> Option<Entry> {
        let path = self.root.path().join("n").join(name);
        let folder = self.disk.find(Inode::of(&fs::metadata(path.parent()?).ok()?))?;
        Some(Entry { folder, name: path.file_name()?.to_owned() })
    }

    /// Performs words such as `mv a b`.
    fn perform(&mut self, command: &str) {
        let words: Vec<&str> = command.split(' ').collect();
        let entries: Vec<Entry> = words[1..].iter().filter_map(|name| self.entry(name)).collect();
        let path = |at: usize| self.root.path().join("n").join(words[at]);
        let done = match words[0] {
            "mkdir" => fs::create_dir(path(1)),
            "mv" => fs::rename(path(1), path(2)),
            "ln" => fs::hard_link(path(1), path(2)),
            "rm" => fs::remove_file(path(1)),
            _ => fs::remove_dir(path(1)),
        };
        done.and_then(|()| self.disk.observe(&entries, Origin::Created)).expect(command);
    }
}

fn has_data(tree: &Tree) -> bool {
    tree.0.values().any(|item| matches!(&item.body, Body::Regular(pages) if bytes(pages) == b"synced"))
}

#[test]
fn no_order_of_arrival_loses_a_synced_file_that_was_only_moved() {
    for commands in [
        &["mkdir a", "mkdir a/b", "mv data a/b/data"][..],
        &["ln data other", "rm data"],
        &["mkdir a", "mv data a/data", "mv a/data moved", "rmdir a"],
        &["mkdir a", "mkdir a/b", "mv data a/b/data", "mv a/b b", "mv a b/a"],
    ] {
        let mut places = BTreeSet::new();
        for seed in 0..40 {
            let mut folder = Folder::new();
            commands.iter().for_each(|command| folder.perform(command));
            folder.disk.cut_power(FileSystem::Posix, &mut Random::new(seed));

            let left = folder.disk.tree();
            assert!(has_data(&left), "{commands:?}, seed {seed}: {left:?}");
            places.insert(Vec::from_iter(left.0.into_keys()));
        }
        assert!(places.len() > 2, "{commands:?} always leave {places:?}");
    }
}

#[test]
fn a_file_keeps_its_path_when_a_folder_with_another_link_to_it_is_moved_away() {
    let mut folder = Folder::new();
    ["mkdir backup", "ln data backup/copy", "mv backup ../elsewhere"]
        .into_iter()
        .for_each(|it| folder.perform(it));

    let inode = Inode::of(&fs::metadata(folder.root.path().join("n/data")).expect("it is there"));
    assert_eq!(folder.disk.name_of(folder.disk.find(inode).expect("it is known")), Path::new("data"));
}

#[test]
fn a_folder_that_is_changed_in_place_equals_what_the_cut_has_left() {
    let outline = |tree: Tree| {
        let body = |body| if let Body::Regular(pages) = body { Some(bytes(&pages)) } else { None };
        Vec::from_iter(tree.0.into_iter().map(|(path, item)| (path, body(item.body))))
    };
    for seed in 0..100 {
        let mut folder = Folder::new();
        let path = folder.root.path().join("n");
        ["mkdir a", "ln data a/link"].into_iter().for_each(|it| folder.perform(it));
        folder.disk.sync_all().expect("it is read");
        fs::write(path.join("data"), vec![7; seed * 100]).expect("it is written");
        for command in ["mv a b", "mkdir a", "mv data a/link", "mkdir data", "rm b/link"] {
            folder.perform(command);
        }

        folder.disk.refresh().expect("it is read");
        let before = folder.disk.tree();
        folder.disk.cut_power(FileSystem::Posix, &mut Random::new(seed as u64));
        folder.disk.tree().write_over(&before, &path).expect("it is changed");

        let real = Disk::mount(&path).expect("it is read");
        assert_eq!(outline(real.tree()), outline(folder.disk.tree()), "seed {seed}");
        let files = |disk: &Disk| BTreeSet::from_iter(disk.tree().0.values().map(|item| item.id)).len();
        assert_eq!(files(&real), files(&folder.disk), "seed {seed}: links stay links");
    }
}
