//! [`CaDirectory`]: changes the records, then brings the folder of each holder in line with them.
//!
//! The folders follow from the CAs and the ledger. So each operation also completes one that was interrupted.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use regatta_proto::id::{ClusterName, NodeName};

use super::atomic;
use super::authorities::{Authorities, RotationStep};
use super::error::CaDirectoryError;
use super::ledger::{IssuedCertificate, Ledger};
use crate::cluster::trust::authority::{CA_VALID_FOR, ClusterCa, IssueOptions};
use crate::cluster::trust::certificate::{CertificateError, PeerCertificate, Role};
use crate::cluster::trust::error::IdentityError;
use crate::cluster::trust::files::{self, IdentityFiles};
use crate::cluster::trust::identity::Identity;
use crate::cluster::trust::issuer::Issuer;
use crate::cluster::trust::list_note;

/// The lifetime of [`CaDirectory::temporary_operator`].
const TEMPORARY: Duration = Duration::from_secs(10 * 60);

/// A CA and everything that it has issued, in one directory. This is what `regatta ca` works on.
///
/// Each node and operator has a [folder](Self::folder) for [`Identity::watch`]. Copy it to its holder after each
/// change; the rest of the directory must not reach the nodes.
///
/// The value locks the directory and acts at the time at which it was opened, so open it anew for each task.
///
/// No change undoes a revocation: each fails with [`CaDirectoryError::RevocationLost`] if the record lacks one that a folder has.
///
/// | Path | Contents |
/// |---|---|
/// | `ca/` | the CA's certificate and key |
/// | `next-ca/`, `old-ca/` | the other CA, during a rotation |
/// | `issued.txt` | the record of issued and revoked certificates |
/// | `nodes/NAME/`, `operators/NAME/` | `node.pem`, `node-key.pem`, the trusted CAs in `roots.pem`, and `crl.pem` |
///
/// The CA is valid for 3,650 days. No certificate outlasts it, and its revocation lists are valid for as long as it is.
#[derive(Debug)]
pub struct CaDirectory {
    dir: PathBuf,
    authorities: Authorities,
    ledger: Ledger,
    pub(super) now: SystemTime,
    _lock: File,
}

impl CaDirectory {
    /// Creates a CA for `cluster` in `dir`, which is created if necessary.
    ///
    /// # Errors
    /// The directory contains a CA, or cannot be written.
    pub fn create(dir: impl AsRef<Path>, cluster: ClusterName) -> Result<Self, CaDirectoryError> {
        let dir = dir.as_ref();
        files::make_dir(dir).map_err(IdentityError::io(dir))?;
        let lock = lock(dir)?;
        if Authorities::exist(dir) {
            return Err(CaDirectoryError::Exists(dir.to_owned()));
        }
        Ledger::create(dir)?;
        Authorities::create(dir, cluster, SystemTime::now())?;
        Self::load(dir, lock)
    }

    /// Opens a directory. Blocks while it is open elsewhere.
    ///
    /// # Errors
    /// The directory contains no CA, or a file is damaged, has a later format, or cannot be read.
    pub fn open(dir: impl AsRef<Path>) -> Result<Self, CaDirectoryError> {
        let dir = dir.as_ref();
        let lock = dir.exists().then(|| lock(dir)).transpose()?.filter(|_| Authorities::exist(dir));
        Self::load(dir, lock.ok_or_else(|| CaDirectoryError::NoCa(dir.to_owned()))?)
    }

    fn load(dir: &Path, lock: File) -> Result<Self, CaDirectoryError> {
        let (authorities, ledger) = (Authorities::load(dir)?, Ledger::load(dir)?);
        let directory =
            Self { dir: dir.to_owned(), authorities, ledger, now: SystemTime::now(), _lock: lock };

        // `publish` replaces a folder that it cannot load, and that of a later release is not damaged.
        for holder in directory.holders() {
            if let Err(error @ IdentityError::Format(_)) = PeerCertificate::load(directory.folder(&holder)) {
                return Err(error.into());
            }
        }
        Ok(directory)
    }

    /// The CA that signs.
    #[must_use]
    pub fn ca(&self) -> &ClusterCa {
        &self.authorities.current
    }

    /// The latest step of a rotation in progress.
    #[must_use]
    pub fn rotation(&self) -> Option<RotationStep> {
        self.authorities.rotation()
    }

