//! Directories and folders of earlier and later releases, and of other editors. The fixtures are in `tests/released`.
//!
//! Everything happens on the day on which the fixtures were made, so they never expire.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use tempfile::TempDir;

use super::*;
use crate::cluster::trust::calendar::{system_time, unix_seconds};
use crate::cluster::trust::{
    CertificateError, ClusterCa, Identity, IdentityError, IssueOptions, Role, files,
};

/// A few hours after the fixtures were made.
fn then() -> SystemTime {
    system_time(1_798_237_000)
}

/// The contents of all files below a folder, by their relative paths.
fn contents(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut all = BTreeMap::new();
    for entry in fs::read_dir(dir).expect("a folder") {
        let name = PathBuf::from(entry.expect("an entry").file_name());
        let path = dir.join(&name);
        if path.is_dir() {
            all.extend(contents(&path).into_iter().map(|(below, bytes)| (name.join(below), bytes)));
        } else {
            all.insert(name, fs::read(path).expect("a file"));
        }
    }
    all
}

/// A copy of fixtures, as `save` saves their text. Git keeps no modes, so the copy also makes the keys private.
fn copy(fixtures: &str, save: impl Fn(&str) -> Vec<u8>) -> TempDir {
    let dir = tempfile::tempdir().expect("a folder");
    for (name, bytes) in
        contents(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released").join(fixtures))
    {
        let path = dir.path().join(name);
        files::make_dir(path.parent().expect("a folder")).expect("created");
        files::write_new(&path, "", files::SECRET).expect("created");
        fs::write(path, save(&String::from_utf8(bytes).expect("text"))).expect("written");
    }
    dir
}

fn unchanged(text: &str) -> Vec<u8> {
    text.into()
}

fn load(dir: &TempDir, folder: &str) -> Identity {
    Identity::load(dir.path().join(folder)).expect("loaded")
}

fn open(dir: &TempDir) -> CaDirectory {
    let mut ca = CaDirectory::open(dir).expect("opened");
    ca.now = then();
    ca
}

fn admits(node: &Identity, peer: &Identity) -> Result<(), CertificateError> {
    node.peer(&peer.chain())?;
    node.roots().admit(&peer.chain(), unix_seconds(then()))
}

#[test]
fn the_ca_and_the_identities_of_the_first_release_still_work() {
    let dir = copy("d55e2d3", unchanged);
    let ca = ClusterCa::load(dir.path().join("ca")).expect("loaded");
    let old = load(&dir, "london");
    let new =
        ca.issue_with("paris", &IssueOptions { at: then(), ..IssueOptions::default() }).expect("issued");
    assert_eq!((admits(&old, &new), admits(&new, &old)), (Ok(()), Ok(())));

    let shared = load(&dir, "shared");
    assert_eq!((shared.is_shared(), shared.check(then())), (true, Ok(())));
}

#[test]
fn the_directory_of_a_release_opens_whole_however_it_was_saved() {
    let editors: [fn(&str) -> Vec<u8>; 5] = [
        unchanged,
        |text| text.replace('\n', "\r\n").into(),
        |text| text.replace('\n', "\r").into(),
        |text| format!("\u{feff}{text}").into(),
        |text| {
            format!("\u{feff}{text}")
                .replace('\n', "\r\n")
                .encode_utf16()
                .flat_map(u16::to_le_bytes)
                .collect()
        },
    ];
    for (editor, save) in editors.into_iter().enumerate() {
        let dir = copy("9403cfb/certs", save);
        let london = load(&dir, "nodes/london");
        let holders = open(&dir).holders();
        let holders: Vec<_> = holders
            .iter()
            .map(|holder| (holder.name.as_str(), holder.role, holder.revoked_at.is_some()))
            .collect();
        assert_eq!(
            holders,
            [("london", Role::Node, false), ("ops", Role::Operator, false), ("tokyo", Role::Node, true)],
            "editor {editor}"
        );

        let paris = ["paris".parse().expect("a name")];
        open(&dir).issue(Role::Node, &paris, IssueOptions::default().valid_for).expect("issued");
        assert_eq!(admits(&london, &load(&dir, "nodes/paris")), Ok(()), "editor {editor}");
        assert_eq!(load(&dir, "nodes/london").summary(), london.summary(), "editor {editor}");
    }
}

#[test]
fn the_numbered_files_of_a_release_open_whole_and_stay_as_they_are() {
    let dir = copy("c8fd2e4f/certs", unchanged);
    let mut ca = CaDirectory::open(&dir).expect("opened");
    // These fixtures are a day younger than the others.
    ca.now = system_time(1_798_340_000);

    let holders = ca.holders();
    let revoked = holders.iter().filter(|holder| holder.revoked_at.is_some());
    assert_eq!(holders.len(), 4);
    assert_eq!(revoked.map(|holder| holder.name.as_str()).collect::<Vec<_>>(), ["tokyo"]);
    assert_eq!(ca.renew(&[]).expect("nothing is due"), []);

    let paris = ["paris".parse().expect("a name")];
    ca.issue(Role::Node, &paris, IssueOptions::default().valid_for).expect("issued");
    for (node, peer) in [("nodes/london", "nodes/paris"), ("nodes/paris", "operators/ops")] {
        let admitted = load(&dir, node).roots().admit(&load(&dir, peer).chain(), unix_seconds(ca.now));
        assert_eq!(admitted, Ok(()), "{node} and {peer}");
    }
}

#[test]
fn an_upgrade_changes_no_folder_so_nothing_is_copied_to_the_nodes_again() {
    let dir = copy("9403cfb/certs", unchanged);
    assert_eq!(open(&dir).renew(&[]).expect("nothing is due"), []);
}

#[test]
fn new_files_have_their_version() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut ca = CaDirectory::create(&dir, "main".parse().expect("a name")).expect("created");
    ca.issue(Role::Node, &["a".parse().expect("a name")], IssueOptions::default().valid_for).expect("issued");
    Identity::generate().and_then(|shared| shared.save(dir.path().join("shared"))).expect("saved");

    let first_line = |file: &str| {
        let text = fs::read_to_string(dir.path().join(file)).expect("a file");
        text.lines().next().expect("a line").to_owned()
    };
    assert_eq!(first_line("issued.txt"), "# format: regatta.ca/1");
    for file in ["ca/ca.pem", "nodes/a/node.pem", "shared/node.pem"] {
        assert_eq!(first_line(file), "# format: regatta.identity/1", "{file}");
    }
}

