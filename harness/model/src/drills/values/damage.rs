//! A certificate with one part changed, as another tool or a bad copy would leave it.

use regatta::Identity;
use regatta::attach::GetStatus;
use regatta::cluster::{CertificateError, PeerCertificate};

use crate::dice::Dice;
use crate::drills::lab::{Lab, query};
use crate::drills::support::{Checked, expect, expect_error, expect_like, expect_some};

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

pub(in crate::drills) async fn run(mut dice: Dice, mut lab: Lab) -> Checked {
    let node = lab.node("there")?;
    let judge = node.identity();
    let whole = query(&node.attach(), GetStatus {}).await?.certificate;
    expect("the whole certificate", read(&judge, &whole), Ok(judge.certificate()))?;
    expect_error("a part of it", read(&judge, &whole[..dice.below(whole.len())]), "cannot be read")?;
    expect_error("a byte too many", read(&judge, &[&whole[..], &[0]].concat()), "longer")?;

    let changed =
        |at: usize, new: &[u8]| read(&judge, &[&whole[..at], new, &whole[at + new.len()..]].concat());
    for (old, new, cause) in CHANGES {
        let at = expect_some("a part of a certificate", whole.windows(old.len()).position(|it| it == old))?;
        expect_error(&new.escape_ascii().to_string(), changed(at, new), cause)?;
    }

    // Month, day, hour, minute and second have two digits each.
    let is_time = |it: &[u8]| it[..10].iter().all(u8::is_ascii_digit) && it[10] == b'Z';
    let time = expect_some("a time", whole.windows(11).position(is_time))?;
    for (field, valid) in [1..=12, 1..=31, 0..=23, 0..=59, 0..=59].into_iter().enumerate() {
        for value in [0, *valid.end(), valid.end() + 1, 99] {
            let is_read = changed(time + 2 * field, format!("{value:02}").as_bytes()).is_ok();
            expect(&format!("{value} in field {field} of a time is read"), is_read, valid.contains(&value))?;
        }
    }

    let list = lab.ca.revocation_list(&[])?;
    for lists in [String::new(), [&list, &list[..list.len() / 2]].concat()] {
        expect_like!(
            "a list that is cut off",
            judge.with_roots(lab.ca.certificate_pem(), Some(&lists)),
            Err(_)
        )?;
    }
    Ok(())
}

fn read(judge: &Identity, certificate: &[u8]) -> Result<PeerCertificate, CertificateError> {
    judge.peer(&[certificate.to_vec().into()])
}