    /// The latest certificate of each node and operator, revoked or not, sorted by name.
    #[must_use]
    pub fn holders(&self) -> Vec<IssuedCertificate> {
        self.ledger.latest().into_values().cloned().collect()
    }

    /// The folder with a holder's identity: `nodes/<name>` or `operators/<name>`.
    #[must_use]
    pub fn folder(&self, holder: &IssuedCertificate) -> PathBuf {
        self.folder_of_all(holder.role).join(holder.name.as_str())
    }

    /// The certificates of this CA that have a folder, although the record does not know their holders: it was emptied,
    /// or restored from an earlier backup. They are not renewed and cannot be revoked.
    #[must_use]
    pub fn unrecorded(&self) -> Vec<PeerCertificate> {
        let recorded = self.ledger.latest();
        let certificates = self.in_folders().into_values().map(|identity| identity.certificate());
        certificates
            .filter(|found| found.name.as_ref().is_some_and(|name| !recorded.contains_key(name)))
            .collect()
    }

    /// Issues a key and a certificate to each name. Returns the holders whose files have changed.
    ///
    /// # Errors
    /// A name has the other role, the CA has expired, or a file cannot be written.
    pub fn issue(
        &mut self,
        role: Role,
        names: &[NodeName],
        valid_for: Duration,
    ) -> Result<Vec<IssuedCertificate>, CaDirectoryError> {
        let is_taken = |holder: &IssuedCertificate| {
            holder.revoked_at.is_none() && holder.role != role && names.contains(&holder.name)
        };
        if let Some(holder) = self.holders().into_iter().find(is_taken) {
            return Err(CaDirectoryError::Role { name: holder.name, found: holder.role, requested: role });
        }
        let mut issued = BTreeMap::new();
        for name in names {
            issued.insert(name.clone(), self.record(role, name, valid_for.min(CA_VALID_FOR))?);
        }
        self.publish(issued, |_| false)
    }

    /// Gives `names`, and all holders that are [due](IssuedCertificate::renew_at) or whose certificate is not valid yet,
    /// a new key and certificate. Returns the holders whose files have changed.
    ///
    /// # Errors
    /// A name is unknown or revoked, the CA has expired, or a file cannot be written.
    pub fn renew(&mut self, names: &[NodeName]) -> Result<Vec<IssuedCertificate>, CaDirectoryError> {
        self.check_expiry()?;
        for name in names {
            if self.holder(name)?.revoked_at.is_some() {
                return Err(CaDirectoryError::Revoked(name.clone()));
            }
        }
        let now = self.now;
        self.publish(BTreeMap::new(), |holder| names.contains(&holder.name) || holder.is_due(now))
    }

    /// Revokes all certificates of these names, removes their folders, and updates `crl.pem` in all others.
    ///
    /// # Errors
    /// A name is unknown, a record from a backup lacks the revocation of another name, or a file cannot be written.
    pub fn revoke(&mut self, names: &[NodeName]) -> Result<(), CaDirectoryError> {
        names.iter().try_for_each(|name| self.holder(name).map(drop))?;
        for name in names {
            self.ledger.revoke(name, self.now);
        }

        self.check_none_is_left_out()?;

        // A ledger from a backup lacks the certificates that were issued since. A list does not say whose a revoked one
        // was, so it is recorded for the holder that is revoked again.
        if let Some(name) = names.first() {
            let holder = self.holder(name)?.clone();
            for identity in self.in_folders().values() {
                for serial in identity.roots().revoked_serials() {
                    self.ledger.restore_revoked(&holder, &serial, self.now);
                }
            }
        }
        self.publish(BTreeMap::new(), |_| false).map(drop)
    }

