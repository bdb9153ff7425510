//! A directory over time, and after interruptions.

use std::fs;
use std::time::{Duration, SystemTime};

use regatta_proto::id::NodeName;
use tempfile::TempDir;

use super::*;
use crate::cluster::trust::calendar::unix_seconds;
use crate::cluster::trust::{CA_VALID_FOR, CertificateError, Identity, NODE_VALID_FOR, Role};

fn names(text: &str) -> Vec<NodeName> {
    text.split(' ').map(|name| name.parse().expect("a name")).collect()
}

/// A directory with the nodes `a` and `b`.
fn directory() -> TempDir {
    let dir = tempfile::tempdir().expect("a folder");
    let mut ca = CaDirectory::create(&dir, "main".parse().expect("a name")).expect("created");
    ca.issue(Role::Node, &names("a b"), NODE_VALID_FOR).expect("issued");
    dir
}

fn open(dir: &TempDir) -> CaDirectory {
    CaDirectory::open(dir).expect("opened")
}

fn open_after(dir: &TempDir, time: Duration) -> CaDirectory {
    let mut ca = open(dir);
    ca.now += time;
    ca
}

fn load(dir: &TempDir, name: &str) -> Identity {
    Identity::load(dir.path().join("nodes").join(name)).expect("loaded")
}

fn admits(node: &Identity, peer: &Identity) -> Result<(), CertificateError> {
    node.roots().admit(&peer.chain(), unix_seconds(SystemTime::now()))
}

#[test]
fn a_folder_does_not_load_with_an_older_list_or_none_and_a_renewal_mends_it() {
    let dir = directory();
    let (folder, serial) = (dir.path().join("nodes/a"), load(&dir, "a").certificate().serial);
    let list = folder.join("crl.pem");
    let older = fs::read(&list).expect("a list");
    open(&dir).revoke(&names("b")).expect("revoked");

    for (content, reason) in [
        (Some(older), "crl.pem is out of date: it revokes 0 certificates, and the CA has revoked 1"),
        (None, "it is missing, and a folder of `regatta ca` must have one"),
    ] {
        content.map_or_else(|| fs::remove_file(&list), |bytes| fs::write(&list, bytes)).expect("changed");
        let error = Identity::load(&folder).expect_err(reason).to_string();
        assert!(error.contains(reason), "{error}");

        assert_eq!(open(&dir).renew(&[]).expect("mended").len(), 1);
        assert_eq!(load(&dir, "a").certificate().serial, serial, "the certificate stays");
    }
}

#[test]
fn renewal_is_due_between_half_and_two_thirds_of_the_lifetime_and_changes_the_key() {
    let dir = directory();
    let before = load(&dir, "a");
    let renewed = |time| open_after(&dir, time).renew(&[]).expect("renewed").len();
    assert_eq!(renewed(NODE_VALID_FOR * 49 / 100), 0);
    assert_eq!(renewed(NODE_VALID_FOR * 2 / 3), 2);
    assert_eq!(renewed(NODE_VALID_FOR * 2 / 3), 0);
    assert_ne!(load(&dir, "a").key(), before.key());
    for days in [9, 19, 29] {
        assert_eq!(renewed(NODE_VALID_FOR * days), 2);
    }
    let ledger = fs::read_to_string(dir.path().join("issued.txt")).expect("a file");
    let entries = ledger.lines().filter(|line| !line.starts_with('#'));
    assert_eq!(entries.count(), 2 * 3, "all but two expired certificates are forgotten: {ledger}");
}

#[test]
fn a_renewal_with_a_clock_that_is_ahead_is_repeated_and_hides_no_certificate_from_a_revocation() {
    let dir = directory();
    let in_use = load(&dir, "b");
    open_after(&dir, NODE_VALID_FOR * 30).renew(&[]).expect("renewed");
    assert!(matches!(admits(&in_use, &load(&dir, "a")), Err(CertificateError::NotYetValid { .. })));

    assert_eq!(open(&dir).renew(&[]).expect("renewed").len(), 2);
    assert_eq!(admits(&in_use, &load(&dir, "a")), Ok(()));

    open(&dir).revoke(&names("b")).expect("revoked");
    assert!(matches!(admits(&load(&dir, "a"), &in_use), Err(CertificateError::Revoked { .. })));
}

