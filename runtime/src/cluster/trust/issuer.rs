//! Who issues the certificates of a cluster.

use std::fmt;
use std::str::FromStr;

use thiserror::Error;

/// Who issues the certificates of a cluster. It decides which files are read, and which certificates are accepted.
///
/// With either issuer, a certificate proves the name and the role of its holder, and can be revoked.
///
/// ```
/// use regatta::Issuer;
///
/// assert_eq!("other".parse(), Ok(Issuer::Other));
/// assert_eq!(Issuer::default().to_string(), "regatta");
/// ```
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Issuer {
    /// `regatta ca`, or a [`ClusterCa`](crate::ClusterCa). All keys are Ed25519 keys, and a trusted CA signs each
    /// certificate itself.
    #[default]
    Regatta,
    /// Another CA, such as cert-manager, Vault or openssl. Keys may also be ECDSA or RSA keys, there may be
    /// intermediate CAs, and the files may be called `tls.crt`, `tls.key` and `ca.crt`.
    ///
    /// Certificates of [`Regatta`](Self::Regatta) are accepted too if their CA is trusted, so a running cluster can
    /// change its issuer.
    ///
    /// A certificate needs exactly one URI name, `spiffe://regatta.internal/CLUSTER/node/NAME`, with `operator` in place of
    /// `node` for an operator. That name alone decides the role. The subject and all other names are ignored. A node needs
    /// the extended key usages `serverAuth` and `clientAuth`, and an operator needs `clientAuth`. A key usage, if present,
    /// must include `digitalSignature`, and the certificate must not be a CA. The key is in PKCS #8, SEC1 or PKCS #1.
    ///
    /// The validity, usages, path length and name constraints of intermediate CAs are enforced, but no CA may have name
    /// constraints on URIs. Trusting an intermediate CA does not extend to its siblings.
    ///
    /// A revocation list must be signed by a CA in `ca.crt` or in the node's own `tls.crt`. A CA without a list counts as
    /// having revoked nothing. Revoking an intermediate CA revokes all certificates below it.
    Other,
}

impl Issuer {
    /// All issuers.
    pub const ALL: [Self; 2] = [Self::Regatta, Self::Other];

    /// Its name in settings: `regatta` or `other`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Regatta => "regatta",
            Self::Other => "other",
        }
    }
}

impl fmt::Display for Issuer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Issuer {
    type Err = ParseIssuerError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let issuer = Self::ALL.into_iter().find(|issuer| issuer.name() == text);
        issuer.ok_or_else(|| ParseIssuerError(text.to_owned()))
    }
}

/// A text is not the name of an [`Issuer`].
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error(
    "unknown issuer {0:?}; expected \"regatta\", or \"other\" for a CA such as cert-manager, Vault or openssl"
)]
pub struct ParseIssuerError(String);
