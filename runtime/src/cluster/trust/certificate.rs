//! Reads a peer's certificate and checks that it fits the cluster's profile.
//!
//! The profile follows the SPIFFE X.509-SVID specification. A node's identity is the certificate's only URI
//! name, `spiffe://regatta.internal/<cluster>/node/<name>`. For the usual server check there are two DNS
//! names as well: `<name>.<cluster>.internal`, and `member.<cluster>.internal`, which all nodes of the
//! cluster have, so that a node can be dialled by its address before its name is known.
//!
//! An operator's certificate has `operator` in place of `node`, and neither DNS names nor serverAuth.
//!
//! Keys are Ed25519 keys, and serial numbers are 16 random bytes. A holder is no CA, and has the critical key usage
//! digitalSignature. The CA has path length 0, and the key usages keyCertSign and cRLSign. A shared identity has the
//! URI `spiffe://regatta.internal/<cluster>/shared`, and only the second DNS name. The trust domain is never resolved.
//!
//! Other issuers add names and usages of their own, so with [`Issuer::Other`] only the URI name says who the holder
//! is and which role it has. The usages that the role needs must be there, and others may be.
//!
//! Only the profile is checked here. The verifier in `tls` also checks the signature, the period of validity
//! and the proof of the key; trust a name only if both accept the certificate.

use std::fmt;
use std::time::SystemTime;

use regatta_proto::access::Principal;
use regatta_proto::id::{ClusterName, NodeName, ParseIdError, RESERVED_LABEL};
use thiserror::Error;

use super::calendar::{system_time, utc};
use super::issuer::Issuer;
use super::signature;
use super::x509::{AltName, Malformed, Usage, X509, common_name};

/// The SPIFFE trust domain of all clusters. It is never resolved.
pub(super) const TRUST_DOMAIN: &str = "regatta.internal";

/// What the holder of a certificate may be in the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// A member, or a [client](crate::ClusterClient).
    Node,
    /// Only a [client](crate::ClusterClient), which can observe nodes but cannot use their processes.
    Operator,
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Node => NODE,
            Self::Operator => OPERATOR,
        })
    }
}

/// What a certificate says about its holder.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct PeerCertificate {
    /// The node or operator that it was issued to. `None` for a shared identity.
    pub name: Option<NodeName>,
    /// Which of the two the holder is.
    pub role: Role,
    /// The cluster that it is valid in.
    pub cluster: ClusterName,
    /// The serial number in lower-case hexadecimal.
    pub serial: String,
    /// The name of the CA that signed it.
    pub issuer: String,
    /// The first second at which it is valid.
    pub not_before: SystemTime,
    /// The last second at which it is valid.
    pub not_after: SystemTime,
}

impl PeerCertificate {
    /// The SPIFFE ID of the holder, such as `spiffe://regatta.internal/main/node/london`.
    #[must_use]
    pub fn spiffe_id(&self) -> String {
        match &self.name {
            Some(name) => format!("spiffe://{TRUST_DOMAIN}/{}/{}/{name}", self.cluster, self.role),
            None => format!("spiffe://{TRUST_DOMAIN}/{}/{SHARED}", self.cluster),
        }
    }

    /// The holder, as an ACL names it.
    #[must_use]
    pub fn principal(&self) -> Principal {
        match (self.name.clone(), self.role) {
            (None, _) => Principal::Shared,
            (Some(name), Role::Node) => Principal::Node(name),
            (Some(name), Role::Operator) => Principal::Operator(name),
        }
    }

    /// Checks that this certificate has the same holder as `earlier`.
    pub(super) fn renews(&self, earlier: &Self) -> Result<(), CertificateError> {
        let (found, expected) = (self.spiffe_id(), earlier.spiffe_id());
        if found == expected { Ok(()) } else { Err(CertificateError::Holder { found, expected }) }
    }
}

