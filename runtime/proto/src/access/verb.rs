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

/// Any right that an ACL can grant. [`Verb`] cannot get variants, so further rights are added here.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Right {
    /// A verb. A grant can name it by a pattern, such as `attach:*`.
    Verb(Verb),
    /// Make a node forget a lost one, together with [`Verb::Operate`]. A wrong use gives a confirmed name two holders,
    /// so no pattern matches this right: a grant must name it in full.
    Forget,
}

impl Right {
    /// All rights.
    pub fn all() -> impl Iterator<Item = Self> {
        Verb::ALL.into_iter().map(Self::Verb).chain([Self::Forget])
    }

    /// Its name in an ACL.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Verb(verb) => verb.name(),
            Self::Forget => "attach:forget",
        }
    }

    /// Whether a certificate of this kind can have the right at all.
    #[must_use]
    pub const fn fits(self, peer: &Principal) -> bool {
        match self {
            Self::Verb(verb) => verb.fits(peer),
            Self::Forget => Verb::Operate.fits(peer),
        }
    }
}

impl From<Verb> for Right {
    fn from(verb: Verb) -> Self {
        Self::Verb(verb)
    }
}

impl fmt::Display for Right {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Right {
    type Err = UnknownVerb;

    fn from_str(text: &str) -> Result<Self, UnknownVerb> {
        Self::all().find(|right| right.name() == text).ok_or_else(|| UnknownVerb(text.to_owned()))
    }
}

/// The text is not the name of a [`Verb`] or of another [`Right`].
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("unknown verb {0:?}; the verbs are {all}", all = Right::all().map(Right::name).collect::<Vec<_>>().join(", "))]
pub struct UnknownVerb(pub(super) String);

impl FromStr for Verb {
    type Err = UnknownVerb;

    fn from_str(text: &str) -> Result<Self, UnknownVerb> {
        Self::ALL.into_iter().find(|verb| verb.name() == text).ok_or_else(|| UnknownVerb(text.to_owned()))
    }
}
