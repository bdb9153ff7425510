//! Makes keys and certificates: a cluster's CA, the identities that it issues, and shared identities.

use std::fmt;
use std::path::Path;
use std::time::{Duration, SystemTime};

use rcgen::{
    CertificateParams, CertificateRevocationListParams, Issuer, KeyIdMethod, KeyPair, RevokedCertParams,
};
use regatta_proto::id::{ClusterName, NodeName};
use ring::digest;
use ring::rand::{SecureRandom, SystemRandom};
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use time::OffsetDateTime;

use super::calendar::{system_time, unix_seconds};
use super::certificate::{CertificateError, Role, authority_name};
use super::error::IdentityError;
use super::files::{self, PUBLIC, PemFile, SECRET};
use super::identity::{Identity, Inner};
use super::roots::Roots;
use super::template::{self, SERIAL_BYTES, Stamp};
use super::x509::{COMMON_NAME, Der, Malformed, OBJECT_ID, SEQUENCE, SET, X509};
use crate::cluster::format::Format;

/// The cluster of a CA or an identity that was generated without naming one.
pub const DEFAULT_CLUSTER: &str = "main";
/// How long a node's certificate is valid by default.
pub const NODE_VALID_FOR: Duration = Duration::from_secs(24 * 60 * 60);
/// How long a shared identity is valid by default.
pub const SHARED_VALID_FOR: Duration = Duration::from_secs(365 * 24 * 60 * 60);
/// How long a CA is valid by default. No certificate outlives the CA that signed it.
pub const CA_VALID_FOR: Duration = Duration::from_secs(3650 * 24 * 60 * 60);
/// By default, certificates are valid from this long before their issue, for nodes whose clocks are behind.
pub(super) const BACKDATE: Duration = Duration::from_secs(5 * 60);

/// A cluster's certificate authority, which issues each node's [`Identity`].
///
/// Whoever has the CA's key decides which nodes belong to the cluster: keep it away from the nodes. Nodes
/// need only the CA's certificate, and refuse peers whose certificate was signed by another CA.
///
/// ```
/// # use regatta::prelude::*;
/// # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let ca = regatta::ClusterCa::generate()?;
/// let identity = ca.issue("london")?;
/// assert_eq!(identity.node_name().unwrap().as_str(), "london");
/// # Ok(()) }
/// ```
pub struct ClusterCa {
    cluster: ClusterName,
    certificate: CertificateDer<'static>,
    certificate_pem: String,
    issuer: Issuer<'static, KeyPair>,
}

/// Options of a certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IssueOptions {
    /// How long the certificate is valid, from the time of issue. It ends with the CA's certificate at the
    /// latest.
    pub valid_for: Duration,
    /// How long before the time of issue the certificate is valid already.
    pub backdate: Duration,
    /// The time of issue. Default: now.
    pub at: SystemTime,
    /// The source of the key and the serial number in simulations. It reveals the key. Default: the system's
    /// randomness.
    #[doc(hidden)]
    pub entropy: Option<[u8; 32]>,
}

impl Default for IssueOptions {
    fn default() -> Self {
        Self { valid_for: NODE_VALID_FOR, backdate: BACKDATE, at: SystemTime::now(), entropy: None }
    }
}

impl ClusterCa {
    /// Generates a CA for the cluster [`DEFAULT_CLUSTER`].
    ///
    /// # Errors
    /// [`IdentityError::Crypto`] if the system provides no randomness.
    pub fn generate() -> Result<Self, IdentityError> {
        Self::generate_for(ClusterName::new(DEFAULT_CLUSTER)?)
    }

    /// Generates a CA for `cluster`.
    ///
    /// # Errors
    /// [`IdentityError::Crypto`] if the system provides no randomness.
    pub fn generate_for(cluster: ClusterName) -> Result<Self, IdentityError> {
        Self::generate_with(cluster, &IssueOptions { valid_for: CA_VALID_FOR, ..IssueOptions::default() })
    }

    /// Generates a CA for `cluster`, with options.
    ///
    /// # Errors
    /// [`IdentityError::Validity`] if the period of validity is invalid, [`IdentityError::Crypto`] if the
    /// system provides no randomness.
    pub fn generate_with(cluster: ClusterName, options: &IssueOptions) -> Result<Self, IdentityError> {
        let key = new_key(options)?;
        let stamp = stamp(options, None)?;
        let params = template::authority(&cluster, &stamp);
        let signed = params.self_signed(&key).map_err(crypto("sign the CA's certificate"))?;
        Ok(Self {
            cluster,
            certificate: signed.der().clone(),
            certificate_pem: signed.pem(),
            issuer: Issuer::new(params, key),
        })
    }

