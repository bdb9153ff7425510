//! What a certificate says, when it is valid, and which damage is noticed, at dates from a seed.

use std::time::{Duration, SystemTime};

use fastrand::Rng;

use super::{CA_VALID_FOR, CertificateError, ClusterCa, Identity, IssueOptions, PeerCertificate, Role};
use crate::actor::tests::world::{assert_fails, pick, seeded};

const SECOND: Duration = Duration::from_secs(1);
const DAY_S: u64 = 86_400;

#[test]
fn by_default_a_ca_lasts_ten_years_and_a_certificate_a_day() {
    seeded(async |rng| {
        let now = date(rng);
        let ca = generate_ca(now);
        let ca_end = now + Duration::from_secs(3_650 * DAY_S);
        assert_eq!(ca.not_after(), ca_end, "the end of a CA");
        let usual = ca.issue_with("usual", &at(now)).expect("a certificate").certificate();
        assert_eq!((usual.not_before, usual.not_after), (now - 300 * SECOND, now + 86_400 * SECOND));

        let late = IssueOptions { at: ca_end + 301 * SECOND, ..at(now) };
        assert_fails(ca.issue_with("late", &late), "expired");
        let shared =
            Identity::generate_with("main".parse().expect("it is valid"), &at(now)).expect("an identity");
        assert_eq!((shared.is_shared(), shared.node_name()), (true, None), "a shared identity");
        assert_validity(&shared, usual.not_before, usual.not_after);
    });
}

#[test]
fn a_certificate_says_what_was_issued_and_is_valid_for_exactly_that_time() {
    seeded(async |rng| {
        let now = date(rng);
        let ca = generate_ca(now);
        let ca_end = now + Duration::from_secs(3_650 * DAY_S);

        for _ in 0..3 {
            let (role, word) = pick(rng, &[(Role::Node, "node"), (Role::Operator, "operator")]);
            let name = "n".repeat(pick(rng, &[1, 20, 63]));
            let valid_for = Duration::from_secs(rng.u64(1..=5_000 * DAY_S));
            let backdate = Duration::from_secs(rng.u64(0..=300));
            let options = IssueOptions { valid_for, backdate, ..at(now) };
            let identity = ca.issue_as(role, &name, &options).expect("a certificate");

            let certificate = identity.certificate();
            assert_eq!(certificate.principal().to_string(), format!("{word}/{name}"));
            let found = certificate.spiffe_id();
            assert!(found.ends_with(&format!("/main/{word}/{name}")), "the SPIFFE ID: {found:?}");
            assert_eq!([vec![certificate.issuer], identity.trusted()].concat(), vec![ca.name(); 2]);
            let found = ca.name();
            assert!(found.starts_with("regatta-ca-"), "the name of a CA: {found:?}");
            assert_eq!(certificate.serial.len(), 32, "the digits of a serial number");
            assert_validity(&identity, now - backdate, ca_end.min(now + valid_for));
        }
    });
}

#[test]
fn an_identity_follows_its_roots_and_revocation_lists() {
    seeded(async |rng| {
        let now = date(rng);
        let ca = generate_ca(now);

        let identity = ca.issue_with("a", &at(now)).expect("a certificate");
        let other = ca.issue_with("b", &at(now)).expect("a certificate");
        let foreign = generate_ca(now);
        let own = ca.certificate_pem();

        let list = ca.revocation_list(&[(&other.certificate().serial, now)]).expect("a list");
        let listed = identity.with_roots(own, Some(&list)).expect("the roots fit");
        listed.verify(now).expect("it is valid");
        assert_eq!(listed.revocation_lists_valid_until(), Some(ca.not_after()), "the end of a list");
        assert_eq!(identity.revocation_lists_valid_until(), None, "the end of no list");
        let revoked = CertificateError::Revoked { serial: other.certificate().serial, at: now };
        assert_eq!(
            other.with_roots(own, Some(&list)).expect("the roots fit").check(now),
            Err(revoked),
            "a revoked certificate"
        );

        let both =
            identity.with_roots(&[foreign.certificate_pem(), own].concat(), None).expect("the roots fit");
        assert_eq!((both.trusted().len(), both.valid_until()), (2, identity.valid_until()), "two roots");
        let same = identity.with_roots(own, None).expect("the roots fit");
        assert_eq!(
            [same, listed, both].map(|it| it.summary() == identity.summary()),
            [true, false, false],
            "equal summaries"
        );

        assert_fails(
            identity.with_roots(own, Some(&foreign.revocation_list(&[]).expect("a list"))),
            "no trusted CA",
        );
        let is_usable =
            identity.with_roots(foreign.certificate_pem(), None).is_ok_and(|it| it.check(now).is_ok());
        assert!(!is_usable, "an identity without its root is usable");
    });
}

