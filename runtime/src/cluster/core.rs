//! What the parts of a node share: the engine behind its lock, and the queues in front of it.
//!
//! Two rules prevent deadlocks:
//! - Only the network loop and the node's own methods lock the engine. A process that ends or sends does not:
//!   it queues, and wakes the loop.
//! - No user code runs while the engine is locked. Whatever calls user code is noted as [`Work`] and done
//!   after the lock has been released.

use std::cell::Cell;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use atomic_waker::AtomicWaker;
use parking_lot::{Mutex, RwLock};
use regatta_proto::connection::outgoing::Outgoing;
use regatta_proto::engine::Engine;
use regatta_proto::host::{CallError, CallOutcome, ConnectError, PeerConnectionId};
use regatta_proto::id::{Name, NodeId, Pid};
use regatta_proto::limits::TooLarge;
use regatta_proto::registry::{ConfirmError, ConflictPolicy, FencingToken, Owner};
use regatta_proto::spawn::SpawnRequest;
use regatta_proto::wire::query::Query;
use rustc_hash::FxHashMap;
use tokio::sync::{oneshot, watch};

use super::access::{AuditLog, Children, Principal};
use super::attach::{Asker, AttachState};
use super::conflict::Resolvers;
use super::driven::Batch;
use super::events::Events;
use super::expiry::Expiry;
use super::host::NodeHost;
use super::log_limit::LogLimit;
use super::name_table::NameTable;
use super::outbox::Outbox;
use super::peers::Peers;
use super::spawn::Factories;
use super::trust::NodeCredentials;
use crate::actor::{Runtime, SendError, current, foreign};

/// Work that must run without the engine's lock.
#[derive(Debug)]
pub(crate) enum Work {
    /// Run a factory for a peer.
    Spawn { connection: PeerConnectionId, spawner: Principal, caller: Pid, request: SpawnRequest },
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

/// The stages of a node's life, in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Life {
    Running,
    /// The node is saying goodbye to its peers.
    Closing,
    /// The socket is closed.
    Over,
}

pub(crate) type CallResult = Result<CallOutcome, CallError>;

/// The shared state of one node.
pub(crate) struct Core {
    pub(crate) id: NodeId,
    pub(super) this: Weak<Self>,
    pub(super) attach: AttachState,
    pub(crate) runtime: Runtime,
    pub(crate) peers: Peers,
    pub(crate) factories: Factories,
    pub(super) children: Mutex<Children>,
    /// Global names as this node sees them, readable without the engine's lock.
    pub(crate) names: RwLock<NameTable>,
    /// Resolvers of name conflicts, by the local process that holds the name.
    pub(crate) resolvers: Resolvers,
    /// Dials whose outcome is awaited.
    pub(crate) dials: Mutex<FxHashMap<u64, oneshot::Sender<Result<NodeId, ConnectError>>>>,
    /// Calls whose outcome is awaited.
    pub(crate) calls: Mutex<FxHashMap<u64, oneshot::Sender<CallResult>>>,
    /// Confirmations of names whose outcome is awaited.
    pub(crate) confirms: Mutex<FxHashMap<u64, oneshot::Sender<Result<FencingToken, ConfirmError>>>>,
    pub(crate) life: watch::Sender<Life>,
    /// Whether `life` is past `Running`, for the loop, which asks at every turn.
    pub(super) closing: AtomicBool,
    /// Counts changes to connections, members, global names, the cluster view and the identity.
    pub(crate) changes: watch::Sender<u64>,
    pub(crate) events: Events,
    /// How many calls may be pending at the same time.
    pub(crate) calls_max: usize,
    /// Deadline of a call that sets none. Each page of an attach is one call.
    pub(crate) call_timeout: Duration,
    /// Limits the log lines about refused connections.
    pub(crate) rejections: Mutex<LogLimit>,
    /// Limits the log lines about denied requests.
    pub(super) denials: Mutex<LogLimit>,
    pub(super) audit: Option<AuditLog>,
    /// The node's identity. Replaced only under the engine's lock.
    pub(super) credentials: Mutex<NodeCredentials>,
    /// When the node's certificate expires.
    pub(super) expiry: Mutex<Expiry>,
    pub(super) engine: Mutex<Engine>,
    /// Queues with frames for the engine.
    pub(super) scheduled: Mutex<Vec<Arc<Outbox>>>,
    /// Whether there may be members that are dialled only when a message is sent to them.
    pub(super) is_sparse: AtomicBool,
    /// The loop has yet to take what is scheduled, so that queueing need not wake it.
    pub(super) awake: AtomicBool,
    /// Tracked processes that ended.
    pub(super) ended: Mutex<Vec<u64>>,
    /// Changes to local memberships of groups, in order.
    pub(super) memberships: Mutex<Vec<(Name, u64, u32)>>,
    /// What the loop has taken from the three queues above. Only the loop locks it.
    pub(super) batch: Mutex<Batch>,
    /// Work that the loop does once the engine is unlocked.
    pub(super) deferred: Mutex<Vec<Work>>,
    /// How often the fallback driver took over.
    pub(super) takeovers: AtomicU64,
    /// How often the spinner took over.
    pub(super) spins: AtomicU64,
    /// Wakes the loop.
    pub(super) waker: AtomicWaker,
    numbers: AtomicU64,
    /// The address that the socket is bound to.
    pub(crate) addr: SocketAddr,
    /// The addresses at which other nodes can dial this one.
    pub(crate) advertised: Vec<SocketAddr>,
}

