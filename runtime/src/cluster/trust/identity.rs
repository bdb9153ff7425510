//! What a node shows its peers, and what it accepts from them.

use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use regatta_proto::id::{ClusterName, NodeName};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::calendar::{system_time, unix_seconds};
use super::certificate::{self, CertificateError, PeerCertificate};
use super::error::IdentityError;
use super::files::{
    self, CRL_FILE, FileNames, IdentityFiles, NODE_FILE, NODE_KEY_FILE, PUBLIC, PemFile, ROOTS_FILE, SECRET,
};
use super::issuer::Issuer;
use super::list_note;
use super::revocation::Revocations;
use super::roots::Roots;
use super::x509::X509;
use crate::attach::Status;

/// A node's certificate and private key, and the roots that it trusts.
///
/// There are two kinds. A [`ClusterCa`](crate::ClusterCa) or [another issuer](Issuer::Other) issues an identity to each node, whose certificate
/// proves the node's name. [`Identity::generate`] creates a single identity that all nodes share; it proves
/// no names and is meant for development.
///
/// Cloning is cheap.
#[derive(Clone)]
pub struct Identity {
    inner: Arc<Inner>,
    /// The folder from which nodes reload it.
    pub(super) watched: Option<Arc<Path>>,
    /// Whether it is the shared identity in the user's state folder.
    pub(in crate::cluster) is_development: bool,
}

/// The public part of an [`Identity`]. Two summaries are equal if certificate, roots and revocations are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IdentitySummary {
    /// What its certificate says.
    pub certificate: PeerCertificate,
    trust_digest: Vec<u8>,
}

impl IdentitySummary {
    pub(in crate::cluster) fn from_status(status: Status) -> Result<Self, CertificateError> {
        // This profile includes the other one.
        let certificate = certificate::read(&X509::parse(&status.certificate)?, Issuer::Other)?;
        Ok(Self { certificate, trust_digest: status.trust_digest })
    }
}

impl PeerCertificate {
    /// Reads the first certificate of a PEM file, or of `tls.crt` or `node.pem` in a folder. Checks that it fits the
    /// profile of some [`Issuer`], but neither its signature nor its validity.
    ///
    /// # Errors
    /// The file cannot be read, or has no certificate of a node or an operator.
    pub fn load(path: impl AsRef<Path>) -> Result<Self, IdentityError> {
        let path = path.as_ref();
        let file = if path.is_dir() {
            PemFile::read(path.join(FileNames::of(path, Issuer::of_folder(path))?.certificate))?
        } else {
            PemFile::read(path.to_owned())?
        };

        let chain = file.certificates()?;
        let read = X509::parse(&chain[0])
            .map_err(Into::into)
            .and_then(|x509| certificate::read(&x509, Issuer::Other));
        read.map_err(|source| IdentityError::Certificate { path: file.path, source })
    }
}

pub(super) struct Inner {
    pub(super) cluster: ClusterName,
    /// `None` for a shared identity.
    pub(super) name: Option<NodeName>,
    /// The node's certificate comes first. Peers read the others only with [`Issuer::Other`].
    pub(super) chain: Vec<CertificateDer<'static>>,
    pub(super) chain_pem: String,
    pub(super) roots: Roots,
    pub(super) key: PrivateKeyDer<'static>,
    pub(super) key_pem: String,
}

impl Identity {
    pub(super) fn new(inner: Inner) -> Self {
        Self { inner: Arc::new(inner), watched: None, is_development: false }
    }

    /// The node or operator that the identity was issued to. `None` if it is shared: any node may use it, under
    /// any name.
    #[must_use]
    pub fn node_name(&self) -> Option<&NodeName> {
        self.inner.name.as_ref()
    }

    /// The cluster that the identity belongs to.
    #[must_use]
    pub fn cluster(&self) -> &ClusterName {
        &self.inner.cluster
    }

