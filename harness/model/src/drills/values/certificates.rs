//! What a certificate says, and when it is valid.

use std::time::{Duration, SystemTime};

use regatta::cluster::{CertificateError, IssueOptions, Role};
use regatta::{ClusterCa, Identity};

use crate::dice::Dice;
use crate::drills::lab::Lab;
use crate::drills::support::{Checked, expect, expect_error, expect_like};

const SECOND: Duration = Duration::from_secs(1);
const DAY_S: u64 = 86_400;

pub(in crate::drills) async fn run(mut dice: Dice, mut lab: Lab) -> Checked {
    let now = lab.now();
    let ca_end = now + Duration::from_secs(3_650 * DAY_S);
    expect("the end of a CA", lab.ca.not_after(), ca_end)?;
    let usual = lab.identity(Role::Node, "usual")?.certificate();
    expect(
        "the usual validity",
        (usual.not_before, usual.not_after),
        (now - 300 * SECOND, now + 86_400 * SECOND),
    )?;

    for _ in 0..3 {
        let (role, word) = dice.pick(&[(Role::Node, "node"), (Role::Operator, "operator")]);
        let name = "n".repeat(dice.pick(&[1, 20, 63]));
        let valid_for = Duration::from_secs(dice.within(1..=5_000 * DAY_S));
        let backdate = Duration::from_secs(dice.within(0..=300));
        let options = IssueOptions { valid_for, backdate, ..lab.issue_options() };
        let identity = lab.ca.issue_as(role, &name, &options)?;

        let certificate = identity.certificate();
        expect("the holder", certificate.principal().to_string(), format!("{word}/{name}"))?;
        expect_like!("the SPIFFE ID", certificate.spiffe_id(), id if id.ends_with(&format!("/main/{word}/{name}")))?;
        expect(
            "the issuer",
            [vec![certificate.issuer], identity.trusted()].concat(),
            vec![lab.ca.name(); 2],
        )?;
        expect_like!("the name of a CA", lab.ca.name(), name if name.starts_with("regatta-ca-"))?;
        expect("the digits of a serial number", certificate.serial.len(), 32)?;
        validity(&identity, now - backdate, ca_end.min(now + valid_for))?;
    }

    let late = IssueOptions { at: ca_end + 301 * SECOND, ..lab.issue_options() };
    expect_error("a certificate after its CA", lab.ca.issue_with("late", &late), "expired")?;
    let shared = Identity::generate_with("main".parse()?, &lab.issue_options())?;
    expect("a shared identity", (shared.is_shared(), shared.node_name()), (true, None))?;
    validity(&shared, usual.not_before, usual.not_after)?;
    roots(&mut lab)
}

fn validity(identity: &Identity, first: SystemTime, last: SystemTime) -> Checked {
    expect("the validity", (identity.certificate().not_before, identity.valid_until()), (first, last))?;
    identity.verify(first)?;
    identity.check(last)?;

    let early = identity.verify(first - SECOND);
    expect_like!("a second too early", early, Err(CertificateError::NotYetValid { .. }))?;
    expect_error("the date of the start", early, &utc(first)?)?;
    let late = identity.check(last + SECOND);
    expect_like!("a second too late", late, Err(CertificateError::Expired { .. }))?;
    expect_error("the date of the end", late, &utc(last)?)
}

fn roots(lab: &mut Lab) -> Checked {
    let now = lab.now();
    let identity = lab.identity(Role::Node, "a")?;
    let other = lab.identity(Role::Node, "b")?;
    let foreign = ClusterCa::generate_with("main".parse()?, &lab.issue_options())?;
    let own = lab.ca.certificate_pem();

    let list = lab.ca.revocation_list(&[(&other.certificate().serial, now)])?;
    let listed = identity.with_roots(own, Some(&list))?;
    listed.verify(now)?;
    expect("the end of a list", listed.revocation_lists_valid_until(), Some(lab.ca.not_after()))?;
    expect("the end of no list", identity.revocation_lists_valid_until(), None)?;
    let revoked = CertificateError::Revoked { serial: other.certificate().serial, at: now };
    expect("a revoked certificate", other.with_roots(own, Some(&list))?.check(now), Err(revoked))?;

    let both = identity.with_roots(&[foreign.certificate_pem(), own].concat(), None)?;
    expect("two roots", (both.trusted().len(), both.valid_until()), (2, identity.valid_until()))?;
    let same = identity.with_roots(own, None)?;
    expect(
        "equal summaries",
        [same, listed, both].map(|it| it.summary() == identity.summary()),
        [true, false, false],
    )?;

    expect_error(
        "a foreign list",
        identity.with_roots(own, Some(&foreign.revocation_list(&[])?)),
        "no trusted CA",
    )?;
    let is_usable =
        identity.with_roots(foreign.certificate_pem(), None).is_ok_and(|it| it.check(now).is_ok());
    expect("an identity without its root is usable", is_usable, false)
}

/// Counts month by month.
fn utc(time: SystemTime) -> Checked<String> {
    let seconds = time.duration_since(SystemTime::UNIX_EPOCH)?.as_secs();
    let clock = format!("{:02}:{:02}:{:02}", seconds / 3_600 % 24, seconds / 60 % 60, seconds % 60);
    let mut days = seconds / DAY_S;
    let mut year = 1970;

    loop {
        // No lab reaches the year 2100.
        let february = if year % 4 == 0 { 29 } else { 28 };
        for (month, length) in (1..).zip([31, february, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31]) {
            if days < length {
                return Ok(format!("{year}-{month:02}-{:02} {clock} UTC", days + 1));
            }
            days -= length;
        }
        year += 1;
    }
}
