//! Why a connection is closed: application close codes of QUIC, and reasons for the host.

use std::fmt;

use thiserror::Error;

/// An application close code. The numbers are part of the protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[repr(u32)]
pub enum CloseCode {
    /// The node shuts down.
    Shutdown = 0x01,
    /// The hello is malformed, or is from another protocol version or cluster.
    BadHello = 0x10,
    /// The peer's name does not match its certificate, or belongs to another node.
    IdentityMismatch = 0x11,
    /// The two nodes have another connection.
    DuplicateConnection = 0x12,
    /// The peer violated the protocol.
    Protocol = 0x14,
    /// The peer exceeded a limit.
    Limit = 0x15,
    /// The handshake did not finish in time.
    HandshakeTimeout = 0x16,
    /// The peer's certificate was revoked, or its CA is no longer trusted.
    Revoked = 0x17,
    /// The peer's certificate expired.
    Expired = 0x18,
    /// The node dialled itself.
    SelfDial = 0x19,
    /// The peer was silent for too long.
    NotHeard = 0x1a,
}

impl CloseCode {
    const ALL: [Self; 11] = [
        Self::Shutdown,
        Self::BadHello,
        Self::IdentityMismatch,
        Self::DuplicateConnection,
        Self::Protocol,
        Self::Limit,
        Self::HandshakeTimeout,
        Self::Revoked,
        Self::Expired,
        Self::SelfDial,
        Self::NotHeard,
    ];

    /// The audit log's word for a handshake that this node ends with this code. `None` if the peer is not at fault.
    pub(crate) const fn rejection_reason(self) -> Option<&'static str> {
        Some(match self {
            Self::Shutdown | Self::DuplicateConnection => return None,
            Self::BadHello => "bad_hello",
            Self::IdentityMismatch | Self::SelfDial => "wrong_name",
            Self::Protocol => "protocol",
            Self::Limit => "limit",
            Self::HandshakeTimeout | Self::NotHeard => "timeout",
            Self::Revoked => "revoked",
            Self::Expired => "expired",
        })
    }

    /// The code with this number, if it is known.
    #[must_use]
    pub fn from_number(number: u64) -> Option<Self> {
        Self::ALL.into_iter().find(|code| *code as u64 == number)
    }
}

impl fmt::Display for CloseCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = match self {
            Self::Shutdown => "shutdown",
            Self::BadHello => "bad hello",
            Self::IdentityMismatch => "identity mismatch",
            Self::DuplicateConnection => "duplicate connection",
            Self::Protocol => "protocol error",
            Self::Limit => "limit exceeded",
            Self::HandshakeTimeout => "handshake timeout",
            Self::Revoked => "certificate revoked",
            Self::Expired => "certificate expired",
            Self::SelfDial => "self-dial",
            Self::NotHeard => "not heard",
        };
        write!(f, "{text} ({:#04x})", *self as u32)
    }
}

/// Why a connection ended.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum DisconnectReason {
    /// This node was shut down.
    #[error("this node shut down")]
    Shutdown,
    /// The peer was shut down.
    #[error("the peer shut down")]
    PeerShutdown,
    /// The peer was silent for too long, according to the failure detector or to QUIC's idle timeout.
    #[error("nothing was heard of the peer for too long")]
    Silence,
    /// The peer no longer knows the connection: it was restarted, or has given the connection up.
    #[error("the peer no longer knows the connection")]
    Reset,
    /// A newer connection to the same peer replaced it.
    #[error("replaced by a newer connection")]
    Superseded,
    /// The peer was restarted, and its new incarnation replaced the old one.
    #[error("the peer restarted")]
    Restarted,
    /// This node closed the connection because of what the peer did.
    #[error("closed by this node: {code}: {detail}")]
    Closed {
        /// The close code that was sent.
        code: CloseCode,
        /// What the peer did.
        detail: String,
    },
    /// The peer or the transport closed the connection.
    #[error("closed by the peer: {0}")]
    ClosedByPeer(String),
}

/// Why this node closes a connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CloseReason {
    /// The close code.
    pub code: CloseCode,
    /// A description for people, without control characters.
    pub detail: String,
}

impl CloseReason {
    pub(crate) fn new(code: CloseCode, detail: impl fmt::Display) -> Self {
        Self { code, detail: detail.to_string() }
    }

    /// For a violation of the protocol.
    pub(crate) fn protocol(detail: impl fmt::Display) -> Self {
        Self::new(CloseCode::Protocol, detail)
    }
}

impl fmt::Display for CloseReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.code, self.detail)
    }
}

impl From<&CloseReason> for DisconnectReason {
    fn from(reason: &CloseReason) -> Self {
        Self::Closed { code: reason.code, detail: reason.detail.clone() }
    }
}
