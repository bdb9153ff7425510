//! What a peer was refused, and why.

use std::sync::Arc;

use thiserror::Error;

use super::principal::Principal;
use super::request::Request;
use super::verb::Verb;
use crate::spawn::SpawnRefusal;

/// Why a request of a peer is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum DenialReason {
    /// Its kind of certificate cannot have the right.
    #[error("this kind of certificate cannot have the right")]
    Role,
    /// No grant of the ACL matches.
    #[error("no grant of the ACL matches")]
    NoGrant,
    /// The peer has exceeded a rate limit of the ACL.
    #[error("the peer has exceeded its rate limit")]
    Rate,
    /// The peer already runs as many processes on this node as the ACL allows.
    #[error("the peer has reached its quota of processes")]
    Quota,
}

impl DenialReason {
    /// Its name in the audit log.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Role => "role",
            Self::NoGrant => "no_grant",
            Self::Rate => "rate",
            Self::Quota => "quota",
        }
    }

    /// Whether the peer has the right, and may succeed later.
    #[must_use]
    pub const fn is_limit(self) -> bool {
        matches!(self, Self::Rate | Self::Quota)
    }
}

impl From<DenialReason> for SpawnRefusal {
    fn from(reason: DenialReason) -> Self {
        if reason.is_limit() { Self::Limited } else { Self::Denied }
    }
}

/// A request of a peer that was not carried out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Denial {
    /// The peer.
    pub peer: Principal,
    /// The serial number of its certificate.
    pub serial: Arc<str>,
    /// What it sent.
    pub request: Request,
    /// The right that this needs.
    pub verb: Verb,
    /// The name that the peer gave, cut to 255 bytes, or the serial of a process as `#7`. May contain control characters.
    pub target: String,
    /// Why it was refused.
    pub reason: DenialReason,
}