#[test]
fn a_revocation_covers_earlier_certificates_of_both_cas_and_outlasts_a_new_one() {
    let dir = directory();
    let of_old_ca = load(&dir, "b");
    for step in [RotationStep::Prepare, RotationStep::Activate] {
        assert_eq!(open(&dir).rotate().expect("rotated"), step);
    }
    let of_new_ca = load(&dir, "b");
    open(&dir).revoke(&names("b")).expect("revoked");
    assert!(matches!(open(&dir).renew(&names("b")), Err(CaDirectoryError::Revoked(_))));
    open_after(&dir, NODE_VALID_FOR).renew(&[]).expect("renewed");
    assert!(!dir.path().join("nodes/b").exists());

    open(&dir).issue(Role::Node, &names("b"), NODE_VALID_FOR).expect("issued");
    assert_eq!(admits(&load(&dir, "a"), &load(&dir, "b")), Ok(()));
    for revoked in [of_old_ca, of_new_ca] {
        assert!(matches!(admits(&load(&dir, "a"), &revoked), Err(CertificateError::Revoked { .. })));
    }
}

#[test]
fn nodes_that_are_one_step_of_a_rotation_apart_admit_each_other() {
    let dir = directory();
    let first = load(&dir, "b");
    for step in [RotationStep::Prepare, RotationStep::Activate, RotationStep::Retire] {
        let behind = load(&dir, "b");
        assert_eq!(open(&dir).rotate().expect("rotated"), step);
        let ahead = load(&dir, "a");
        assert_eq!((admits(&ahead, &behind), admits(&behind, &ahead)), (Ok(()), Ok(())), "{step:?}");
    }
    assert!(matches!(admits(&load(&dir, "a"), &first), Err(CertificateError::Issuer { .. })));
    assert_eq!(fs::read_dir(&dir).expect("a folder").count(), 3, "the old key is gone");
}

#[test]
fn an_interrupted_step_is_completed_before_the_next_is_taken() {
    let dir = directory();
    let old = open(&dir).ca().name();
    open(&dir).rotate().expect("prepared");
    fs::rename(dir.path().join("ca"), dir.path().join("old-ca")).expect("moved");
    fs::write(dir.path().join("nodes/a/node-key.tmp"), "half").expect("written");
    assert_eq!(open(&dir).rotate().expect("rotated"), RotationStep::Activate);
    assert_ne!(load(&dir, "a").certificate().issuer, old);
}

#[test]
fn a_folder_stays_usable_if_one_of_its_files_cannot_be_written() {
    let dir = directory();
    let before = load(&dir, "a").summary();
    fs::create_dir(dir.path().join("nodes/a/node-key.tmp")).expect("an obstacle");

    open(&dir).renew(&names("a")).expect_err("the key cannot be written");
    assert_eq!(load(&dir, "a").summary(), before);
    assert!(!dir.path().join("nodes/a/node.tmp").exists());
}

#[test]
fn an_expired_ca_is_replaced_in_one_step() {
    let dir = directory();
    let mut ca = open_after(&dir, CA_VALID_FOR + NODE_VALID_FOR);
    assert!(matches!(ca.renew(&[]), Err(CaDirectoryError::Expired { .. })));
    assert_eq!(ca.rotate().expect("rotated"), RotationStep::Retire);
    assert_eq!(load(&dir, "a").check(ca.now), Ok(()));
}