    /// Takes the next step in replacing the CA, or completes one that was interrupted, and returns it. If the CA
    /// has expired, there are no connections to keep, and all steps are taken at once.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn rotate(&mut self) -> Result<RotationStep, CaDirectoryError> {
        self.check_revocations()?;
        let is_expired = self.check_expiry().is_err();
        if let Some(step) = self.rotation()
            && !is_expired
            && !self.publish(BTreeMap::new(), |_| false)?.is_empty()
        {
            return Ok(step);
        }
        let mut step = self.authorities.advance(&self.dir, self.now)?;
        while is_expired && (step != RotationStep::Retire || self.check_expiry().is_err()) {
            step = self.authorities.advance(&self.dir, self.now)?;
        }
        self.publish(BTreeMap::new(), |_| false).map(|_| step)
    }

    /// An operator's identity for asking the running nodes. It is valid for ten minutes and is not recorded.
    ///
    /// # Errors
    /// The CA has expired.
    pub fn temporary_operator(&self) -> Result<Identity, CaDirectoryError> {
        Ok(self.with_current_trust(&self.sign(Role::Operator, "regatta-ca", TEMPORARY)?)?)
    }

    /// An identity with the roots and revocation lists that all folders should have now. [`Identity::verify`] then tells
    /// whether an up-to-date peer accepts it.
    ///
    /// # Errors
    /// A revocation list cannot be signed.
    pub fn with_current_trust(&self, identity: &Identity) -> Result<Identity, IdentityError> {
        let (roots, lists) = self.trust()?;
        identity.with_roots(&roots, Some(&lists))
    }

    /// Writes the ledger and all folders. Holders that are not in `identities` get a new certificate if `renews`
    /// says so, or if their folder lacks their latest one from the current CA.
    fn publish(
        &mut self,
        mut identities: BTreeMap<NodeName, Identity>,
        renews: impl Fn(&IssuedCertificate) -> bool,
    ) -> Result<Vec<IssuedCertificate>, CaDirectoryError> {
        self.check_revocations()?;
        for holder in self.holders() {
            if holder.revoked_at.is_some() || identities.contains_key(&holder.name) {
                continue;
            }
            let kept = load_folder(&self.folder(&holder)).filter(|identity| {
                let certificate = identity.certificate();
                certificate.serial == holder.serial
                    && certificate.issuer == self.ca().name()
                    && !renews(&holder)
                    && !self.is_damaged(identity)
            });
            let identity =
                kept.map_or_else(|| self.record(holder.role, &holder.name, holder.valid_for), Ok)?;
            identities.insert(holder.name, identity);
        }
        // First, because a certificate that is not in the ledger cannot be revoked.
        self.ledger.save()?;
        let (roots, lists) = self.trust()?;
        let write = |holder: IssuedCertificate| {
            let folder = self.folder(&holder);
            let Some(identity) = identities.get(&holder.name) else {
                atomic::remove(&folder)?;
                return Ok(None);
            };
            files::make_dir(&folder).map_err(IdentityError::io(&folder))?;
            let identity = identity.with_roots(&roots, Some(&lists))?;
            Ok(write_folder(&folder, &identity)?.then_some(holder))
        };
        // All are tried: one damaged folder must not keep a revocation from the others.
        let written: Vec<_> = self.holders().into_iter().map(write).collect();
        written.into_iter().filter_map(Result::transpose).collect()
    }

    /// Checks that the record has each revocation that the folders have. It is saved before them and never forgets
    /// one, so it lacks one only if it has lost lines, as after a restore.
    ///
    /// # Errors
    /// [`CaDirectoryError::RevocationLost`].
    pub fn check_revocations(&self) -> Result<(), CaDirectoryError> {
        // A list has no zeros before a serial number.
        let recorded = self.ledger.revoked();
        let recorded: BTreeSet<&str> =
            recorded.iter().map(|(serial, _)| serial.trim_start_matches('0')).collect();

        for (folder, identity) in self.in_folders() {
            let mut published = identity.roots().revoked_serials();
            if let Some(serial) = published.find(|serial| !recorded.contains(serial.trim_start_matches('0')))
            {
                return Err(CaDirectoryError::RevocationLost { list: folder.join(files::CRL_FILE), serial });
            }
        }
        Ok(())
    }

    /// Checks that a lost revocation is not that of a holder which would now get a new certificate. Revoking removes a
    /// holder's folder, and nothing else tells whose the revoked certificate was.
    fn check_none_is_left_out(&self) -> Result<(), CaDirectoryError> {
        if self.check_revocations().is_ok() {
            return Ok(());
        }

        let mut holders = self.holders().into_iter();
        match holders.find(|holder| holder.revoked_at.is_none() && !self.folder(holder).exists()) {
            Some(holder) => Err(CaDirectoryError::MayBeRevoked(holder.name)),
            None => Ok(()),
        }
    }

    /// The identities of the trusted CAs in the holders' folders, whatever the ledger says. `publish` replaces a folder
    /// that cannot be loaded, so such a folder is left out.
    fn in_folders(&self) -> BTreeMap<PathBuf, Identity> {
        let issuers: Vec<String> = self.authorities.trusted().map(ClusterCa::name).collect();
        let parents = [Role::Node, Role::Operator].map(|role| self.folder_of_all(role));
        let entries = parents.iter().filter_map(|parent| parent.read_dir().ok()).flatten().flatten();
        entries
            .filter_map(|entry| Some((entry.path(), load_folder(&entry.path())?)))
            .filter(|(_, identity)| issuers.contains(&identity.certificate().issuer))
            .collect()
    }

    fn folder_of_all(&self, role: Role) -> PathBuf {
        self.dir.join(format!("{role}s"))
    }

    /// Whether peers refuse a certificate although it is in its period of validity and names the current CA.
    fn is_damaged(&self, identity: &Identity) -> bool {
        let alone = identity.with_roots(self.ca().certificate_pem(), None);
        alone.is_ok_and(|identity| matches!(identity.verify(self.now), Err(CertificateError::NotVerified(_))))
    }

    /// The texts of `roots.pem` and `crl.pem`. Serial numbers are random, so each CA can list all of them.
    fn trust(&self) -> Result<(String, String), IdentityError> {
        let revoked = self.ledger.revoked();
        let roots = self.authorities.trusted().map(ClusterCa::certificate_pem).collect();
        let lists = self.authorities.trusted().map(|ca| ca.revocation_list(&revoked));
        Ok((roots, lists.collect::<Result<_, _>>()?))
    }

    /// Issues an identity and adds it to the ledger.
    fn record(
        &mut self,
        role: Role,
        name: &NodeName,
        valid_for: Duration,
    ) -> Result<Identity, CaDirectoryError> {
        let identity = self.sign(role, name.as_str(), valid_for)?;
        let (name, serial) = (name.clone(), identity.certificate().serial);
        self.ledger.add(IssuedCertificate {
            role,
            name,
            serial,
            issued_at: self.now,
            valid_for,
            revoked_at: None,
        });
        Ok(identity)
    }

    fn sign(&self, role: Role, name: &str, valid_for: Duration) -> Result<Identity, CaDirectoryError> {
        self.check_expiry()?;
        Ok(self.ca().issue_as(
            role,
            name,
            &IssueOptions { valid_for, at: self.now, ..IssueOptions::default() },
        )?)
    }

    fn check_expiry(&self) -> Result<(), CaDirectoryError> {
        let (not_after, now) = (self.ca().not_after(), self.now);
        if now > not_after { Err(CaDirectoryError::Expired { not_after, now }) } else { Ok(()) }
    }

    fn holder(&self, name: &NodeName) -> Result<&IssuedCertificate, CaDirectoryError> {
        self.ledger.latest().get(name).copied().ok_or_else(|| CaDirectoryError::Unknown(name.clone()))
    }
}

