//! One long-lived secret in place of the files of a CA.
//!
//! The CA's key, its serial number and its period of validity follow from the secret, and Ed25519 signs without randomness. So every
//! holder of the secret computes the same CA certificate, and issues its own certificate from it.
//!
//! A secret is 64 hexadecimal digits, and is refused if it is evidently not random. The certificates of nodes are valid until the
//! year 2200, so that a wrong clock locks no node out.

use std::fmt;
use std::path::Path;
use std::str::FromStr;

use regatta_text::Source;
use regatta_text::copied::is_blank;
use thiserror::Error;

/// The secret of a cluster, from which each node issues its own certificate in memory. Nothing has to be renewed.
///
/// Any holder of the secret can pose as any node or operator. So ACLs do not bind it, and only a new secret shuts it out. Use a
/// [`ClusterCa`](crate::ClusterCa) where that matters.
///
/// Its text is 64 hexadecimal digits. During a rotation there are two, separated by a comma or by blanks: certificates are issued
/// from the first, and those of both are accepted.
///
/// A node that uses a secret needs the Cargo feature `generate`, because it creates its own key.
///
/// ```
/// use regatta::cluster::ClusterSecret;
///
/// let secret: ClusterSecret = ClusterSecret::generate()?.parse()?;
/// let identity = secret.issue("london")?;
/// assert_eq!(identity.node_name().unwrap().as_str(), "london");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone)]
#[cfg_attr(
    not(feature = "generate"),
    expect(dead_code, reason = "settings are read, but nothing can be issued")
)]
pub struct ClusterSecret {
    current: Key,
    accepted: Option<Key>,
}

type Key = [u8; 32];

/// Why a text or a file is no [`ClusterSecret`]. The error never repeats the text.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum SecretError {
    /// It is not 64 hexadecimal digits.
    #[error("a secret is 64 hexadecimal digits; make one with `regatta secret new`")]
    Malformed,
    /// It has the right form, but is evidently not random.
    #[error("the secret is weak, because its digits repeat; make one with `regatta secret new`")]
    Weak,
    /// There is none, or there are more than two.
    #[error("there are {0} secrets; give one, or two during a rotation")]
    Count(usize),
    /// The file cannot be read.
    #[error("the secret cannot be read: {0}")]
    Io(#[from] std::io::Error),
}

impl ClusterSecret {
    /// Reads the text of one or two secrets from a file.
    ///
    /// # Errors
    /// [`SecretError`].
    pub fn read(path: impl AsRef<Path>) -> Result<Self, SecretError> {
        Source::read(path.as_ref(), FILE_BYTES_MAX)?.text().parse()
    }
}

impl FromStr for ClusterSecret {
    type Err = SecretError;

    fn from_str(text: &str) -> Result<Self, SecretError> {
        let parts = text.split(|letter| letter == ',' || is_blank(letter)).filter(|part| !part.is_empty());
        match parts.map(key).collect::<Result<Vec<Key>, _>>()?[..] {
            [current] => Ok(Self { current, accepted: None }),
            [current, accepted] => {
                Ok(Self { current, accepted: Some(accepted).filter(|other| *other != current) })
            }
            ref all => Err(SecretError::Count(all.len())),
        }
    }
}

impl fmt::Debug for ClusterSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterSecret").finish_non_exhaustive()
    }
}

fn key(text: &str) -> Result<Key, SecretError> {
    let digits: Option<Vec<u8>> = text.chars().map(|digit| Some(digit.to_digit(16)? as u8)).collect();
    let digits =
        digits.filter(|digits| digits.len() == 2 * size_of::<Key>()).ok_or(SecretError::Malformed)?;
    let key: Key = std::array::from_fn(|place| digits[2 * place] << 4 | digits[2 * place + 1]);

    let distinct: std::collections::BTreeSet<u8> = key.into_iter().collect();
    if distinct.len() < DISTINCT_BYTES_MIN { Err(SecretError::Weak) } else { Ok(key) }
}

#[cfg(feature = "generate")]
mod issue {
    use std::time::{Duration, SystemTime};

    use regatta_proto::id::ClusterName;
    use ring::hmac;

    use super::{ClusterSecret, Key};
    use crate::cluster::trust::authority::random;
    use crate::cluster::trust::certificate::hex;
    use crate::cluster::trust::{ClusterCa, DEFAULT_CLUSTER, Identity, IdentityError, IssueOptions, Role};

    impl ClusterSecret {
        /// The text of a new secret.
        ///
        /// # Errors
        /// [`IdentityError::Crypto`] if the system provides no randomness.
        pub fn generate() -> Result<String, IdentityError> {
            let key: Key = random("generate a secret")?;
            Ok(hex(&key))
        }

        /// Issues an identity to the node `name`. It is valid from 1970 to 2200. A shorter time would protect nothing, because its key
        /// stays in the program that has the secret.
        ///
        /// # Errors
        /// As [`ClusterCa::issue`].
        pub fn issue(&self, name: &str) -> Result<Identity, IdentityError> {
            self.issue_as(Role::Node, name, &lasting())
        }

        /// Issues an identity to a node or an operator. It cannot be revoked, so keep it short-lived if you save it.
        ///
        /// # Errors
        /// As [`ClusterCa::issue_as`].
        pub fn issue_as(
            &self,
            role: Role,
            name: &str,
            options: &IssueOptions,
        ) -> Result<Identity, IdentityError> {
            let current = authority(&self.current)?;
            let identity = current.issue_as(role, name, options)?;
            let Some(accepted) = &self.accepted else { return Ok(identity) };

            let roots = [current.certificate_pem(), authority(accepted)?.certificate_pem()].concat();
            identity.with_roots(&roots, None)
        }
    }

    /// Nodes of different releases must get the same key and subject, so nothing here may change.
    fn authority(key: &Key) -> Result<ClusterCa, IdentityError> {
        let derived =
            hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), b"regatta: the key of a cluster's CA, 1");
        let entropy = derived.as_ref().try_into().expect("SHA-256 has 32 bytes");
        ClusterCa::generate_with(
            ClusterName::new(DEFAULT_CLUSTER)?,
            &IssueOptions { entropy: Some(entropy), ..lasting() },
        )
    }

    fn lasting() -> IssueOptions {
        IssueOptions {
            at: SystemTime::UNIX_EPOCH,
            backdate: Duration::ZERO,
            valid_for: VALID_FOR,
            entropy: None,
        }
    }

    /// From 1970 until 2200.
    const VALID_FOR: Duration = Duration::from_secs(7_258_118_400);
}

/// Fewer than one in a billion random secrets have fewer distinct bytes. A repeated word or a row of digits has far fewer.
const DISTINCT_BYTES_MIN: usize = 18;
/// Room for two secrets in any encoding.
const FILE_BYTES_MAX: u64 = 4_096;
