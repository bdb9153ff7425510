//! Earlier names of the variants of types that the crate `regatta` re-exports. `docs/UPGRADE-OLD.md` lists their
//! successors.

#![expect(non_upper_case_globals, non_snake_case, reason = "each stands for a variant")]

use crate::connection::close::{CloseCode, DisconnectReason};
use crate::engine::MemberStatus;
use crate::host::{CallError, DownCause, ProbeResult};
use crate::spawn::SpawnRefusal;

impl CallError {
    #[doc(hidden)]
    #[deprecated = "use `ConnectionLost`"]
    pub const LinkLost: Self = Self::ConnectionLost;
}

impl CloseCode {
    #[doc(hidden)]
    #[deprecated = "use `DuplicateConnection`"]
    pub const DuplicateLink: Self = Self::DuplicateConnection;
}

impl DownCause {
    #[doc(hidden)]
    #[deprecated = "use `Disconnected`"]
    pub const fn LinkEnd(reason: DisconnectReason) -> Self {
        Self::Disconnected(reason)
    }
}

impl MemberStatus {
    #[doc(hidden)]
    #[deprecated = "use `Discovered`"]
    pub const Heard: Self = Self::Discovered;
}

impl ProbeResult {
    #[doc(hidden)]
    #[deprecated = "use `NotConnected`"]
    pub const NotLinked: Self = Self::NotConnected;
}

impl SpawnRefusal {
    #[doc(hidden)]
    #[deprecated = "use `Limited`"]
    pub const Busy: Self = Self::Limited;
}
