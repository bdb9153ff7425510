//! What the engine leaves for later, because it may run user code.

use regatta_proto::access::Principal;
use regatta_proto::host::PeerConnectionId;
use regatta_proto::id::{Name, Pid};
use regatta_proto::registry::{ConflictPolicy, FencingToken, Owner};
use regatta_proto::spawn::SpawnRequest;
use regatta_proto::wire::query::Query;

use super::attach::Asker;

/// Work that must run without the engine's lock.
#[derive(Debug)]
pub(crate) enum Work {
    /// Run a factory for a peer; `is_supervised` if the caller is to be the child's parent.
    Spawn {
        connection: PeerConnectionId,
        spawner: Principal,
        caller: Pid,
        request: SpawnRequest,
        is_supervised: bool,
    },
    /// Answer a peer's query.
    AnswerQuery { asker: Asker, query: Query },
    /// A local process lost a global name.
    NameLost { name: Name, serial: u64, winner: Owner, policy: ConflictPolicy },
    /// A local process keeps a global name that another process has claimed too.
    NameKept { name: Name, serial: u64, loser: Owner, policy: ConflictPolicy },
    /// A majority no longer confirms a global name of a local process.
    NameUnconfirmed { name: Name, serial: u64, token: FencingToken, policy: ConflictPolicy },
    /// The program decides which of two claims to a name stays.
    NameConflict { name: Name, serial: u64, other: Owner, claimed_at: u64 },
}