impl Core {
    pub(crate) fn new(
        id: NodeId,
        runtime: Runtime,
        engine: Engine,
        addr: SocketAddr,
        advertised: Vec<SocketAddr>,
        credentials: NodeCredentials,
        audit: Option<AuditLog>,
    ) -> Arc<Self> {
        let is_sparse = engine.is_sparse();
        Arc::new_cyclic(|this| Self {
            id,
            this: this.clone(),
            attach: AttachState::default(),
            runtime,
            peers: Peers::default(),
            factories: Factories::default(),
            children: Mutex::default(),
            names: RwLock::default(),
            resolvers: Resolvers::default(),
            dials: Mutex::default(),
            calls: Mutex::default(),
            confirms: Mutex::default(),
            life: watch::Sender::new(Life::Running),
            closing: AtomicBool::new(false),
            changes: watch::Sender::new(0),
            events: Events::default(),
            calls_max: engine.limits().calls_max,
            call_timeout: engine.limits().call_timeout,
            rejections: Mutex::default(),
            denials: Mutex::default(),
            audit,
            expiry: Mutex::new(Expiry::new(credentials.identity().validity())),
            credentials: Mutex::new(credentials),
            engine: Mutex::new(engine),
            scheduled: Mutex::default(),
            is_sparse: AtomicBool::new(is_sparse),
            awake: AtomicBool::new(false),
            ended: Mutex::default(),
            memberships: Mutex::default(),
            batch: Mutex::default(),
            deferred: Mutex::default(),
            takeovers: AtomicU64::new(0),
            spins: AtomicU64::new(0),
            waker: AtomicWaker::new(),
            numbers: AtomicU64::new(1),
            addr,
            advertised,
        })
    }

    /// A number for a dial or a call, never used before.
    pub(crate) fn number(&self) -> u64 {
        self.numbers.fetch_add(1, Ordering::Relaxed)
    }

    /// The serial of the process that this thread polls, as the sender of what is sent now. 0, the node
    /// itself, outside of processes and in those of other runtimes.
    pub(crate) fn caller(&self) -> u64 {
        current().filter(|pid| pid.incarnation() == self.id.incarnation).map_or(0, Pid::serial)
    }