#[test]
fn a_mistake_changes_nothing() {
    let dir = directory();
    let path = dir.path().join("issued.txt");
    let state =
        || (fs::read_to_string(&path).expect("a file"), load(&dir, "a").summary(), open(&dir).ca().name());
    let before = state();
    let created = CaDirectory::create(&dir, "main".parse().expect("a name"));
    assert!(matches!(created, Err(CaDirectoryError::Exists(_))));
    assert!(matches!(open(&dir).revoke(&names("b x")), Err(CaDirectoryError::Unknown(_))));
    let issued = open(&dir).issue(Role::Operator, &names("x a"), NODE_VALID_FOR);
    assert!(matches!(issued, Err(CaDirectoryError::Role { .. })));
    assert_eq!(state(), before);
    fs::write(&path, &before.0[..before.0.len() - 2]).expect("written");
    assert!(matches!(CaDirectory::open(&dir), Err(CaDirectoryError::Ledger { line: 4, .. })));
}

#[test]
fn a_record_that_has_lost_lines_undoes_no_revocation_and_hides_no_holder() {
    let dir = directory();
    let path = dir.path().join("issued.txt");
    let backup = fs::read_to_string(&path).expect("a file");
    let revoked = load(&dir, "b");
    open(&dir).revoke(&names("b")).expect("revoked");

    for (text, unrecorded) in [("", 1), (&*backup, 0)] {
        fs::write(&path, text).expect("written");
        assert_eq!(open(&dir).unrecorded().len(), unrecorded);

        let renewed = open(&dir).renew(&[]).map(drop);
        let issued = open(&dir).issue(Role::Node, &names("c"), NODE_VALID_FOR).map(drop);
        let rotated = open(&dir).rotate().map(drop);
        for result in [renewed, issued, rotated] {
            assert!(matches!(result, Err(CaDirectoryError::RevocationLost { .. })), "{result:?}");
        }
        assert_eq!((fs::read_to_string(&path).expect("a file"), open(&dir).rotation()), (text.into(), None));
    }

    open(&dir).revoke(&names("b")).expect("the remedy works");
    open(&dir).renew(&[]).expect("renewed");
    assert!(matches!(admits(&load(&dir, "a"), &revoked), Err(CertificateError::Revoked { .. })));
}

#[test]
fn revoking_one_name_again_gives_no_other_revoked_name_a_certificate() {
    let dir = directory();
    open(&dir).issue(Role::Node, &names("c"), NODE_VALID_FOR).expect("issued");
    let path = dir.path().join("issued.txt");
    let backup = fs::read_to_string(&path).expect("a file");
    open(&dir).renew(&names("b c")).expect("renewed");
    open(&dir).revoke(&names("b c")).expect("revoked");
    fs::write(&path, &backup).expect("written");

    let refused = open(&dir).revoke(&names("b"));
    assert!(
        matches!(&refused, Err(CaDirectoryError::MayBeRevoked(name)) if name.as_str() == "c"),
        "{refused:?}"
    );
    assert_eq!(fs::read_to_string(&path).expect("a file"), backup);

    open(&dir).revoke(&names("b c")).expect("the remedy works");
    open(&dir).renew(&[]).expect("renewed");
    assert!(!dir.path().join("nodes/c").exists());
}

#[test]
fn revoking_again_mends_a_record_that_lacks_a_renewal_and_its_revocation() {
    let dir = directory();
    let path = dir.path().join("issued.txt");
    let backup = fs::read_to_string(&path).expect("a file");
    open(&dir).renew(&names("b")).expect("renewed");
    let renewed = load(&dir, "b");
    open(&dir).revoke(&names("b")).expect("revoked");
    fs::write(&path, backup).expect("written");

    let refused = open(&dir).renew(&[]);
    assert!(matches!(refused, Err(CaDirectoryError::RevocationLost { .. })), "{refused:?}");

    open(&dir).revoke(&names("b")).expect("the remedy works");
    open(&dir).renew(&[]).expect("renewed");
    assert!(matches!(admits(&load(&dir, "a"), &renewed), Err(CertificateError::Revoked { .. })));
}
