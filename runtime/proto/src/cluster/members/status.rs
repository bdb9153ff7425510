//! The status of a member.

use std::net::SocketAddr;
use std::time::Instant;

use crate::id::NodeId;

/// What this node knows about the state of another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MemberStatus {
    /// Reported by other members; never connected to this node, or not since it was forgotten.
    Discovered,
    /// Connected.
    Up,
    /// Connected, but silent for longer than [`Limits::suspect_after`](crate::limits::Limits::suspect_after).
    Suspect,
    /// Its connection was lost; other members may still reach it.
    Unreachable,
    /// Lost to every member that this node reaches.
    Down,
    /// Shut down in an orderly way, or forgotten on an operator's request.
    Left,
}

impl MemberStatus {
    /// Its name in lower case, as commands show it and attach sends it.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Discovered => "discovered",
            Self::Up => "up",
            Self::Suspect => "suspect",
            Self::Unreachable => "unreachable",
            Self::Down => "down",
            Self::Left => "left",
        }
    }

    /// The opposite of [`as_str`](Self::as_str). `None` for any other text.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let all = [Self::Discovered, Self::Up, Self::Suspect, Self::Unreachable, Self::Down, Self::Left];
        all.into_iter().find(|status| status.as_str() == text)
    }
}

/// What the end of a connection means for the member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Loss {
    /// It left the cluster in an orderly way.
    Left,
    /// Only the connection is lost. The member does not count as down before this time, even if no node sees
    /// it.
    Unreachable(Instant),
    /// The member is down.
    Down,
}

/// One other node of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberInfo {
    /// Name and latest known incarnation.
    pub id: NodeId,
    /// Its status as this node sees it.
    pub status: MemberStatus,
    /// When its connection last began or ended, or when this node learned of it.
    pub since: Instant,
    /// Addresses at which it announces that it can be dialled.
    pub addrs: Vec<SocketAddr>,
    /// Whether it is kept out of gossip.
    pub hidden: bool,
    /// How often this node has dialled it by itself, without a `connect`.
    pub dials: u64,
}