/// Why a certificate is not accepted. Peers with such certificates are refused in the handshake.
///
/// Text from the certificate is escaped and truncated, so that messages are safe to log.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum CertificateError {
    /// The peer showed no certificate.
    #[error("no certificate was shown; every node needs an identity of the cluster")]
    Missing,
    /// The bytes are not an X.509 certificate of version 3, or one of its extensions cannot be read.
    #[error("the certificate cannot be read: {0}")]
    Malformed(String),
    /// There is not exactly one URI name, so the certificate does not identify a node.
    #[error("the certificate has {found} URI names instead of exactly one")]
    UriNames {
        /// The number of URI names.
        found: usize,
    },
    /// The URI name is not a SPIFFE ID.
    #[error("{uri:?} is not a SPIFFE ID; expected spiffe://{TRUST_DOMAIN}/<cluster>/node/<name>")]
    NotSpiffe {
        /// The URI name.
        uri: String,
    },
    /// The SPIFFE ID belongs to another trust domain.
    #[error("the certificate belongs to the trust domain {found:?} instead of \"{TRUST_DOMAIN}\"")]
    TrustDomain {
        /// The trust domain in the certificate.
        found: String,
    },
    /// The SPIFFE ID identifies neither a node nor an operator.
    #[error("{uri:?} is not the id of a node; expected spiffe://{TRUST_DOMAIN}/<cluster>/node/<name>")]
    NotANode {
        /// The URI name.
        uri: String,
    },
    /// The cluster or the node in the SPIFFE ID is not a valid DNS label, or is reserved.
    #[error("the certificate's SPIFFE ID is invalid: {0}")]
    Label(#[from] ParseIdError),
    /// It was issued for another cluster.
    #[error("the certificate is for cluster \"{found}\"; this is cluster \"{expected}\"")]
    Cluster {
        /// The cluster in the certificate.
        found: ClusterName,
        /// The cluster of this identity.
        expected: ClusterName,
    },
    /// The DNS names do not match the SPIFFE ID, or there are names of other kinds.
    #[error("the certificate's DNS names must be exactly \"{own}\" and \"{member}\"")]
    DnsNames {
        /// The node's own name.
        own: String,
        /// The name that all nodes of the cluster have.
        member: String,
    },
    /// It may sign certificates. A node's key must not be able to create other nodes.
    #[error("the certificate is a CA's; a node's must have cA=false")]
    IsCa,
    /// It may not sign certificates, but a CA's certificate was expected.
    #[error("the certificate is not a CA's")]
    IsNoCa,
    /// The key usage is not critical, or not exactly digitalSignature.
    #[error("the certificate's key usage must be critical and exactly digitalSignature")]
    KeyUsage,
    /// The extended key usage lacks clientAuth or serverAuth. A node needs both.
    #[error("the certificate's extended key usage must have both clientAuth and serverAuth")]
    ExtendedKeyUsage,
    /// It is an operator's, but could be used to accept connections.
    #[error("an operator's certificate must have only the extended key usage clientAuth, and no DNS names")]
    Operator,
    /// It is a shared identity, but this node's identity is not.
    #[error("the certificate is a shared one and names no node; issue one to the peer from the cluster's CA")]
    Nameless,
    /// This node has a shared identity, and the peer has another one.
    #[error("the certificate is not the shared identity of this cluster; all nodes must use the same one")]
    NotShared,
    /// The key is of another algorithm than Ed25519.
    #[error("the certificate's key must be an Ed25519 key, unless all nodes have `issuer = \"other\"`")]
    KeyAlgorithm,
    /// It is from another issuer, and its key is of an unsupported algorithm.
    #[error("the certificate's key must be an Ed25519, ECDSA P-256, ECDSA P-384 or RSA key")]
    UnsupportedKey,
    /// It is from another issuer, and does not allow what its holder must do.
    #[error("the certificate lacks the usage {0}")]
    MissingUsage(&'static str),
    /// It is from another issuer, and the certificates shown with it do not lead to a trusted CA.
    #[error(
        "no chain leads from the certificate's issuer {issuer} to a trusted CA ({}); intermediate CAs must follow the certificate in its file",
        trusted.join(", ")
    )]
    NoPath {
        /// The CA that the certificate names.
        issuer: String,
        /// The CAs in `ca.crt`.
        trusted: Vec<String>,
    },
    /// A CA above it is revoked.
    #[error("the certificate's CA {name} was revoked at {}", utc(at))]
    CaRevoked {
        /// The CA.
        name: String,
        /// When it was revoked.
        at: SystemTime,
    },
    /// No trusted CA has signed it.
    #[error("the certificate's issuer is {issuer}; the trusted CAs are {}", trusted.join(", "))]
    Issuer {
        /// The CA that the certificate names.
        issuer: String,
        /// The CAs in `roots.pem`.
        trusted: Vec<String>,
    },
    /// A signature is wrong, or TLS refuses the certificate for another reason.
    #[error("the certificate cannot be verified: {0}")]
    NotVerified(String),
    /// It is meant to replace the certificate of another holder.
    #[error("the certificate is for {found}; it cannot replace one for {expected}")]
    Holder {
        /// The SPIFFE ID in the new certificate.
        found: String,
        /// The SPIFFE ID in the current one.
        expected: String,
    },
    /// Its CA has revoked it.
    #[error("the certificate {serial} was revoked at {}", utc(at))]
    Revoked {
        /// Its serial number.
        serial: String,
        /// When it was revoked.
        at: SystemTime,
    },
    /// Its period of validity has ended, or that of its CA.
    #[error("the certificate was valid until {}; the clock shows {}", utc(not_after), utc(now))]
    Expired {
        /// The last second at which it was valid.
        not_after: SystemTime,
        /// The time of the node that checks it.
        now: SystemTime,
    },
    /// Its period of validity has not begun.
    #[error("the certificate is valid from {}; the clock shows {}", utc(not_before), utc(now))]
    NotYetValid {
        /// The first second at which it is valid.
        not_before: SystemTime,
        /// The time of the node that checks it.
        now: SystemTime,
    },
    /// The revocation list of its CA is out of date, so the certificate may have been revoked.
    #[error("the CA's revocation list was valid until {}; the clock shows {}", utc(next_update), utc(now))]
    RevocationListExpired {
        /// When the next list was due.
        next_update: SystemTime,
        /// The time of the node that checks it.
        now: SystemTime,
    },
}

