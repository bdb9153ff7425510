//! The rights that an ACL grants, and which role can have which.

use std::fmt;
use std::str::FromStr;

use thiserror::Error;

use super::principal::Principal;

/// A right. No verb includes another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verb {
    /// Send messages, calls and casts to a process or group.
    Send,
    /// Claim a global name, or join a group.
    Register,
    /// Start a process from a factory.
    Spawn,
    /// Link to a process. A link can end the process, unless it traps exits.
    Link,
    /// Monitor a process.
    Monitor,
    /// Send an exit signal to a process, or kill it.
    Exit,
    /// Inspect a node and its processes.
    Observe,
    /// Trace the messages on a node.
    Trace,
    /// See the payloads of messages, in mailboxes and traces.
    Payload,
    /// Change the state of a node as its operator.
    Operate,
}

impl Verb {
    /// All verbs, in the order of their declaration.
    pub const ALL: [Self; 10] = [
        Self::Send,
        Self::Register,
        Self::Spawn,
        Self::Link,
        Self::Monitor,
        Self::Exit,
        Self::Observe,
        Self::Trace,
        Self::Payload,
        Self::Operate,
    ];

    /// Its name in an ACL.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Send => "send",
            Self::Register => "register",
            Self::Spawn => "spawn",
            Self::Link => "link",
            Self::Monitor => "monitor",
            Self::Exit => "exit",
            Self::Observe => "attach:observe",
            Self::Trace => "attach:trace",
            Self::Payload => "attach:payload",
            Self::Operate => "attach:operate",
        }
    }

    /// Whether a certificate of this kind can have the right at all.
    #[must_use]
    pub const fn fits(self, peer: &Principal) -> bool {
        match self {
            Self::Send | Self::Register | Self::Spawn | Self::Link | Self::Monitor | Self::Exit => {
                !matches!(peer, Principal::Operator(_))
            }
            Self::Observe => true,
            Self::Trace | Self::Payload | Self::Operate => !matches!(peer, Principal::Node(_)),
        }
    }
}

impl fmt::Display for Verb {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The text is not the name of a [`Verb`].
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("unknown verb {0:?}; the verbs are {all}", all = Verb::ALL.map(Verb::name).join(", "))]
pub struct UnknownVerb(pub(super) String);

impl FromStr for Verb {
    type Err = UnknownVerb;

    fn from_str(text: &str) -> Result<Self, UnknownVerb> {
        Self::ALL.into_iter().find(|verb| verb.name() == text).ok_or_else(|| UnknownVerb(text.to_owned()))
    }
}