    /// Whether all nodes of the cluster use this one identity.
    #[must_use]
    pub fn is_shared(&self) -> bool {
        self.inner.name.is_none()
    }

    /// The issuer whose certificates it accepts.
    #[must_use]
    pub fn issuer(&self) -> Issuer {
        self.roots().issuer
    }

    /// The last second in which peers accept the certificate: its own last one, or that of a CA above it.
    #[must_use]
    pub fn valid_until(&self) -> SystemTime {
        system_time(self.validity().1)
    }

    /// When the first of its revocation lists expires, or `None` without lists. From then on it refuses new
    /// connections with certificates of that CA.
    #[must_use]
    pub fn revocation_lists_valid_until(&self) -> Option<SystemTime> {
        self.list_validity().map(|(_, next_update)| system_time(next_update))
    }

    /// The first and the last second in which peers accept the certificate, since 1970.
    pub(in crate::cluster) fn validity(&self) -> (i64, i64) {
        let x509 = self.x509();
        let issuer_end = self.roots().expiry_of(x509.issuer).unwrap_or(i64::MAX);
        (x509.not_before, x509.not_after.min(issuer_end))
    }

    /// The same for the revocation list that expires first.
    pub(in crate::cluster) fn list_validity(&self) -> Option<(i64, i64)> {
        self.roots().first_list_to_expire().map(|list| (list.this_update, list.next_update))
    }

    /// What the identity's certificate says.
    #[must_use]
    pub fn certificate(&self) -> PeerCertificate {
        certificate::read(&self.x509(), self.issuer()).expect("checked when the identity was created")
    }

    /// The names of the CAs that it trusts.
    #[must_use]
    pub fn trusted(&self) -> Vec<String> {
        self.roots().names()
    }

    /// The public part, to compare with [`ClusterNode::remote_identity`](crate::ClusterNode::remote_identity).
    #[must_use]
    pub fn summary(&self) -> IdentitySummary {
        IdentitySummary { certificate: self.certificate(), trust_digest: self.roots().digest() }
    }

    /// Its part of a node's status.
    pub(in crate::cluster) fn status(&self) -> Status {
        Status {
            certificate: self.inner.chain[0].to_vec(),
            trust_digest: self.roots().digest(),
            ..Status::default()
        }
    }

    /// Checks the identity's certificate against its roots and revocation lists, at the time `now`, as a node does
    /// before it starts. [`verify`](Self::verify) tells whether peers accept it.
    ///
    /// # Errors
    /// The certificate has expired or is revoked, or its CA is not among the roots.
    pub fn check(&self, now: SystemTime) -> Result<(), CertificateError> {
        self.roots().valid_until(&self.inner.chain, unix_seconds(now)).map(drop)
    }

    /// The last second in which the certificate's CAs are valid, since 1970.
    pub(in crate::cluster) fn issuer_expiry(&self) -> i64 {
        self.roots().expiry_of(self.x509().issuer).unwrap_or_default()
    }