impl From<Malformed> for CertificateError {
    fn from(malformed: Malformed) -> Self {
        Self::Malformed(malformed.to_string())
    }
}

/// Reads a certificate other than a CA's. Checks all of the profile except which cluster it is for.
pub(super) fn read(x509: &X509<'_>, issuer: Issuer) -> Result<PeerCertificate, CertificateError> {
    if x509.is_ca {
        return Err(CertificateError::IsCa);
    }
    match issuer {
        Issuer::Regatta if x509.ed25519_key().is_none() => return Err(CertificateError::KeyAlgorithm),
        Issuer::Regatta if !x509.only_signs => return Err(CertificateError::KeyUsage),
        Issuer::Other if !signature::supports_key(x509) => return Err(CertificateError::UnsupportedKey),
        Issuer::Regatta | Issuer::Other => {}
    }

    let (cluster, role, name) = spiffe_id(&x509.names)?;
    match role {
        _ if issuer == Issuer::Other => check_usages(x509, role)?,
        Role::Node => check_node(x509, &cluster, name.as_ref())?,
        Role::Operator if x509.purposes == [CLIENT_AUTH] && x509.names.len() == 1 => {}
        Role::Operator => return Err(CertificateError::Operator),
    }
    Ok(PeerCertificate {
        name,
        role,
        cluster,
        serial: serial_text(x509.serial),
        issuer: authority_name(x509.issuer),
        not_before: system_time(x509.not_before),
        not_after: system_time(x509.not_after),
    })
}

/// Checks that a certificate of another issuer allows what its holder must do.
fn check_usages(x509: &X509<'_>, role: Role) -> Result<(), CertificateError> {
    let missing = if !x509.allows(Usage::Sign) {
        "digitalSignature"
    } else if !x509.purposes.contains(&CLIENT_AUTH) {
        "clientAuth"
    } else if role == Role::Node && !x509.purposes.contains(&SERVER_AUTH) {
        "serverAuth"
    } else {
        return Ok(());
    };
    Err(CertificateError::MissingUsage(missing))
}