    /// Issues an identity to the node `name`. It is valid for [`NODE_VALID_FOR`].
    ///
    /// # Errors
    /// [`IdentityError::Name`] if `name` is not a valid node name, and the errors of
    /// [`issue_with`](Self::issue_with).
    pub fn issue(&self, name: &str) -> Result<Identity, IdentityError> {
        self.issue_with(name, &IssueOptions::default())
    }

    /// Issues an identity to the node `name`, with options.
    ///
    /// # Errors
    /// [`IdentityError::Name`] if `name` is not a valid node name, [`IdentityError::Validity`] if the period
    /// of validity is invalid, [`IdentityError::Crypto`] if the system provides no randomness.
    pub fn issue_with(&self, name: &str, options: &IssueOptions) -> Result<Identity, IdentityError> {
        self.issue_as(Role::Node, name, options)
    }

    /// Issues an identity to a node or an operator.
    ///
    /// # Errors
    /// As [`issue_with`](Self::issue_with).
    pub fn issue_as(
        &self,
        role: Role,
        name: &str,
        options: &IssueOptions,
    ) -> Result<Identity, IdentityError> {
        let name = NodeName::new(name)?;
        let stamp = stamp(options, Some(self.x509().not_after))?;
        let template = if role == Role::Node { template::node } else { template::operator };
        let params = template(&self.cluster, &name, &stamp).map_err(crypto(SIGN_NODE))?;
        self.sign(&params, name, &new_key(options)?)
    }

    /// Signs any certificate. Tests use it for certificates outside the profile.
    pub(super) fn sign(
        &self,
        params: &CertificateParams,
        name: NodeName,
        key: &KeyPair,
    ) -> Result<Identity, IdentityError> {
        let signed = params.signed_by(key, &self.issuer).map_err(crypto(SIGN_NODE))?;
        Ok(Identity::new(Inner {
            cluster: self.cluster.clone(),
            name: Some(name),
            chain: vec![signed.der().clone()],
            chain_pem: with_format(&signed.pem()),
            roots: Roots::single(self.certificate.clone(), self.certificate_pem.clone()),
            key: PrivatePkcs8KeyDer::from(key.serialize_der()).into(),
            key_pem: key.serialize_pem(),
        }))
    }

    /// Signs a revocation list in PEM, for `crl.pem` or [`Identity::with_roots`]. `revoked` has the
    /// [serial number](super::PeerCertificate::serial) of each certificate and the time of its revocation.
    ///
    /// The list is valid as long as the CA. The same entries give the same text.
    ///
    /// # Errors
    /// [`IdentityError::Crypto`] if a serial number is invalid, [`IdentityError::Validity`] if a time is outside
    /// the calendar.
    pub fn revocation_list(&self, revoked: &[(&str, SystemTime)]) -> Result<String, IdentityError> {
        self.revocation_list_until(revoked, self.x509().not_after)
    }

    pub(super) fn revocation_list_until(
        &self,
        revoked: &[(&str, SystemTime)],
        next_update: i64,
    ) -> Result<String, IdentityError> {
        let entries = revoked.iter().map(|(serial, at)| {
            let serial = u128::from_str_radix(serial, 16).map_err(|_| IdentityError::Crypto {
                attempt: SIGN_LIST,
                detail: format!("{serial:?} is not a serial number of {SERIAL_BYTES} bytes in hexadecimal"),
            })?;
            Ok(RevokedCertParams {
                serial_number: serial.to_be_bytes().to_vec().into(),
                revocation_time: moment(unix_seconds(*at))?,
                reason_code: None,
                invalidity_date: None,
            })
        });
        let changed = revoked.iter().map(|(_, at)| unix_seconds(*at)).fold(self.x509().not_before, i64::max);
        let params = CertificateRevocationListParams {
            this_update: moment(changed.min(next_update - 1))?,
            next_update: moment(next_update)?,
            crl_number: (1 + revoked.len() as u64).into(),
            issuing_distribution_point: None,
            revoked_certs: entries.collect::<Result<_, IdentityError>>()?,
            key_identifier_method: KeyIdMethod::Sha256,
        };
        params.signed_by(&self.issuer).and_then(|list| list.pem()).map_err(crypto(SIGN_LIST))
    }

    /// The cluster that the CA issues identities for.
    #[must_use]
    pub fn cluster(&self) -> &ClusterName {
        &self.cluster
    }

    /// The CA's unique name, which is the [issuer](super::PeerCertificate::issuer) of its certificates.
    #[must_use]
    pub fn name(&self) -> String {
        authority_name(self.x509().subject)
    }