    pub(super) fn x509(&self) -> X509<'_> {
        X509::parse(&self.inner.chain[0]).expect("parsed when the identity was created")
    }

    /// Reads a peer's certificate, the first one in `chain`, and checks that it fits the profile of this
    /// cluster.
    ///
    /// This verifies no signature: `chain` must come from a completed TLS handshake.
    ///
    /// # Errors
    /// The certificate does not fit the profile, or belongs to another cluster.
    pub fn peer(&self, chain: &[CertificateDer<'static>]) -> Result<PeerCertificate, CertificateError> {
        self.judge(chain.first().ok_or(CertificateError::Missing)?)
    }

    /// Writes `node.pem`, `node-key.pem` (mode 0600), `roots.pem` and, if there are revocation lists,
    /// `crl.pem` into `dir`, which is created if necessary.
    ///
    /// # Errors
    /// [`IdentityError::Exists`] if one of the files exists, [`IdentityError::Io`] if one cannot be written.
    /// Either way, none of the files is left behind.
    pub fn save(&self, dir: impl AsRef<Path>) -> Result<(), IdentityError> {
        files::write_all(dir.as_ref(), &self.files())
    }

    /// The name, text and mode of each file.
    pub(super) fn files(&self) -> Vec<(&str, &str, u32)> {
        let Inner { chain_pem, key_pem, roots, .. } = &*self.inner;
        let mut files = vec![
            (NODE_FILE, &**chain_pem, PUBLIC),
            (NODE_KEY_FILE, key_pem, SECRET),
            (ROOTS_FILE, &roots.pem, PUBLIC),
        ];
        files.extend(roots.lists_pem.as_deref().map(|lists| (CRL_FILE, lists, PUBLIC)));
        files
    }

    /// Loads an identity that was written by [`Identity::save`].
    ///
    /// `roots.pem` may contain the certificates of several CAs. The node then accepts peers of all of them,
    /// so that a cluster can move from one CA to the next. The optional `crl.pem` contains their revocation
    /// lists. A folder that `regatta ca` has written must have that file.
    ///
    /// # Errors
    /// A file is missing or is not PEM, the certificate does not fit the profile, the key does not belong to it
    /// or is accessible to all users, a revocation list cannot be used or is older than `node.pem`, or the folder has a
    /// later format. The error names the file.
    pub fn load(dir: impl AsRef<Path>) -> Result<Self, IdentityError> {
        Self::load_with(dir, Issuer::Regatta)
    }

    /// Loads an identity like [`load`](Self::load), for a cluster whose certificates come from `issuer`.
    ///
    /// With [`Issuer::Other`], the files are `tls.crt` (the certificate, then any intermediate CAs), `tls.key`, `ca.crt`
    /// (the trusted CAs) and the optional `crl.pem`. A folder without `tls.crt` may use the names of `load`.
    ///
    /// # Errors
    /// As [`load`](Self::load). With [`Issuer::Other`], also if the identity is a shared one.
    pub fn load_with(dir: impl AsRef<Path>, issuer: Issuer) -> Result<Self, IdentityError> {
        Self::parse(&IdentityFiles::read(dir.as_ref(), issuer)?, issuer)
    }

    /// Loads an identity like [`load`](Self::load). A node or client that starts with it reloads the files
    /// within a second of each change, as with [`ClusterNode::set_identity`](crate::ClusterNode::set_identity).
    ///
    /// If the files are incomplete or invalid, the node logs that and keeps the identity that it has. It stores the
    /// revocations that it has seen in the [state folder](crate::attach::state_dir), so that a restart with older files does
    /// not undo them.
    ///
    /// # Errors
    /// As [`load`](Self::load).
    pub fn watch(dir: impl AsRef<Path>) -> Result<Self, IdentityError> {
        Self::watch_with(dir, Issuer::Regatta)
    }

    /// Loads an identity like [`load_with`](Self::load_with), and has it reloaded like [`watch`](Self::watch).
    ///
    /// ```no_run
    /// use regatta::{Identity, Issuer};
    ///
    /// // A secret that cert-manager renews.
    /// let identity = Identity::watch_with("/etc/regatta", Issuer::Other)?;
    /// # Ok::<(), regatta::cluster::IdentityError>(())
    /// ```
    ///
    /// # Errors
    /// As [`load_with`](Self::load_with).
    pub fn watch_with(dir: impl AsRef<Path>, issuer: Issuer) -> Result<Self, IdentityError> {
        let dir = dir.as_ref();
        let watched = std::path::absolute(dir).map_err(IdentityError::io(dir))?;
        Ok(Self { watched: Some(watched.into()), ..Self::load_with(dir, issuer)? })
    }

    pub(super) fn parse(files: &IdentityFiles, issuer: Issuer) -> Result<Self, IdentityError> {
        let identity = Self::parse_with_any_lists(files, issuer)?;
        list_note::check(files, &identity)?;
        Ok(identity)
    }

    /// Also accepts lists that are missing or out of date. Only the CA, which replaces them, may use this.
    pub(super) fn parse_with_any_lists(files: &IdentityFiles, issuer: Issuer) -> Result<Self, IdentityError> {
        let chain = files.certificate.certificates()?;
        let in_file = |source| IdentityError::Certificate { path: files.certificate.path.clone(), source };
        let x509 = X509::parse(&chain[0]).map_err(|error| in_file(error.into()))?;
        let PeerCertificate { cluster, name, .. } = certificate::read(&x509, issuer).map_err(in_file)?;
        if name.is_none() && issuer == Issuer::Other {
            return Err(in_file(CertificateError::Nameless));
        }

        let key = files.key.key(x509.public_key)?;
        let roots = Roots::read(files, &chain, issuer)?;
        let (chain_pem, key_pem) = (files.certificate.text(), files.key.text());
        Ok(Self::new(Inner { cluster, name, chain, chain_pem, roots, key, key_pem }))
    }

    /// The same certificate and key with other roots and revocation lists: the texts of `roots.pem` and
    /// `crl.pem`.
    ///
    /// # Errors
    /// There is no usable root, or a revocation list cannot be used.
    pub fn with_roots(&self, roots: &str, revocation_lists: Option<&str>) -> Result<Self, IdentityError> {
        let files = IdentityFiles {
            certificate: PemFile::new(NODE_FILE, list_note::removed(&self.inner.chain_pem).as_bytes()),
            key: PemFile::new(NODE_KEY_FILE, self.inner.key_pem.as_bytes()),
            roots: PemFile::new(ROOTS_FILE, roots.as_bytes()),
            lists: revocation_lists.map(|lists| PemFile::new(CRL_FILE, lists.as_bytes())),
        };
        Ok(Self { is_development: self.is_development, ..Self::parse(&files, self.issuer())? })
    }

    /// The same identity, which also refuses the certificates in `seen`.
    pub(in crate::cluster) fn remembering(&self, seen: &Revocations) -> Self {
        let inner = Inner {
            cluster: self.inner.cluster.clone(),
            name: self.inner.name.clone(),
            chain: self.chain(),
            chain_pem: self.inner.chain_pem.clone(),
            roots: self.roots().remembering(seen),
            key: self.key(),
            key_pem: self.inner.key_pem.clone(),
        };
        Self { inner: Arc::new(inner), ..self.clone() }
    }

    /// How many certificates it refuses although its revocation lists do not name them.
    pub(in crate::cluster) fn unlisted_revocations(&self) -> usize {
        self.roots().unlisted_count()
    }

    /// [`Identity::peer`] for a single certificate.
    pub(super) fn judge(&self, leaf: &CertificateDer<'_>) -> Result<PeerCertificate, CertificateError> {
        // Comparing public bytes is enough: TLS has the peer prove that it has the key.
        if self.is_shared() && *leaf != self.inner.chain[0] {
            return Err(CertificateError::NotShared);
        }
        let peer = certificate::read(&X509::parse(leaf)?, self.issuer())?;
        if peer.cluster != self.inner.cluster {
            return Err(CertificateError::Cluster {
                found: peer.cluster,
                expected: self.inner.cluster.clone(),
            });
        }
        if peer.name.is_none() && !self.is_shared() {
            return Err(CertificateError::Nameless);
        }
        Ok(peer)
    }

    /// The certificates to show.
    pub(super) fn chain(&self) -> Vec<CertificateDer<'static>> {
        self.inner.chain.clone()
    }

    pub(super) fn roots(&self) -> &Roots {
        &self.inner.roots
    }

    pub(super) fn key(&self) -> PrivateKeyDer<'static> {
        self.inner.key.clone_key()
    }
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = f.debug_struct("Identity");
        shown.field("cluster", &self.inner.cluster).field("name", &self.inner.name).finish_non_exhaustive()
    }
}

#[cfg(test)]
#[path = "identity_tests.rs"]
mod tests;