#[test]
fn a_directory_with_a_file_of_a_later_release_is_refused_by_name_and_left_alone() {
    for (file, format) in [
        ("issued.txt", "regatta.ca/2"),
        ("ca/ca.pem", "regatta.identity/2"),
        ("nodes/london/node.pem", "regatta.identity/10"),
    ] {
        let dir = copy("9403cfb/certs", unchanged);
        let path = dir.path().join(file);
        fs::write(&path, format!("# format: {format}\nsomething else\n")).expect("written");
        let before = contents(dir.path());

        let Err(CaDirectoryError::Identity(IdentityError::Format(later))) = CaDirectory::open(&dir) else {
            panic!("{file} is not refused for its format");
        };
        assert_eq!((later.path, later.found.as_str()), (path, format));
        assert_eq!(contents(dir.path()), before);
    }
}

#[test]
fn a_later_directory_with_other_folders_is_not_taken_for_an_empty_one() {
    let dir = tempfile::tempdir().expect("a folder");
    fs::write(dir.path().join("issued.txt"), "# format: regatta.ca/2\n").expect("written");
    for opened in [CaDirectory::open(&dir), CaDirectory::create(&dir, "main".parse().expect("a name"))] {
        assert!(matches!(opened, Err(CaDirectoryError::Identity(IdentityError::Format(_)))), "{opened:?}");
    }
    assert_eq!(contents(dir.path()).len(), 1);
}

#[test]
fn an_identity_of_a_later_release_is_refused_for_its_format_and_not_for_a_missing_file() {
    let dir = tempfile::tempdir().expect("a folder");
    fs::write(dir.path().join("node.pem"), "# format: regatta.identity/2\n").expect("written");
    let error = Identity::load(&dir).expect_err("it is refused").to_string();
    let expected =
        "node.pem has the format regatta.identity/2, and this build reads formats up to regatta.identity/1";
    assert!(error.contains(expected), "{error}");
}