/// Some bytes in DER, what takes their place, and a part of the error.
const CHANGES: [(&[u8], &[u8], &str); 15] = [
    (b"\xa0\x03\x02\x01\x02", b"\xa0\x03\x02\x01\x01", "version"),
    (b"\xa0\x03\x02", b"\xa1\x03\x02", "wrong type"),
    (b"\x65\x70\x03\x21", b"\x65\x71\x03\x21", "Ed25519"),
    (b"\x03\x02\x07\x80", b"\x03\x02\x05\xa0", "key usage"),
    (b"\x1d\x0f\x01\x01\xff", b"\x1d\x0f\x01\x01\x00", "critical"),
    (b"\x1d\x0f\x01\x01\xff", b"\x1d\x0f\x01\x01\x01", "flag"),
    (b"\x05\x07\x03\x01", b"\x05\x07\x03\x03", "serverAuth"),
    (b"spiffe:", b"spliff:", "not a SPIFFE ID"),
    (b"//regatta", b"//regalia", "\"regalia.internal\""),
    (b"/node/", b"/nods/", "not the id of a node"),
    (b"/node/there", b"/operator/t", "operator's certificate"),
    (b"/node/there", b"/node/other", "DNS names"),
    (b"member.", b"mender.", "DNS names"),
    (b"member.", "mömbe.".as_bytes(), "ASCII"),
    (b"\x82\x14member", b"\x87\x14member", "DNS names"),
];

/// As another tool or a bad copy would leave it.
#[test]
fn a_certificate_with_one_part_changed_is_refused_with_the_cause() {
    seeded(async |rng| {
        let now = date(rng);
        let ca = generate_ca(now);
        let judge = ca.issue_with("there", &at(now)).expect("a certificate");
        let whole = judge.chain()[0].to_vec();
        assert_eq!(read(&judge, &whole), Ok(judge.certificate()));
        assert_fails(read(&judge, &whole[..rng.usize(..whole.len())]), "cannot be read");
        assert_fails(read(&judge, &[&whole[..], &[0]].concat()), "longer");

        let changed =
            |at: usize, new: &[u8]| read(&judge, &[&whole[..at], new, &whole[at + new.len()..]].concat());
        for (old, new, cause) in CHANGES {
            let at = whole.windows(old.len()).position(|it| it == old).expect("a part of a certificate");
            assert_fails(changed(at, new), cause);
        }

        // Month, day, hour, minute and second have two digits each.
        let is_time = |it: &[u8]| it[..10].iter().all(u8::is_ascii_digit) && it[10] == b'Z';
        let time = whole.windows(11).position(is_time).expect("a time");
        for (field, valid) in [1..=12, 1..=31, 0..=23, 0..=59, 0..=59].into_iter().enumerate() {
            for value in [0, *valid.end(), valid.end() + 1, 99] {
                let is_read = changed(time + 2 * field, format!("{value:02}").as_bytes()).is_ok();
                assert_eq!(is_read, valid.contains(&value), "{value} in field {field} of a time is read");
            }
        }
    });
}

#[test]
fn a_revocation_list_that_is_empty_or_cut_off_is_refused() {
    seeded(async |rng| {
        let now = date(rng);
        let ca = generate_ca(now);
        let judge = ca.issue_with("there", &at(now)).expect("a certificate");
        let list = ca.revocation_list(&[]).expect("a list");
        for lists in [String::new(), [&list, &list[..list.len() / 2]].concat()] {
            assert!(judge.with_roots(ca.certificate_pem(), Some(&lists)).is_err(), "a list that is cut off");
        }
    });
}

/// From 2023 to 2065: certificates write dates from 2050 on in another way.
fn date(rng: &mut Rng) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_secs(rng.u64(1_700_000_000..=3_000_000_000))
}

fn at(at: SystemTime) -> IssueOptions {
    IssueOptions { at, ..IssueOptions::default() }
}

fn generate_ca(now: SystemTime) -> ClusterCa {
    let options = IssueOptions { valid_for: CA_VALID_FOR, ..at(now) };
    ClusterCa::generate_with("main".parse().expect("a name"), &options).expect("a CA")
}

fn read(judge: &Identity, certificate: &[u8]) -> Result<PeerCertificate, CertificateError> {
    judge.peer(&[certificate.to_vec().into()])
}

fn assert_validity(identity: &Identity, first: SystemTime, last: SystemTime) {
    assert_eq!((identity.certificate().not_before, identity.valid_until()), (first, last));
    identity.verify(first).expect("it is valid");
    identity.check(last).expect("it is valid");

    let early = identity.verify(first - SECOND);
    assert!(matches!(early, Err(CertificateError::NotYetValid { .. })), "a second too early: {early:?}");
    assert_fails(early, &utc(first));
    let late = identity.check(last + SECOND);
    assert!(matches!(late, Err(CertificateError::Expired { .. })), "a second too late: {late:?}");
    assert_fails(late, &utc(last));
}

/// Counts month by month.
fn utc(time: SystemTime) -> String {
    let seconds = time.duration_since(SystemTime::UNIX_EPOCH).expect("after 1970").as_secs();
    let clock = format!("{:02}:{:02}:{:02}", seconds / 3_600 % 24, seconds / 60 % 60, seconds % 60);
    let mut days = seconds / DAY_S;
    let mut year = 1970;

    loop {
        // No date here reaches the year 2100.
        let february = if year % 4 == 0 { 29 } else { 28 };
        for (month, length) in (1..).zip([31, february, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31]) {
            if days < length {
                return format!("{year}-{month:02}-{:02} {clock} UTC", days + 1);
            }
            days -= length;
        }
        year += 1;
    }
}
