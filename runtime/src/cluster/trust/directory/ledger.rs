//! The record of issued and revoked certificates: `issued.txt`, with one line for each, the oldest first.
//!
//! Its first line has the version of the whole directory.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use regatta_proto::id::NodeName;
use regatta_text::Source;

use super::atomic;
use super::error::CaDirectoryError;
use crate::cluster::format::Format;
use crate::cluster::trust::authority::BACKDATE;
use crate::cluster::trust::calendar::{system_time, unix_seconds};
use crate::cluster::trust::certificate::Role;
use crate::cluster::trust::error::IdentityError;
use crate::cluster::trust::files::PUBLIC;

const FILE: &str = "issued.txt";
const HEADER: &str = "# role, name, serial, issued, valid for, revoked; in seconds, times since 1970\n";
/// How long a replaced certificate can still be revoked after it has expired: a node's clock may be behind.
const KEEP_EXPIRED: Duration = Duration::from_secs(24 * 60 * 60);
/// The replaced certificates of a holder that can be revoked whatever the clock says: this machine's may be ahead.
const KEEP_REPLACED: usize = 2;

/// A certificate that a [`CaDirectory`](crate::cluster::CaDirectory) has issued.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct IssuedCertificate {
    /// The holder's role.
    pub role: Role,
    /// The holder's name.
    pub name: NodeName,
    /// The serial number in lower-case hexadecimal.
    pub serial: String,
    /// When it was issued.
    pub issued_at: SystemTime,
    /// Its lifetime and that of its renewals, unless the CA expires earlier.
    pub valid_for: Duration,
    /// When it was revoked.
    pub revoked_at: Option<SystemTime>,
}

impl IssuedCertificate {
    /// When it is due for renewal: after 50 to 63 % of its lifetime. The random serial number decides, so that
    /// certificates that were issued together are not renewed together.
    #[must_use]
    pub fn renew_at(&self) -> SystemTime {
        let jitter = u128::from_str_radix(&self.serial, 16).unwrap_or_default() as u8;
        self.issued_at + self.valid_for / 2_048 * (1_024 + u32::from(jitter))
    }

    /// Whether it needs a renewal: it is due, or it is not valid yet, because the clock was ahead at its issue.
    pub(super) fn is_due(&self, now: SystemTime) -> bool {
        self.renew_at() <= now || self.issued_at > now + BACKDATE
    }

    fn parse(line: &str) -> Option<Self> {
        let [role, name, serial, issued, valid_for, revoked] =
            line.split_whitespace().collect::<Vec<_>>()[..]
        else {
            return None;
        };
        // The bound keeps sums of times from overflowing.
        let seconds = |text: &str| text.parse().ok().filter(|seconds| (0..1_i64 << 48).contains(seconds));
        Some(Self {
            role: [Role::Node, Role::Operator].into_iter().find(|known| known.to_string() == role)?,
            name: name.parse().ok()?,
            serial: u128::from_str_radix(serial, 16)
                .is_ok_and(|number| format!("{number:032x}") == serial)
                .then(|| serial.to_owned())?,
            issued_at: system_time(seconds(issued)?),
            valid_for: Duration::from_secs(seconds(valid_for)?.unsigned_abs()),
            revoked_at: if revoked == "-" { None } else { Some(system_time(seconds(revoked)?)) },
        })
    }

    fn line(&self) -> String {
        let Self { role, name, serial, issued_at, valid_for, revoked_at } = self;
        let revoked = revoked_at.map_or_else(|| "-".to_owned(), |at| unix_seconds(at).to_string());
        format!("{role} {name} {serial} {} {} {revoked}\n", unix_seconds(*issued_at), valid_for.as_secs())
    }
}

#[derive(Debug)]
pub(super) struct Ledger {
    path: PathBuf,
    entries: Vec<IssuedCertificate>,
}

impl Ledger {
    /// Writes an empty record, unless one exists.
    pub(super) fn create(dir: &Path) -> Result<(), IdentityError> {
        let path = dir.join(FILE);
        if path.exists() { Ok(()) } else { Self { path, entries: Vec::new() }.save() }
    }

    /// Refuses a directory of a later release. This comes first, because its other files may mean something else.
    pub(super) fn check_format(dir: &Path) -> Result<(), IdentityError> {
        let path = dir.join(FILE);
        // `load` reports a file that cannot be read.
        let Ok(source) = Source::read(&path, u64::MAX) else { return Ok(()) };
        Ok(Format::CA_DIRECTORY.check(&path, source.text())?)
    }

    pub(super) fn load(dir: &Path) -> Result<Self, CaDirectoryError> {
        let path = dir.join(FILE);
        let source = Source::read(&path, u64::MAX).map_err(IdentityError::io(&path))?;
        let mut entries = Vec::new();
        for (text, line) in source.text().lines().map(str::trim).zip(1..) {
            if !text.is_empty() && !text.starts_with('#') {
                let damaged = || CaDirectoryError::Ledger { path: path.clone(), line };
                entries.push(IssuedCertificate::parse(text).ok_or_else(damaged)?);
            }
        }
        Ok(Self { path, entries })
    }

    pub(super) fn save(&self) -> Result<(), IdentityError> {
        let lines: String = self.entries.iter().map(IssuedCertificate::line).collect();
        let text = format!("{}{HEADER}{lines}", Format::CA_DIRECTORY.comment());
        atomic::replace(&self.path, &text, PUBLIC).map(drop)
    }

    /// The latest certificate of each name.
    pub(super) fn latest(&self) -> BTreeMap<&NodeName, &IssuedCertificate> {
        self.entries.iter().map(|entry| (&entry.name, entry)).collect()
    }

    /// Adds a certificate, and forgets those of its holder that expired long ago without being revoked.
    pub(super) fn add(&mut self, new: IssuedCertificate) {
        let mut later = self.entries.iter().filter(|old| old.name == new.name).count();
        self.entries.retain(|old| {
            if old.name != new.name {
                return true;
            }
            later -= 1;
            later < KEEP_REPLACED
                || old.revoked_at.is_some()
                || old.issued_at + old.valid_for + KEEP_EXPIRED > new.issued_at
        });
        self.entries.push(new);
    }

    /// Revokes all certificates of a name: those that a renewal has replaced may still be valid.
    pub(super) fn revoke(&mut self, name: &NodeName, now: SystemTime) {
        for entry in self.entries.iter_mut().filter(|entry| entry.name == *name) {
            entry.revoked_at.get_or_insert(now);
        }
    }

    /// Records a revoked certificate that the ledger has lost, as an earlier one of `holder`. One that it knows stays as it is.
    pub(super) fn restore_revoked(&mut self, holder: &IssuedCertificate, serial: &str, now: SystemTime) {
        // A revocation list has no zeros before a serial number, and the ledger has 32 digits.
        let serial = format!("{:0>32}", serial.trim_start_matches('0'));
        if self.entries.iter().all(|entry| entry.serial != serial) {
            // At the start, because the last line of a name is its present certificate.
            self.entries.insert(0, IssuedCertificate { serial, revoked_at: Some(now), ..holder.clone() });
        }
    }

    /// The serial number and time of each revocation.
    pub(super) fn revoked(&self) -> Vec<(&str, SystemTime)> {
        self.entries.iter().filter_map(|entry| Some((&*entry.serial, entry.revoked_at?))).collect()
    }
}
