//! Issuing, and the way through files and back.

use std::fs;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use ring::rand::{SecureRandom, SystemRandom};

use super::super::authority::{CA_KEY_FILE, CA_VALID_FOR, ClusterCa, IssueOptions};
use super::super::template::SERIAL_BYTES;
use super::super::{FolderWatch, NodeCredentials, TlsConfigs};
use super::*;

/// The serial number, and the first and the last second of the period of validity.
fn read(der: &CertificateDer<'_>) -> (String, (i64, i64)) {
    let x509 = X509::parse(der).expect("a certificate");
    (certificate::hex(x509.serial), (x509.not_before, x509.not_after))
}

fn folder() -> PathBuf {
    let mut random = [0; 8];
    SystemRandom::new().fill(&mut random).expect("randomness");
    std::env::temp_dir().join(format!("regatta-identity-{:016x}", u64::from_ne_bytes(random)))
}

#[test]
fn an_issued_identity_knows_its_node_and_a_shared_one_knows_none() {
    let ca = ClusterCa::generate_for(ClusterName::new("blue").expect("a label")).expect("a CA");
    let london = ca.issue("london").expect("an identity");
    assert_eq!(london.node_name().map(NodeName::as_str), Some("london"));
    assert_eq!((london.cluster().as_str(), london.is_shared()), ("blue", false));
    let shared = Identity::generate().expect("an identity");
    assert_eq!((shared.node_name(), shared.cluster().as_str(), shared.is_shared()), (None, "main", true));
    assert_eq!(shared.peer(&shared.chain()).expect("itself").name, None);
    assert_eq!(london.peer(&[]), Err(CertificateError::Missing));
}

#[test]
fn a_name_that_is_no_label_or_is_reserved_is_not_issued() {
    let ca = ClusterCa::generate().expect("a CA");
    for bad in ["member", "", "London", "a.b", "-a"] {
        assert!(matches!(ca.issue(bad), Err(IdentityError::Name(_))), "{bad:?} was issued");
    }
}

#[test]
fn certificates_of_one_name_have_one_length_and_different_serials() {
    let ca = ClusterCa::generate().expect("a CA");
    let mut serials = Vec::new();
    let length = ca.issue("london").expect("an identity").chain()[0].len();
    for _ in 0..64 {
        let chain = ca.issue("london").expect("an identity").chain();
        assert_eq!(chain[0].len(), length);
        serials.push(read(&chain[0]).0);
    }
    assert!(serials.iter().all(|serial| serial.len() == 2 * SERIAL_BYTES));
    serials.sort();
    serials.dedup();
    assert_eq!(serials.len(), 64);
}

#[test]
fn a_certificate_begins_before_its_issue_and_ends_with_its_ca() {
    let ca = ClusterCa::generate().expect("a CA");
    let at = SystemTime::UNIX_EPOCH + Duration::from_secs(1_800_000_000);
    let options = IssueOptions { at, ..IssueOptions::default() };
    let chain = ca.issue_with("london", &options).expect("an identity").chain();
    assert_eq!(read(&chain[0]).1, (1_800_000_000 - 300, 1_800_000_000 + 86_400));

    let options = IssueOptions { valid_for: CA_VALID_FOR * 2, ..IssueOptions::default() };
    let chain = ca.issue_with("london", &options).expect("an identity").chain();
    assert_eq!(
        read(&chain[0]).1.1,
        read(&ca.issue("tokyo").expect("an identity").roots().certificates[0]).1.1
    );
}

#[test]
fn a_period_that_cannot_be_is_refused_and_never_panics() {
    let ca = ClusterCa::generate().expect("a CA");
    let with = |change: fn(&mut IssueOptions)| {
        let mut options = IssueOptions::default();
        change(&mut options);
        ca.issue_with("london", &options).map(drop)
    };
    let early = with(|options| options.backdate = Duration::MAX);
    assert!(matches!(early, Err(IdentityError::Validity(_))), "{early:?}");
    let late = with(|options| options.at += CA_VALID_FOR * 2);
    assert!(matches!(late, Err(IdentityError::Validity(_))), "{late:?}");
    let endless = with(|options| options.valid_for = Duration::MAX);
    assert!(matches!(endless, Err(IdentityError::Validity(_))), "{endless:?}");
}

