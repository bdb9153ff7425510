//! What the waits of threads are for, as far as the other models know: the peers of sockets, and the holders of locks.

use std::collections::BTreeMap;

use super::scheduler::ThreadId;
use super::wait::Key;

/// What a listing of threads needs beyond the scheduler's own knowledge.
#[derive(Default)]
pub struct Awaited {
    /// From the model of the network.
    pub sockets: AwaitedSockets,
    /// From the tracer.
    pub calls: AwaitedCalls,
}

/// The sockets of all nodes, by the keys for which threads wait.
#[derive(Default)]
pub struct AwaitedSockets {
    /// The key of an `epoll` stands for each connection that it watches.
    pub(crate) peers: Vec<(Key, Peer)>,
    pub(crate) listeners: Vec<Key>,
}

/// The calls in which the threads of programs wait.
#[derive(Default)]
pub struct AwaitedCalls(pub(crate) BTreeMap<ThreadId, AwaitedCall>);

pub(crate) struct AwaitedCall {
    /// A wake-up that changes nothing begins a new wait within the same call.
    pub(crate) began_ns: u64,
    /// The name of the thread that holds the lock.
    pub(crate) holder: Option<String>,
}

/// The other end of a connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Peer {
    pub(crate) node: String,
    pub(crate) port: u16,
    /// When its node crashed. The connection has not noticed that.
    pub(crate) crashed_ns: Option<u64>,
}

/// What one thread waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Cause {
    Holder(String),
    /// With the number of further connections. A peer that has crashed comes before the others.
    Peer(Peer, usize),
    /// A new connection, for which a server waits when all is well.
    Client,
    Unknown,
}

impl Awaited {
    pub(super) fn cause(&self, thread: ThreadId, keys: &[Key]) -> Cause {
        let peers = || self.sockets.peers.iter().filter(|(key, _)| keys.contains(key)).map(|(_, peer)| peer);
        if let Some(holder) = self.calls.0.get(&thread).and_then(|call| call.holder.clone()) {
            Cause::Holder(holder)
        } else if let Some(peer) = peers().min_by_key(|peer| peer.crashed_ns.is_none()) {
            Cause::Peer(peer.clone(), peers().count() - 1)
        } else if keys.iter().any(|key| self.sockets.listeners.contains(key)) {
            Cause::Client
        } else {
            Cause::Unknown
        }
    }
}

impl Cause {
    pub(super) const fn is_lost_peer(&self) -> bool {
        matches!(self, Self::Peer(Peer { crashed_ns: Some(_), .. }, _))
    }

    /// The likelier it is to explain a failure, the lower.
    pub(super) const fn rank(&self) -> u8 {
        match self {
            _ if self.is_lost_peer() => 0,
            Self::Holder(_) => 1,
            Self::Peer(..) => 2,
            Self::Client | Self::Unknown => 3,
        }
    }

    /// A line below that of its thread.
    pub(super) fn describe(&self) -> Option<String> {
        match self {
            Self::Holder(holder) => Some(format!("{holder} holds that lock")),
            Self::Peer(Peer { node, port, crashed_ns }, others) => {
                let crash =
                    crashed_ns.map(|ns| format!(", which has crashed since, at {:.3} s", ns as f64 / 1e9));
                let others = (*others > 0).then(|| format!(" (and {others} more)"));
                Some(format!(
                    "its peer is {node}:{port}{}{}",
                    crash.unwrap_or_default(),
                    others.unwrap_or_default()
                ))
            }
            Self::Client | Self::Unknown => None,
        }
    }
}