    /// The last second at which the CA is valid.
    #[must_use]
    pub fn not_after(&self) -> SystemTime {
        system_time(self.x509().not_after)
    }

    /// The CA's certificate in PEM. It is not secret: every node has it among its roots.
    #[must_use]
    pub fn certificate_pem(&self) -> &str {
        &self.certificate_pem
    }

    /// Writes `ca.pem` and `ca-key.pem` (mode 0600) into `dir`, which is created if necessary.
    ///
    /// # Errors
    /// [`IdentityError::Exists`] if one of the files exists, [`IdentityError::Io`] if one cannot be written.
    /// Either way, none of the files is left behind.
    pub fn save(&self, dir: impl AsRef<Path>) -> Result<(), IdentityError> {
        let key = self.issuer.key().serialize_pem();
        let certificate = with_format(&self.certificate_pem);
        let files = [(CA_FILE, &*certificate, PUBLIC), (CA_KEY_FILE, &key, SECRET)];
        files::write_all(dir.as_ref(), &files)
    }

    /// Loads a CA that was written by [`ClusterCa::save`].
    ///
    /// # Errors
    /// A file is missing or is not PEM, the certificate is not a cluster CA's, or the key does not belong to
    /// it or is accessible to all users. The error names the file.
    pub fn load(dir: impl AsRef<Path>) -> Result<Self, IdentityError> {
        let dir = dir.as_ref();
        let path = dir.join(CA_FILE);
        let file = PemFile::read(path.clone())?;
        let certificate = file.certificates()?.swap_remove(0);
        let in_file = |source| IdentityError::Certificate { path: path.clone(), source };
        let x509 = X509::parse(&certificate).map_err(|error| in_file(error.into()))?;
        let (cluster, name) = read_authority(&x509).map_err(in_file)?;
        let key = PemFile::read_secret(dir.join(CA_KEY_FILE))?.key(x509.public_key)?;
        let key = KeyPair::try_from(&key).map_err(crypto("use the CA's key"))?;
        let mut params = CertificateParams::default();
        params.distinguished_name = template::subject(name, &cluster);
        // The text goes into the roots of nodes, and the version belongs to this folder alone.
        let certificate_pem = file.text().replace(&Format::IDENTITY.comment(), "");
        Ok(Self { cluster, certificate_pem, issuer: Issuer::new(params, key), certificate })
    }

    pub(super) fn x509(&self) -> X509<'_> {
        X509::parse(&self.certificate).expect("parsed when the CA was created")
    }
}

/// The cluster and the common name in a CA's certificate. Its subject must consist of these two, encoded as
/// in `template`: otherwise the certificates that it issues would name an issuer that peers do not find.
fn read_authority<'a>(x509: &X509<'a>) -> Result<(ClusterName, &'a str), CertificateError> {
    if !x509.is_ca {
        return Err(CertificateError::IsNoCa);
    }
    x509.ed25519_key().ok_or(CertificateError::KeyAlgorithm)?;
    let mut subject = Der(x509.subject);
    let mut attribute = |id: &[u8]| {
        let mut attribute = Der(Der(subject.read(SET)?).only(SEQUENCE)?);
        let found = attribute.read(OBJECT_ID)?;
        let text = std::str::from_utf8(attribute.only(UTF8_STRING)?).ok();
        text.filter(|_| found == id).ok_or(Malformed("its subject is not a cluster CA's"))
    };
    let (cluster, name) = (attribute(ORGANIZATION)?, attribute(COMMON_NAME)?);
    subject.finish()?;
    Ok((ClusterName::new(cluster)?, name))
}

impl fmt::Debug for ClusterCa {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterCa").field("cluster", &self.cluster).finish_non_exhaustive()
    }
}

impl Identity {
    /// Generates an identity that all nodes of the cluster [`DEFAULT_CLUSTER`] share, for development.
    ///
    /// It accepts only itself. It proves no names: each node may use any name that is free. Use a
    /// [`ClusterCa`] where that matters.
    ///
    /// # Errors
    /// [`IdentityError::Crypto`] if the system provides no randomness.
    pub fn generate() -> Result<Self, IdentityError> {
        Self::generate_for(ClusterName::new(DEFAULT_CLUSTER)?)
    }

    /// [`generate`](Self::generate) for another cluster.
    ///
    /// # Errors
    /// [`IdentityError::Crypto`] if the system provides no randomness.
    pub fn generate_for(cluster: ClusterName) -> Result<Self, IdentityError> {
        Self::generate_with(cluster, &IssueOptions { valid_for: SHARED_VALID_FOR, ..IssueOptions::default() })
    }