#[test]
fn files_read_back_as_what_was_saved() {
    let dir = folder();
    let ca = ClusterCa::generate_for(ClusterName::new("blue").expect("a label")).expect("a CA");
    ca.save(dir.join("ca")).expect("saved");
    let again = ClusterCa::load(dir.join("ca")).expect("loaded");
    assert_eq!((again.cluster(), again.certificate_pem()), (ca.cluster(), ca.certificate_pem()));

    let tokyo = again.issue("tokyo").expect("an identity");
    tokyo.save(dir.join("tokyo")).expect("saved");
    let loaded = Identity::load(dir.join("tokyo")).expect("loaded");
    assert_eq!((loaded.node_name(), loaded.cluster()), (tokyo.node_name(), tokyo.cluster()));
    assert_eq!((loaded.chain(), &loaded.roots().certificates), (tokyo.chain(), &tokyo.roots().certificates));
    assert_eq!(loaded.key(), tokyo.key());

    let shared = Identity::generate().expect("an identity");
    shared.save(dir.join("shared")).expect("saved");
    assert!(Identity::load(dir.join("shared")).expect("loaded").is_shared());
    fs::remove_dir_all(dir).expect("removed");
}

#[cfg(unix)]
#[test]
fn keys_are_for_their_owner_alone() {
    use std::os::unix::fs::PermissionsExt;
    let dir = folder();
    let ca = ClusterCa::generate().expect("a CA");
    ca.save(&dir).expect("saved");
    ca.issue("london").expect("an identity").save(&dir).expect("saved beside the CA");
    for key in [CA_KEY_FILE, NODE_KEY_FILE] {
        let mode = fs::metadata(dir.join(key)).expect("a file").permissions().mode();
        assert_eq!(mode & 0o777, 0o600, "{key}");
    }
    let load_with = |mode| {
        for key in [CA_KEY_FILE, NODE_KEY_FILE] {
            fs::set_permissions(dir.join(key), fs::Permissions::from_mode(mode)).expect("changed");
        }
        [ClusterCa::load(&dir).err(), Identity::load(&dir).err()]
    };
    assert!(load_with(0o440).iter().all(Option::is_none));
    for error in load_with(0o644) {
        assert!(matches!(error, Some(IdentityError::KeyExposed { mode: 0o644, .. })), "{error:?}");
    }
    fs::remove_dir_all(dir).expect("removed");
}

#[test]
fn nothing_is_overwritten_and_nothing_is_half_written() {
    let dir = folder();
    let ca = ClusterCa::generate().expect("a CA");
    fs::create_dir_all(&dir).expect("a folder");
    fs::write(dir.join(ROOTS_FILE), "mine").expect("a file");
    let refused = ca.issue("london").expect("an identity").save(&dir);
    assert!(matches!(refused, Err(IdentityError::Exists { path }) if path.ends_with(ROOTS_FILE)));
    assert_eq!(fs::read_to_string(dir.join(ROOTS_FILE)).expect("there"), "mine");
    assert_eq!(fs::read_dir(&dir).expect("a folder").count(), 1);
    fs::remove_dir_all(dir).expect("removed");
}

#[test]
fn a_key_of_another_certificate_is_not_loaded() {
    let dir = folder();
    let ca = ClusterCa::generate().expect("a CA");
    ca.issue("london").expect("an identity").save(dir.join("a")).expect("saved");
    ca.issue("london").expect("an identity").save(dir.join("b")).expect("saved");
    fs::copy(dir.join("a").join(NODE_KEY_FILE), dir.join("b").join(NODE_KEY_FILE)).expect("copied");
    assert!(matches!(Identity::load(dir.join("b")), Err(IdentityError::KeyMismatch { .. })));
    fs::write(dir.join("b").join(NODE_FILE), "no PEM").expect("written");
    assert!(matches!(Identity::load(dir.join("b")), Err(IdentityError::Pem { .. })));
    fs::remove_dir_all(dir).expect("removed");
}

#[test]
fn files_with_comments_in_any_encoding_and_damaged_parts_are_loaded() {
    let dir = folder();
    let [london, tokyo] = ["london", "tokyo"].map(|name| {
        let ca = ClusterCa::generate().expect("a CA");
        ca.issue(name).expect("an identity")
    });
    london.save(&dir).expect("saved");
    let (certificate, root) = (london.inner.chain_pem.clone(), london.inner.roots.pem.clone());
    let node = ["\u{feff}".as_bytes(), certificate.as_bytes()].concat();
    fs::write(dir.join(NODE_FILE), node).expect("written");
    let with_comment = london.inner.key_pem.replacen('\n', "\n; d\u{e9}pos\u{e9}\n", 1);
    let latin_1: Vec<u8> = with_comment.chars().map(|char| u32::from(char) as u8).collect();
    fs::write(dir.join(NODE_KEY_FILE), latin_1).expect("written");
    // A root whose end is missing, one that lacks a line, one as it should be, and a comment in Latin-1.
    let other = &tokyo.inner.roots.pem;
    let endless = &other[..other.find("-----END").expect("an end")];
    let second_line = other.lines().nth(2).expect("several lines");
    let roots = [endless, &other.replacen(second_line, "", 1), &root].concat();
    fs::write(dir.join(ROOTS_FILE), [roots.as_bytes(), b"caf\xe9\r\n"].concat()).expect("written");

    let loaded = Identity::load(&dir).expect("loaded");
    assert_eq!((loaded.node_name(), loaded.key()), (london.node_name(), london.key()));
    assert_eq!(&loaded.roots().certificates, &london.roots().certificates);
    fs::remove_dir_all(dir).expect("removed");
}

