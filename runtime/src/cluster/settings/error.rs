//! Why settings cannot be read, or their node cannot start.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use regatta_text::diagnostic::Diagnostic;
use thiserror::Error;

use crate::cluster::access::AuditError;
use crate::cluster::error::BindError;
use crate::cluster::trust::{IdentityError, SecretError};

/// A mistake in the settings of a node, with its place: the line of a file, or a variable.
#[derive(Clone, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct SettingsError(Box<Diagnostic>);

impl SettingsError {
    pub(super) fn new(mut diagnostic: Diagnostic) -> Self {
        // The mistake may be in the line of the secret, or the secret under another key.
        let line = diagnostic.place.as_mut().map(|place| &mut place.source);
        for text in line.into_iter().chain([&mut diagnostic.message]) {
            *text = without_secrets(text);
        }
        Self(Box::new(diagnostic))
    }

    /// The mistake, for a command that points at it.
    #[doc(hidden)]
    #[must_use]
    pub fn into_diagnostic(self) -> Diagnostic {
        *self.0
    }
}

/// Why [`NodeSettings::start`](super::NodeSettings::start) returned no node. None is running.
#[derive(Error)]
#[non_exhaustive]
pub enum StartNodeError {
    /// The identity cannot be loaded.
    #[error("cannot load the node's identity: {0}")]
    Identity(#[from] IdentityError),
    /// No identity is set, and the development identity cannot stand in for one.
    #[error(
        "no identity is set, and {why}; set `identity` or REGATTA_IDENTITY to the folder of the node's certificate"
    )]
    NoIdentity {
        /// Why it cannot.
        why: &'static str,
    },
    /// No identity is set, and other hosts can reach the address.
    #[error(
        "no identity is set, and other hosts can reach {addr}; set `identity` or REGATTA_IDENTITY to the folder of the \
         node's certificate, set REGATTA_SECRET to the cluster's secret, or allow the development identity with `development = true` or REGATTA_DEVELOPMENT=true"
    )]
    DevelopmentIdentity {
        /// The address to bind.
        addr: SocketAddr,
    },
    /// Neither the settings nor the certificate name the node, and the host's name cannot.
    #[error("the node cannot take its name from the host: {why}; set `name` or REGATTA_NAME")]
    NoName {
        /// What is wrong with the host's name.
        why: String,
    },
    /// It is not clear at which address other nodes can dial this one.
    #[error("{why}; set `advertise` or REGATTA_ADVERTISE to the address at which other nodes reach this one")]
    Advertise {
        /// What was found.
        why: String,
    },
    /// The audit log cannot be opened.
    #[error(transparent)]
    Audit(#[from] AuditError),
    /// The HTTP port cannot be served.
    #[error("cannot serve HTTP on {addr}: {source}")]
    Http {
        /// The setting `http`.
        addr: SocketAddr,
        /// The operating system's error.
        source: io::Error,
    },
    /// The node itself cannot start.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// The file of the secret cannot be used.
    #[error("{}: {source}", without_secrets(&path.display().to_string()))]
    Secret {
        /// The setting `secret_file`.
        path: PathBuf,
        /// What is wrong with it.
        source: SecretError,
    },
    /// More than one of the settings `secret`, `secret_file` and `identity` is set.
    #[error(
        "set only one of `secret`, `secret_file` and `identity`, in the file and the REGATTA_* variables together"
    )]
    SeveralIdentities,
}

/// The text with a star for each character of what may be a secret, or a part of one.
fn without_secrets(text: &str) -> String {
    let hide = |part: &str| {
        let digits = part.trim_end_matches(|letter: char| !letter.is_ascii_hexdigit()).len();
        if digits >= SECRET_DIGITS_MIN { "*".repeat(digits) + &part[digits..] } else { part.to_owned() }
    };
    text.split_inclusive(|letter: char| !letter.is_ascii_hexdigit()).map(hide).collect()
}

/// A quarter of a secret. Addresses, numbers and words have fewer hexadecimal digits in a row.
const SECRET_DIGITS_MIN: usize = 16;