/// Checks what a node needs to accept connections as well as to open them.
fn check_node(
    x509: &X509<'_>,
    cluster: &ClusterName,
    name: Option<&NodeName>,
) -> Result<(), CertificateError> {
    if ![SERVER_AUTH, CLIENT_AUTH].iter().all(|purpose| x509.purposes.contains(purpose)) {
        return Err(CertificateError::ExtendedKeyUsage);
    }
    let member = member_name(cluster);
    let own = name.map_or_else(|| member.clone(), |name| node_name(cluster, name));
    // A shared certificate has one DNS name, which is both.
    let expected = if name.is_some() { 3 } else { 2 };
    let has = |wanted| x509.names.contains(&AltName::Dns(wanted));
    if !has(&own) || !has(&member) || x509.names.len() != expected {
        return Err(CertificateError::DnsNames { own, member });
    }
    Ok(())
}

/// The name of a CA for messages, from its encoded attributes.
pub(super) fn authority_name(attributes: &[u8]) -> String {
    truncate(common_name(attributes).unwrap_or("unnamed")).escape_debug().to_string()
}

/// The cluster, the role, and the name unless the certificate is a shared one.
fn spiffe_id(names: &[AltName<'_>]) -> Result<(ClusterName, Role, Option<NodeName>), CertificateError> {
    let uris = names.iter().filter_map(|name| if let AltName::Uri(uri) = name { Some(*uri) } else { None });
    let uris: Vec<&str> = uris.collect();
    let [uri] = uris[..] else { return Err(CertificateError::UriNames { found: uris.len() }) };
    let id = uri.strip_prefix("spiffe://").and_then(|id| id.split_once('/'));
    let (domain, path) = id.ok_or_else(|| CertificateError::NotSpiffe { uri: truncate(uri) })?;
    if domain != TRUST_DOMAIN {
        return Err(CertificateError::TrustDomain { found: truncate(domain) });
    }
    match path.split('/').collect::<Vec<_>>()[..] {
        [cluster, NODE, name] => Ok((ClusterName::new(cluster)?, Role::Node, Some(NodeName::new(name)?))),
        [cluster, OPERATOR, name] => {
            Ok((ClusterName::new(cluster)?, Role::Operator, Some(NodeName::new(name)?)))
        }
        [cluster, SHARED] => Ok((ClusterName::new(cluster)?, Role::Node, None)),
        _ => Err(CertificateError::NotANode { uri: truncate(uri) }),
    }
}

/// `member.<cluster>.internal`, the DNS name that all nodes of the cluster have.
pub(super) fn member_name(cluster: &ClusterName) -> String {
    format!("{RESERVED_LABEL}.{cluster}.internal")
}

/// `<node>.<cluster>.internal`, the DNS name of a single node.
pub(super) fn node_name(cluster: &ClusterName, node: &NodeName) -> String {
    format!("{node}.{cluster}.internal")
}

/// A serial number as issuers show it: without the zero that DER puts before a byte whose top bit is set.
pub(super) fn serial_text(serial: &[u8]) -> String {
    match serial {
        [0, rest @ ..] if !rest.is_empty() => hex(rest),
        _ => hex(serial),
    }
}

pub(super) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn truncate(text: &str) -> String {
    text.chars().take(QUOTE_CHARS_MAX).collect()
}

const QUOTE_CHARS_MAX: usize = 128;
/// Parts of a SPIFFE ID's path.
pub(super) const NODE: &str = "node";
pub(super) const OPERATOR: &str = "operator";
pub(super) const SHARED: &str = "shared";
/// The object identifiers 1.3.6.1.5.5.7.3.1 and 2.
pub(super) const SERVER_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 1];
const CLIENT_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 2];

#[cfg(test)]
#[path = "certificate_tests.rs"]
mod tests;