#[test]
fn debug_shows_no_key() {
    let ca = ClusterCa::generate().expect("a CA");
    let london = ca.issue("london").expect("an identity");
    let dir = folder();
    ca.save(&dir).expect("saved");
    let ca_key = fs::read_to_string(dir.join(CA_KEY_FILE)).expect("a file");
    fs::remove_dir_all(dir).expect("removed");
    let text = format!("{ca:?} {london:?}");
    for key in [&ca_key, &london.inner.key_pem] {
        assert!(!text.contains(key.lines().nth(1).expect("a line")));
    }
    assert!(text.len() < 200 && text.contains("london"), "{text}");
}

#[test]
fn a_revocation_list_that_is_changed_cut_off_or_foreign_is_not_loaded() {
    let [ca, other] = [(); 2].map(|()| ClusterCa::generate().expect("a CA"));
    let london = ca.issue("london").expect("an identity");
    let list = ca.revocation_list(&[("41", SystemTime::now())]).expect("a list");
    london.with_roots(ca.certificate_pem(), Some(&list)).expect("the list is good");
    let mut changed = list.clone();
    let last_line = list[..list.find("\n-----END").expect("an end")].rfind('\n').expect("several lines");
    // This character belongs to the signature.
    let at = last_line - 5..last_line - 4;
    changed.replace_range(at.clone(), if &list[at] == "A" { "B" } else { "A" });
    let cut_off = format!("{list}{}", &list[..100]);
    for bad in [changed, cut_off, String::new(), other.revocation_list(&[]).expect("a list")] {
        let loaded = london.with_roots(ca.certificate_pem(), Some(&bad));
        assert!(matches!(loaded, Err(IdentityError::RevocationList { .. })), "{loaded:?} with {bad}");
    }
}

#[test]
fn a_root_without_an_ed25519_key_is_not_trusted() {
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key");
    let mut params = rcgen::CertificateParams::default();
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Constrained(0));
    let root = params.self_signed(&key).expect("a certificate");
    let london = ClusterCa::generate().expect("a CA").issue("london").expect("an identity");
    let error = london.with_roots(&root.pem(), None).expect_err("no root is left");
    assert!(error.to_string().contains("Ed25519"), "{error}");
}

#[test]
fn a_file_that_is_cut_off_or_missing_never_replaces_an_identity() {
    let cas = [(); 2].map(|()| ClusterCa::generate().expect("a CA"));
    let roots: String = cas.iter().map(ClusterCa::certificate_pem).collect();
    let lists: String = cas.iter().map(|ca| ca.revocation_list(&[]).expect("a list")).collect();
    let london = cas[0].issue("london").and_then(|london| london.with_roots(&roots, Some(&lists)));
    let (london, dir) = (london.expect("an identity"), folder());
    london.save(&dir).expect("saved");
    let tls = TlsConfigs::new(&london, Arc::new(rustls::time_provider::DefaultTimeProvider));
    let credentials = NodeCredentials::new(tls.expect("TLS takes it"), None);
    let mut watch = FolderWatch::of(&Identity::watch(&dir).expect("loaded")).expect("it is watched");
    let mut is_taken = || {
        let [None, Some(loaded), None] = [(); 3].map(|()| watch.poll()) else {
            panic!("a change is reported once, at the second poll");
        };
        loaded.is_ok_and(|identity| credentials.replacement(&identity).is_ok())
    };
    for (name, text, _) in london.files() {
        let (path, away) = (dir.join(name), dir.join("away"));
        let line_ends = text.trim_end().match_indices('\n').flat_map(|(at, _)| [at - 3, at + 1, at + 3]);
        for end in line_ends.chain([0]).collect::<std::collections::BTreeSet<_>>() {
            fs::write(&path, &text[..end]).expect("written");
            assert!(!is_taken(), "{name} with {end} bytes");
        }
        fs::write(&path, text).expect("written");
        fs::rename(&path, &away).expect("moved");
        assert!(!is_taken(), "without {name}");
        fs::rename(&away, &path).expect("moved");
        assert!(is_taken(), "with all of {name}");
    }
    // Without revocation lists, nothing else reveals that a root is missing.
    fs::remove_file(dir.join(CRL_FILE)).expect("removed");
    fs::write(dir.join(ROOTS_FILE), &roots[..roots.len() - 100]).expect("written");
    assert!(matches!([watch.poll(), watch.poll()], [None, Some(Err(IdentityError::CutOff { .. }))]));
    fs::remove_dir_all(dir).expect("removed");
}
