//! Unpacks archives that are made here: right ones, hostile ones and damaged ones.

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use flate2::Compression;
use flate2::write::GzEncoder;
use regatta_os::container::Owner;
use ring::digest::{SHA256, digest};
use serde_json::json;
use tar::EntryType::{self, Directory, Link, Regular, Symlink};
use tar::Header;

use super::find::in_archive;
use super::store::Store;
use super::{Image, ImageError};
use crate::fault::capture::hex;

/// A path, and the content of a file or the target of a link.
type Entry<'a> = (EntryType, &'a str, &'a str);

struct Cache {
    folder: tempfile::TempDir,
    store: Store,
}

impl Cache {
    fn new(bytes_max: u64) -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        let store = Store { folder: folder.path().join("cache"), bytes_max };
        fs::create_dir(&store.folder).expect("a folder");
        Self { folder, store }
    }

    fn add(&self, archive: &[u8]) -> Result<Image, ImageError> {
        let path = self.folder.path().join(hex(digest(&SHA256, archive).as_ref()));
        fs::write(&path, archive).expect("it is written");
        in_archive(&self.store, &path, None).map(|image| image.expect("any tag will do"))
    }
}

/// The library refuses to write a path that leaves the archive, so this fills in the header itself.
fn header(kind: EntryType, path: &str, target: &str, bytes: u64) -> Header {
    let mut header = Header::new_gnu();
    header.as_old_mut().name[..path.len()].copy_from_slice(path.as_bytes());
    header.set_link_name_literal(target).expect("it is short");
    header.set_entry_type(kind);
    header.set_mode(0o4555);
    header.set_uid(if path.starts_with("home/") { 7 } else { 0 });
    header.set_gid(0);
    header.set_mtime(1_000);
    header.set_size(bytes);
    header.set_cksum();
    header
}

fn layer(entries: &[Entry<'_>]) -> Vec<u8> {
    let mut layer = tar::Builder::new(Vec::new());
    for &(kind, path, text) in entries {
        let (content, target) = if kind == Regular { (text, "") } else { ("", text) };
        layer.append(&header(kind, path, target, content.len() as u64), content.as_bytes()).expect("memory");
    }
    layer.into_inner().expect("memory")
}

/// `stored` makes the file of each layer.
fn archive_with(layers: &[Vec<u8>], architecture: &str, stored: fn(&[u8]) -> Vec<u8>) -> Vec<u8> {
    let checksums = layers.iter().map(|layer| format!("sha256:{}", hex(digest(&SHA256, layer).as_ref())));
    let rootfs = json!({ "diff_ids": Vec::from_iter(checksums) });
    let configuration =
        json!({ "architecture": architecture, "os": "linux", "config": { "Cmd": null }, "rootfs": rootfs });
    let names = Vec::from_iter((0..layers.len()).map(|index| index.to_string()));
    let manifest = json!([{ "Config": "config", "RepoTags": null, "Layers": names }]);

    let texts = [("config", configuration), ("manifest.json", manifest)]
        .map(|(name, it)| (name, it.to_string().into_bytes()));
    let mut archive = tar::Builder::new(Vec::new());
    for (name, bytes) in
        names.iter().map(String::as_str).zip(layers.iter().map(|layer| stored(layer))).chain(texts)
    {
        archive.append(&header(Regular, name, "", bytes.len() as u64), &bytes[..]).expect("memory");
    }
    archive.into_inner().expect("memory")
}

fn archive(layers: &[Vec<u8>]) -> Vec<u8> {
    archive_with(layers, HERE, <[u8]>::to_vec)
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).and_then(|()| encoder.finish()).expect("memory")
}

/// The paths of all files and links below a folder, in order.
fn files(folder: &Path, prefix: &str) -> Vec<String> {
    let mut all = Vec::new();
    for entry in fs::read_dir(folder).expect("a folder").flatten() {
        let name = format!("{prefix}{}", entry.file_name().to_string_lossy());
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            all.extend(files(&entry.path(), &format!("{name}/")));
        } else {
            all.push(name);
        }
    }
    all.sort();
    all
}

const HERE: &str = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };

#[test]
fn later_layers_replace_and_remove_what_earlier_ones_have_made() {
    let first = [
        (Regular, "a/old", ""),
        (Regular, "a/b/old", ""),
        (Regular, "c/old", ""),
        (Regular, "d/old", ""),
        (Regular, "e", "1"),
    ];
    let second = [
        // An opaque folder keeps what its own layer has, also ahead of the marker.
        (Regular, "a/b/new", ""),
        (Regular, "a/.wh..wh..opq", ""),
        (Regular, ".wh.c", ""),
        (Regular, "./d", ""),
        (Regular, "e", "2"),
        (Link, "f", "e"),
        (Directory, "home/app/", ""),
    ];
    let layers = [layer(&first), layer(&second)];
    let cache = Cache::new(u64::MAX);
    let image = cache.add(&gzip(&archive_with(&layers, HERE, gzip))).expect("it is right");

    assert_eq!(files(&image.root(), ""), ["a/b/new", "d", "e", "f"]);
    let linked = fs::metadata(image.root().join("f")).expect("it is there");
    assert_eq!((linked.len(), linked.nlink(), linked.mtime(), linked.mode() & 0o7777), (1, 2, 1_000, 0o555));
    let owners = ["/home", "/home/app", "/home/app/new"].map(|path| image.owners.of(path.as_ref()));
    assert_eq!(owners, [0, 7, 7].map(|user| Owner { user, group: 0 }));
    assert_eq!(cache.add(&archive(&layers)).expect("it is right").digest(), image.digest());
}

#[test]
fn no_entry_leaves_the_folder_of_its_image() {
    let cache = Cache::new(u64::MAX);
    let outside = cache.folder.path().join("outside");
    fs::create_dir(&outside).and_then(|()| fs::write(outside.join("file"), "own")).expect("it is written");
    let before = fs::metadata(&outside).expect("it is there");
    let [folder, file] = [&outside, &outside.join("file")].map(|path| path.to_string_lossy().into_owned());

    let hostile: [&[Entry<'_>]; 9] = [
        &[(Regular, "../../../outside/file", "")],
        &[(Regular, &file, "")],
        &[(Symlink, "a", &folder), (Regular, "a/file", ""), (Regular, "a/new", "")],
        &[(Symlink, "a", "../../../outside"), (Regular, "a/.wh.file", ""), (Regular, "a/.wh..wh..opq", "")],
        &[(Symlink, "a", &file), (Regular, "a", "")],
        &[(Symlink, "a", &folder), (Directory, "a/", "")],
        &[(Link, "a", &file)],
        &[(Symlink, "a", &folder), (Link, "b", "a/file")],
        &[(Regular, ".wh...", ""), (Regular, ".wh.", "")],
    ];
    for entries in hostile {
        let _unpacked_or_refused = cache.add(&archive(&[layer(entries)]));
        let [folder, file] = [&folder, &file].map(|path| fs::metadata(path).expect("it is still there"));
        assert_eq!(
            (folder.mode(), folder.mtime(), file.len(), file.nlink()),
            (before.mode(), before.mtime(), 3, 1),
            "{entries:?}"
        );
        assert_eq!(files(&outside, ""), ["file"], "{entries:?}");
    }
}

#[test]
fn a_bad_archive_is_refused_with_its_cause_and_leaves_nothing() {
    let layers = [layer(&[(Regular, "file", "content")])];
    let right = archive(&layers);
    let huge = header(Regular, "huge", "", 9 << 30).as_bytes().to_vec();
    let long_name =
        [header(EntryType::GNULongName, "name", "", 4 << 20).as_bytes(), &vec![b'a'; 4 << 20][..]].concat();

    for (bytes, cause) in [
        (Vec::new(), "no archive of images"),
        (b"some text\n".repeat(100), "no archive of images"),
        (gzip(&b"some text\n".repeat(100)), "no archive of images"),
        (layers[0].clone(), "no archive of images"),
        (right[..1_000].to_vec(), "its archive ends within `0`"),
        (gzip(&right)[..150].to_vec(), "is damaged"),
        (
            archive_with(&layers, HERE, |layer| [&layer[..512], b"changed", &layer[519..]].concat()),
            "does not match its checksum",
        ),
        (archive_with(&layers, HERE, |_| vec![0x28, 0xb5, 0x2f, 0xfd]), "zstd"),
        (archive_with(&layers, "s390x", <[u8]>::to_vec), "built for linux/s390x"),
        (archive(&[layer(&[(Symlink, "a", "a"), (Regular, "a/b", "")])]), "cannot be unpacked"),
        (archive(&[long_name]), "too long"),
        (archive(std::slice::from_ref(&huge)), "more than 8 GiB"),
        (gzip(&huge), "more than 8 GiB"),
        (huge, "more than 8 GiB"),
    ] {
        let cache = Cache::new(u64::MAX);
        let error = cache.add(&bytes).expect_err(cause).to_string();
        assert!(error.contains(cause), "{cause} in {error}");
        assert_eq!(fs::read_dir(&cache.store.folder).expect("a folder").count(), 0, "{cause}");
    }
}

#[test]
fn a_full_cache_gives_up_the_oldest_image_that_is_not_in_use() {
    // Each takes one block.
    let cache = Cache::new(4096);
    let add = |content| cache.add(&archive(&[layer(&[(Regular, "file", content)])])).expect("it is right");
    let held = add("held");
    let unused = add("unused").root();
    let newest = add("newest");
    assert_eq!([held.root(), unused, newest.root()].map(|root| root.exists()), [true, false, true]);
}
