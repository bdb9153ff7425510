//! Who a node is, and which peers it accepts.
//!
//! | File | Its one job |
//! |---|---|
//! | `identity` | [`Identity`]: what a node shows its peers and what it accepts from them |
//! | `issuer` | [`Issuer`]: who issues the certificates of a cluster |
//! | `authority` | [`ClusterCa`] and shared identities: makes keys and certificates (feature `generate`) |
//! | `secret` | [`ClusterSecret`]: a CA that follows from one secret |
//! | `development` | the shared identity in the user's state folder (feature `generate`) |
//! | `template` | what is filled into those certificates |
//! | `directory` | [`CaDirectory`]: a CA and everything that it has issued (feature `generate`) |
//! | `certificate` | reads a peer's certificate and checks that it fits the cluster's profile |
//! | `roots` | the trusted CAs: whether a certificate is revoked or expired |
//! | `path` | finds and verifies the path over the intermediate CAs of another issuer |
//! | `revocation` | reads a revocation list |
//! | `list_note` | the comment in `node.pem` that exposes a missing or an older revocation list |
//! | `remembered` | keeps the revocations that a node has seen across its restarts |
//! | `signature` | makes and verifies the signatures of renewals and revocation lists |
//! | `calendar` | dates and seconds since 1970 |
//! | `error` | why an identity cannot be created, saved, loaded or replaced |
//! | `x509` | reads the certificate's fields from its bytes |
//! | `files` | PEM files: all are written, or none |
//! | `watch` | notices when the files of an identity change |
//! | `renewal` | proves the key of a new certificate on an established connection |
//! | `tls` | TLS settings, and the verifier of peers |
//! | `quic` | the settings of QUIC that follow from an identity |
//!
//! Each node checks validity against its own clock. If that clock jumps past the expiry of its peers' certificates, the
//! node disconnects those peers. Setting a clock back closes no connection.

#[cfg(feature = "generate")]
mod authority;
mod calendar;
mod certificate;
#[cfg(feature = "generate")]
mod development;
#[cfg(feature = "generate")]
mod directory;
mod error;
mod files;
mod fingerprints;
mod identity;
mod issuer;
mod list_note;
mod path;
mod quic;
mod remembered;
mod renewal;
mod revocation;
mod roots;
mod secret;
mod signature;
#[cfg(feature = "generate")]
mod template;
mod tls;
#[cfg(test)]
#[cfg(not(feature = "model"))]
mod validity_tests;
mod watch;
mod x509;

#[cfg(feature = "generate")]
pub use authority::{
    CA_VALID_FOR, ClusterCa, DEFAULT_CLUSTER, IssueOptions, NODE_VALID_FOR, SHARED_VALID_FOR,
};
pub(super) use calendar::utc_of_seconds;
pub use certificate::{CertificateError, PeerCertificate, Role};
#[cfg(feature = "generate")]
pub use directory::{CaDirectory, CaDirectoryError, IssuedCertificate, RotationStep};
pub use error::{IdentityError, SetIdentityError};
pub(super) use fingerprints::Fingerprints;
pub use identity::{Identity, IdentitySummary};
pub use issuer::{Issuer, ParseIssuerError};
pub use quic::{NodeCredentials, endpoint_config};
pub(super) use revocation::Revocations;
pub use secret::{ClusterSecret, SecretError};
pub(super) use tls::provider;
pub use tls::{ALPN, TlsConfigs, TlsError};
pub(super) use watch::FolderWatch;