    /// Calls `act` with the engine, does the resulting work, and wakes the loop to send what came of it.
    ///
    /// Do not call it from a generic or `async` function: each crate that uses one would compile the engine again.
    pub(crate) fn with_engine<T>(&self, act: impl FnOnce(Instant, &mut Engine, &mut NodeHost<'_>) -> T) -> T {
        let mut engine = self.engine.lock();
        let (result, work) = self.drive(self.runtime.clock().now(), &mut engine, act);
        drop(engine);
        self.perform(work);
        self.wake();
        result
    }

    /// Reads the engine.
    pub(crate) fn read_engine<T>(&self, read: impl FnOnce(&Engine) -> T) -> T {
        read(&self.engine.lock())
    }

    /// Calls `act` with the locked engine. Returns the work to do once it is unlocked.
    pub(super) fn drive<T>(
        &self,
        now: Instant,
        engine: &mut Engine,
        act: impl FnOnce(Instant, &mut Engine, &mut NodeHost<'_>) -> T,
    ) -> (T, Vec<Work>) {
        let in_engine = InEngine::enter();
        let mut host = NodeHost::new(self, now);
        let result = act(now, engine, &mut host);
        engine.process(now, &mut host);
        // The end of a connection returns the frames that were queued for it, and the engine fails them. That
        // ends no other connection.
        for (connection, mut outgoing) in host.take_abandoned() {
            engine.flush(now, connection, &mut outgoing, &mut host);
        }
        self.is_sparse.store(engine.is_sparse(), Ordering::Relaxed);
        drop(in_engine);
        (result, host.into_work())
    }

    /// Does work that may run user code. The engine must not be locked by this thread.
    pub(super) fn perform(&self, work: Vec<Work>) {
        for item in work {
            match item {
                Work::Spawn { connection, spawner, caller, request } => {
                    self.run_factory(connection, &spawner, caller, &request);
                }
                Work::AnswerQuery { asker, query } => self.serve(asker, query),
                Work::NameLost { name, serial, winner, policy } => {
                    self.name_lost(&name, serial, &winner, policy);
                }
                Work::NameKept { name, serial, loser, policy } => {
                    self.name_kept(&name, serial, &loser, policy);
                }
                Work::NameUnconfirmed { name, serial, token, policy } => {
                    self.name_unconfirmed(&name, serial, token, policy);
                }
                Work::NameConflict { name, serial, other, claimed_at } => {
                    self.name_conflict(&name, serial, &other, claimed_at);
                }
            }
        }
    }

    /// Queues frames for a peer, and wakes the loop unless it is awake.
    pub(crate) fn push(
        &self,
        outbox: &Arc<Outbox>,
        put: impl FnOnce(&mut Outgoing) -> Result<usize, TooLarge>,
    ) -> Result<(), SendError> {
        if outbox.push(put)? {
            self.scheduled.lock().push(outbox.clone());
            // Read after the push: a loop that is still awake then has yet to take the list.
            if !self.awake.load(Ordering::SeqCst) {
                self.waker.wake();
            }
        }
        Ok(())
    }

    /// [`push`](Self::push) for a frame that the peer has caused. The engine limits how many of those may wait.
    pub(crate) fn answer(
        &self,
        outbox: &Arc<Outbox>,
        put: impl FnOnce(&mut Outgoing) -> Result<usize, TooLarge>,
    ) -> Result<(), SendError> {
        self.push(outbox, |outgoing| put(outgoing).inspect(|bytes| outbox.budget.add_answer(*bytes)))
    }

    /// Notes the end of a tracked process.
    pub(crate) fn process_ended(&self, serial: u64) {
        self.ended.lock().push(serial);
        self.wake();
    }

    /// Notes how often a local process is a member of a group from now on.
    pub(crate) fn membership(&self, group: &Name, serial: u64, count: u32) {
        self.memberships.lock().push((group.clone(), serial, count));
        self.wake();
    }

    /// Wakes the loop.
    pub(super) fn wake(&self) {
        self.waker.wake();
    }

    /// Starts the shutdown: nothing more can be sent; each connection delivers what was queued and says
    /// goodbye.
    pub(crate) fn shutdown(&self) {
        let is_first = self.life.send_if_modified(|life| {
            let running = *life == Life::Running;
            if running {
                *life = Life::Closing;
            }
            running
        });
        if is_first {
            self.closing.store(true, Ordering::Release);
            self.with_engine(|now, engine, host| {
                for outbox in self.peers.all() {
                    if let Some(mut left) = outbox.close() {
                        engine.flush(now, outbox.connection, &mut left, host);
                    }
                }
                engine.shutdown(now, host);
            });
        }
    }

    /// Whether the loop has ended: nothing is sent or received any more.
    pub(crate) fn is_over(&self) -> bool {
        *self.life.borrow() == Life::Over
    }

    /// The loop has ended, by a shutdown or with the tokio runtime around it. Ends everything that still
    /// waits.
    pub(super) fn over(&self) {
        self.closing.store(true, Ordering::Release);
        self.life.send_replace(Life::Over);
        self.peers.clear();
        // Wakes those that wait for a connection.
        let _panic = foreign::catch(|| self.changes.send_modify(|count| *count += 1));
        self.runtime.forget_remote_members();
        // A sender that is dropped reports the end.
        let dials = std::mem::take(&mut *self.dials.lock());
        let calls = std::mem::take(&mut *self.calls.lock());
        let confirms = std::mem::take(&mut *self.confirms.lock());
        foreign::discard(dials);
        foreign::discard(calls);
        foreign::discard(confirms);
    }
}

thread_local! {
    static IN_ENGINE: Cell<bool> = const { Cell::new(false) };
}

/// Marks this thread as inside an engine until it is dropped. Whatever needs an engine's lock must then do
/// without.
struct InEngine {
    before: bool,
}

impl InEngine {
    fn enter() -> Self {
        Self { before: IN_ENGINE.replace(true) }
    }
}

impl Drop for InEngine {
    fn drop(&mut self) {
        IN_ENGINE.set(self.before);
    }
}

/// Whether this thread is inside an engine, of any node.
pub(super) fn is_in_engine() -> bool {
    IN_ENGINE.get()
}
