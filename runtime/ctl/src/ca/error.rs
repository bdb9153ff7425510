//! Why a verb of `regatta ca` fails.

use std::io;

use regatta::NodeName;
use regatta::cluster::{CaDirectoryError, CertificateError, ClientError, IdentityError, Principal};
use thiserror::Error;

#[derive(Debug, Error)]
pub(super) enum Error {
    #[error(transparent)]
    Directory(#[from] CaDirectoryError),
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error("{0}; peers refuse it")]
    Certificate(#[from] CertificateError),
    #[error("{0}")]
    Issuer(String),
    #[error(transparent)]
    Client(#[from] ClientError),
    #[error("cannot look up `{addr}`: {source}; expected a host and a port, such as 10.0.0.7:4000")]
    Address { addr: String, source: io::Error },
    #[error(
        "node {node} denies its status; add this to its ACL:\n\n[[grant]]\npeer   = \"{peer}\"\nverb   = \"attach:observe\"\ntarget = \"*\""
    )]
    Denied { node: NodeName, peer: Principal },
    #[error("cannot start a client: {0}")]
    Tokio(io::Error),
    #[error("the copy failed for {}; `regatta ca renew --copy COMMAND` copies all files again", .0.join(", "))]
    Copy(Vec<String>),
    #[error(
        "the rotation stops here: {0}\nStart or revoke nodes that do not answer, check the copies, and run this command again."
    )]
    NotLoaded(String),
    #[error("not in order: {}", .0.join(", "))]
    Attention(Vec<String>),
}