/// The identity in a holder's folder, even if its revocation list needs to be replaced.
fn load_folder(folder: &Path) -> Option<Identity> {
    Identity::parse_with_any_lists(&IdentityFiles::read(folder, Issuer::Regatta).ok()?, Issuer::Regatta).ok()
}

/// Returns whether a file has changed.
fn write_folder(folder: &Path, identity: &Identity) -> Result<bool, IdentityError> {
    let mut all = identity.files();
    // A folder without the note gets it with its next change, so that an upgrade alone copies nothing to the nodes.
    if all
        .iter()
        .all(|(name, text, _)| fs::read(folder.join(name)).is_ok_and(|found| found == text.as_bytes()))
    {
        return Ok(false);
    }

    let position =
        all.iter().position(|(name, ..)| *name == files::NODE_FILE).expect("an identity has a certificate");
    let (name, text, mode) = all.remove(position);
    let noted = list_note::added(text, identity);
    // Last, so that the note is never ahead of the list.
    all.push((name, &noted, mode));
    atomic::replace_all(all.into_iter().map(|(name, text, mode)| (folder.join(name), text, mode)))
}

/// Locks a directory whose format this build knows.
fn lock(dir: &Path) -> Result<File, IdentityError> {
    let lock = File::open(dir).and_then(|file| file.lock().map(|()| file)).map_err(IdentityError::io(dir))?;
    Ledger::check_format(dir)?;
    Ok(lock)
}
