//! [`Core`]: what the parts of a node share.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Instant;

use parking_lot::{Mutex, RwLock};
use regatta_proto::connection::buffers::BodyBuffers;
use regatta_proto::connection::outgoing::Outgoing;
use regatta_proto::engine::Engine;
use regatta_proto::id::{Name, NodeId, Pid};
use regatta_proto::limits::TooLarge;

use crate::actor::{Runtime, SendError, current};
use crate::cluster::access::Children;
use crate::cluster::events::Events;
use crate::cluster::state::attach::AttachState;
use crate::cluster::state::awaited::Awaited;
use crate::cluster::state::concerns::Concerns;
use crate::cluster::state::factories::Factories;
use crate::cluster::state::guard::Guard;
use crate::cluster::state::life::{Life, Stage};
use crate::cluster::state::loop_time::LoopTime;
use crate::cluster::state::name_table::NameTable;
use crate::cluster::state::outbox::Outbox;
use crate::cluster::state::peers::Peers;
use crate::cluster::state::progress::Progress;
use crate::cluster::state::queues::Queues;
use crate::cluster::state::reporters::Reporters;
use crate::cluster::state::standing::Standing;
use crate::cluster::state::work::{Loss, Work};
use crate::net::ReceiveBuffer;

/// The shared state of one node.
pub(crate) struct Core {
    pub(crate) id: NodeId,
    pub(crate) this: Weak<Self>,
    pub(crate) runtime: Runtime,
    pub(crate) addresses: Addresses,
    pub(crate) life: Life,
    /// Set if the node has a roster.
    pub(crate) standing: OnceLock<Standing>,
    pub(crate) guard: Guard,

    pub(super) engine: Mutex<Engine>,
    pub(crate) queues: Queues,
    /// Does the engine's [`Work`]. The capabilities that it calls lie above this module.
    pub(super) worker: fn(&Self, Work),
    pub(crate) handovers: Handovers,
    /// That of the socket, if it has one.
    pub(crate) receive_buffer: OnceLock<ReceiveBuffer>,
    pub(crate) awaited: Awaited,
    pub(crate) peers: Peers,
    pub(crate) body_buffers: BodyBuffers,
    /// Whether there may be members that are dialled only when a message is sent to them.
    pub(super) is_sparse: AtomicBool,

    /// Global names as this node sees them, readable without the engine's lock.
    pub(crate) names: RwLock<NameTable>,
    pub(crate) factories: Factories,
    pub(crate) children: Mutex<Children>,
    pub(crate) attach: AttachState,

    /// Counts changes to connections, members, global names, the cluster view and the identity.
    pub(crate) changes: Progress<u64>,
    pub(crate) events: Events,
    pub(crate) concerns: Concerns,
    pub(crate) loop_time: LoopTime,
    pub(crate) reporters: Reporters,
}

/// Where a node is.
pub(crate) struct Addresses {
    /// The address that the socket is bound to.
    pub(crate) bound: SocketAddr,
    /// The addresses at which other nodes can dial this one.
    pub(crate) advertised: Vec<SocketAddr>,
}

/// How often another thread took over the network loop.
#[derive(Default)]
pub(crate) struct Handovers {
    /// The fallback driver.
    pub(crate) takeovers: AtomicU64,
    /// The spinner.
    pub(crate) spins: AtomicU64,
}

impl Core {
    pub(crate) fn new(
        id: NodeId,
        runtime: Runtime,
        engine: Engine,
        addresses: Addresses,
        guard: Guard,
        worker: fn(&Self, Work),
    ) -> Arc<Self> {
        Arc::new_cyclic(|this| Self {
            concerns: Concerns::new(id.name.clone()),
            loop_time: LoopTime::default(),
            id,
            this: this.clone(),
            runtime,
            addresses,
            life: Life::default(),
            standing: OnceLock::new(),
            guard,
            awaited: Awaited::new(engine.limits()),
            is_sparse: AtomicBool::new(engine.is_sparse()),
            body_buffers: engine.body_buffers(),
            engine: Mutex::new(engine),
            queues: Queues::default(),
            worker,
            handovers: Handovers::default(),
            receive_buffer: OnceLock::new(),
            peers: Peers::default(),
            names: RwLock::default(),
            factories: Factories::default(),
            children: Mutex::default(),
            attach: AttachState::default(),
            changes: Progress::default(),
            events: Events::default(),
            reporters: Reporters::default(),
        })
    }

    /// The serial of the process that this thread polls, as the sender of what is sent now. 0, the node
    /// itself, outside of processes and in those of other runtimes.
    pub(crate) fn caller(&self) -> u64 {
        current().filter(|pid| pid.incarnation() == self.id.incarnation).map_or(0, Pid::serial)
    }

    /// Queues frames for a peer, and wakes the loop unless it is awake.
    pub(crate) fn push(
        &self,
        outbox: &Arc<Outbox>,
        put: impl FnOnce(&mut Outgoing) -> Result<usize, TooLarge>,
    ) -> Result<(), SendError> {
        if outbox.push(put)? {
            self.queues.schedule(outbox.clone());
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

    /// Wakes the loop.
    pub(crate) fn wake(&self) {
        self.queues.waker.wake();
    }

    /// The datagrams that have not fitted into the socket's receive buffer.
    pub(crate) fn socket_drops(&self) -> u64 {
        self.receive_buffer.get().and_then(ReceiveBuffer::dropped).unwrap_or(0)
    }

    /// Tells the tasks that wait for a change.
    pub(crate) fn changed(&self) {
        self.changes.advance(|count| count + 1);
    }

    /// To be called under the engine's lock. Afterwards, the process may already have tried for the name again.
    pub(super) fn loss(&self, name: Name, serial: u64) -> Loss {
        let pid = Pid::new(self.id.incarnation, serial);
        Loss { usage: self.runtime.global_use(name.as_str(), pid), name, pid }
    }

    /// Whether the node hands its work over, or has done so.
    pub(crate) fn is_leaving(&self) -> bool {
        self.life.stage() >= Stage::Leaving
    }

    /// Whether the node or its runtime is on its way out, and takes no more children.
    pub(crate) fn is_stopping(&self) -> bool {
        self.is_leaving() || self.runtime.is_closing()
    }

    /// Whether the loop has ended: nothing is sent or received any more.
    pub(crate) fn is_over(&self) -> bool {
        self.life.stage() == Stage::Over
    }

    /// Whether the node's lease in its roster runs. A node without a roster has no such lease to lose.
    pub(crate) fn has_lease(&self) -> bool {
        self.standing
            .get()
            .is_none_or(|standing| self.runtime.age() < standing.lease_end.load(Ordering::Acquire))
    }

    /// Waits until the node's clock shows `at`.
    pub(crate) fn sleep_until(&self, at: Instant) -> impl Future<Output = ()> + Send + use<> {
        let mut timer = self.runtime.clock().timer();
        timer.set(at);
        poll_fn(move |poller| timer.poll(poller))
    }

    /// Waits until the node has reached this stage.
    pub(crate) fn reached(&self, stage: Stage) -> impl Future<Output = ()> + Send + use<> {
        let mut life = self.life.subscribe();
        async move {
            // Fails if the node no longer exists.
            let _ = life.wait_for(|now| *now >= stage).await;
        }
    }

    /// Starts a task. One type for all of them keeps the compiled code small.
    pub(crate) fn run_boxed(&self, task: Pin<Box<dyn Future<Output = ()> + Send>>) {
        self.runtime.run(task);
    }
}
