//! What the engine leaves for later, because it may run user code.

use regatta_proto::access::Principal;
use regatta_proto::host::PeerConnectionId;
use regatta_proto::id::{Name, Pid};
use regatta_proto::registry::{FencingToken, Owner};
use regatta_proto::spawn::{ChildStart, SpawnRequest};
use regatta_proto::wire::query::Query;

use super::attach::Asker;

use crate::actor::registry::GlobalUse;

/// Work that must run without the engine's lock.
#[derive(Debug)]
pub(crate) enum Work {
    /// Run a factory for a peer.
    Spawn { peer: Spawner, order: SpawnOrder },
    /// Answer a peer's query.
    AnswerQuery { asker: Asker, query: Query },
    /// A local process lost a global name.
    NameLost { loss: Loss, winner: Owner },
    /// A majority no longer confirms a global name of a local process.
    NameUnconfirmed { loss: Loss, token: FencingToken },
}

/// The peer that has requested a spawn.
#[derive(Debug)]
pub(crate) struct Spawner {
    pub(crate) connection: PeerConnectionId,
    pub(crate) principal: Principal,
}

/// A spawn as its caller has ordered it.
#[derive(Debug)]
pub(crate) struct SpawnOrder {
    pub(crate) caller: Pid,
    pub(crate) request: SpawnRequest,
    /// Whether the caller is to be the child's parent.
    pub(crate) is_supervised: bool,
    /// Set if the caller waits until the child has started.
    pub(crate) start: Option<ChildStart>,
}

impl SpawnOrder {
    pub(crate) fn predecessors(&self) -> impl Iterator<Item = Pid> {
        self.start.iter().flat_map(|start| &start.predecessors).copied()
    }
}

/// A global name that the engine has taken from a local process.
#[derive(Debug)]
pub(crate) struct Loss {
    pub(crate) name: Name,
    pub(crate) pid: Pid,
    /// What the name meant to the process at that moment.
    pub(crate) usage: Option<GlobalUse>,
}