    /// [`generate`](Self::generate) for another cluster, with options.
    ///
    /// # Errors
    /// [`IdentityError::Validity`] if the period of validity is invalid, [`IdentityError::Crypto`] if the
    /// system provides no randomness.
    pub fn generate_with(cluster: ClusterName, options: &IssueOptions) -> Result<Self, IdentityError> {
        let key = new_key(options)?;
        let params = template::shared(&cluster, &stamp(options, None)?).map_err(crypto(SIGN_SHARED))?;
        let signed = params.self_signed(&key).map_err(crypto(SIGN_SHARED))?;
        let chain = vec![signed.der().clone()];
        Ok(Self::new(Inner {
            cluster,
            name: None,
            roots: Roots::single(chain[0].clone(), signed.pem()),
            chain,
            chain_pem: with_format(&signed.pem()),
            key: PrivatePkcs8KeyDer::from(key.serialize_der()).into(),
            key_pem: key.serialize_pem(),
        }))
    }
}

/// An Ed25519 key. All of its keys and signatures have the same length, and so have all handshakes.
///
/// It is stored as PKCS #8 version 1. `rcgen` would generate version 2, which OpenSSL 3.0 cannot read.
fn new_key(options: &IssueOptions) -> Result<KeyPair, IdentityError> {
    let seed = options.entropy.map_or_else(|| random("generate a key"), Ok)?;
    KeyPair::try_from([ED25519_PKCS8, &seed].concat()).map_err(crypto("generate a key"))
}

pub(super) fn random<const BYTES: usize>(attempt: &'static str) -> Result<[u8; BYTES], IdentityError> {
    let mut bytes = [0; BYTES];
    let filled = SystemRandom::new().fill(&mut bytes);
    let detail = "the system provides no randomness";
    filled.map(|()| bytes).map_err(|_| IdentityError::Crypto { attempt, detail: detail.to_owned() })
}

/// A new serial number, and the period of validity, which ends at `authority_end` at the latest.
fn stamp(options: &IssueOptions, authority_end: Option<i64>) -> Result<Stamp, IdentityError> {
    let seconds = |duration: Duration| i64::try_from(duration.as_secs()).ok();
    let at = options.at.duration_since(SystemTime::UNIX_EPOCH).ok().and_then(seconds).ok_or(BEYOND)?;
    let first = seconds(options.backdate).and_then(|backdate| at.checked_sub(backdate)).ok_or(BEYOND)?;
    let last = seconds(options.valid_for).and_then(|valid| at.checked_add(valid)).ok_or(BEYOND)?;
    let last = last.min(authority_end.unwrap_or(i64::MAX));
    if last < first {
        return Err(IdentityError::Validity("it begins after the CA's certificate has expired"));
    }
    let (not_before, not_after) = (moment(first)?, moment(last)?);

    let mut serial = [0; SERIAL_BYTES];
    if let Some(seed) = options.entropy {
        serial.copy_from_slice(&digest::digest(&digest::SHA256, &seed).as_ref()[..SERIAL_BYTES]);
    } else {
        serial = random("generate a serial number")?;
    }
    // DER drops leading zeros, and adds one before a byte whose top bit is set. This first byte avoids both,
    // so that all serial numbers have the same length.
    serial[0] = serial[0] & 0x3f | 0x40;
    Ok(Stamp { not_before, not_after, serial })
}

fn moment(seconds: i64) -> Result<OffsetDateTime, IdentityError> {
    OffsetDateTime::from_unix_timestamp(seconds).map_err(|_| BEYOND)
}

/// The text of `node.pem` or `ca.pem`: the version of its folder, and the certificate.
fn with_format(certificate: &str) -> String {
    Format::IDENTITY.comment() + certificate
}

fn crypto(attempt: &'static str) -> impl Fn(rcgen::Error) -> IdentityError {
    move |error| IdentityError::Crypto { attempt, detail: error.to_string() }
}

pub(super) const CA_FILE: &str = "ca.pem";
pub(super) const CA_KEY_FILE: &str = "ca-key.pem";
/// What precedes the 32 bytes of an Ed25519 key in PKCS #8, version 1 (RFC 8410, section 7).
const ED25519_PKCS8: &[u8] = &[0x30, 0x2e, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 0x22, 4, 0x20];
/// The object identifier 2.5.4.10.
const ORGANIZATION: &[u8] = &[0x55, 4, 10];
/// A DER tag.
const UTF8_STRING: u8 = 0x0c;
const BEYOND: IdentityError = IdentityError::Validity("it is outside the calendar");
const SIGN_LIST: &str = "sign the revocation list";
const SIGN_NODE: &str = "sign the node's certificate";
const SIGN_SHARED: &str = "sign the shared certificate";
