//! What a node keeps for the clients that are attached to it.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use regatta_proto::access::Principal;
use regatta_proto::host::PeerConnectionId;
use regatta_proto::wire::query::Query;
use tracing::level_filters::LevelFilter;

use crate::actor::inspect::MessageCounts;
use crate::attach::EntityDesk;

type LogHook = Arc<dyn Fn(LevelFilter) + Send + Sync>;

/// A peer that waits for an answer.
#[derive(Debug)]
pub(crate) struct Asker {
    pub(crate) connection: PeerConnectionId,
    pub(crate) stream: u64,
    pub(crate) peer: Principal,
    /// The serial number of its certificate.
    pub(crate) serial: Arc<str>,
}

/// What a node keeps for attach, besides the traces of its runtime.
#[derive(Default)]
pub(crate) struct AttachState {
    pub(crate) queue: Mutex<Queue>,
    pub(crate) windows: Mutex<Vec<Window>>,
    /// Held while supervisors are asked, which takes a worker.
    pub(crate) tree_walk: Arc<tokio::sync::Mutex<()>>,
    pub(crate) log_hook: Mutex<Option<LogHook>>,
    pub(crate) desks: Mutex<Vec<Weak<dyn EntityDesk>>>,
}

#[derive(Default)]
pub(crate) struct Queue {
    pub(crate) waiting: VecDeque<(Asker, Query)>,
    /// Includes queries that have left `waiting` and have no answer yet.
    pub(crate) pending: BTreeMap<Principal, usize>,
    pub(crate) has_worker: bool,
}

/// How many messages each process had received at the start of a client's window.
pub(crate) struct Window {
    pub(crate) owner: u64,
    /// The age of the runtime then.
    pub(crate) begun: u64,
    pub(crate) handled: MessageCounts,
}
