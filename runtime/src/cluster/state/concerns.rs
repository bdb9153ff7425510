//! What is wrong with a node for now. The log says it once, and `check` for as long as it lasts.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use regatta_proto::id::NodeName;

/// A kind of problem. A node has at most one of each.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Concern {
    /// A supervisor has given up, and nothing takes its place.
    Application,
    /// The node reaches no majority of the expected nodes.
    Minority,
    /// Datagrams do not fit into a receive buffer that the system has capped.
    SocketBuffer,
    /// Peers refuse the node's certificate.
    CertificateRefused,
    /// A revocation list expires soon, or has expired.
    RevocationList,
    /// The revocation lists lack revocations that the node has seen.
    OlderList,
    /// The files of the identity have changed, and cannot be used.
    IdentityFiles,
    /// The file of the ACL has changed, and cannot be used.
    AclFile,
    /// The audit log cannot be written.
    AuditLog,
    /// Every worker is blocked.
    Blocked,
    /// The network loop is nearly always busy.
    NetworkLoop,
    /// The roster cannot be read or written.
    Roster,
    /// The node stands aside, because it is cut off from other members of its roster.
    CutOff,
    /// The node keeps out of its roster, because it and the members do not trust each other.
    Untrusted,
}

impl Concern {
    /// The word with which `check` begins its evidence.
    pub(crate) const fn word(self) -> &'static str {
        match self {
            Self::Application => "application",
            Self::Minority => "quorum",
            Self::SocketBuffer => "socket",
            Self::CertificateRefused | Self::RevocationList | Self::OlderList | Self::IdentityFiles => {
                "identity"
            }
            Self::AclFile => "ACL",
            Self::AuditLog => "audit",
            Self::Blocked => "workers",
            Self::NetworkLoop => "network",
            Self::Roster | Self::CutOff | Self::Untrusted => "roster",
        }
    }
}

/// The problems of one node.
#[derive(Debug)]
pub(crate) struct Concerns {
    node: NodeName,
    raised: Mutex<BTreeMap<Concern, String>>,
}

impl Concerns {
    pub(crate) fn new(node: NodeName) -> Self {
        Self { node, raised: Mutex::default() }
    }

    /// Notes a problem, and logs it if it is new. `text` names the cause and the remedy.
    pub(crate) fn raise(&self, concern: Concern, text: String) {
        let is_new = self.raised.lock().insert(concern, text.clone()).is_none();
        if is_new {
            tracing::warn!(node = %self.node, "{text}");
        }
    }

    /// Notes a problem that the caller logs itself.
    pub(crate) fn note(&self, concern: Concern, text: String) {
        self.raised.lock().insert(concern, text);
    }

    /// Notes that a problem is over.
    pub(crate) fn clear(&self, concern: Concern) {
        let before = self.raised.lock().remove(&concern);
        if let Some(text) = before {
            tracing::info!(node = %self.node, "no longer so: {text}");
        }
    }

    pub(crate) fn all(&self) -> BTreeMap<Concern, String> {
        self.raised.lock().clone()
    }
}
