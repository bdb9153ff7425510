//! What the processes of the client share: who plays which role, and the trace.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use parking_lot::Mutex;
use regatta::{ClusterNode, Incarnation, Pid, ProcessHandle};
use regatta_harness::behaviour::Setup;
use tokio::sync::mpsc;

use super::flood::Floods;
use super::{spawn, witness};
use crate::patterns::{self, Notes};
use crate::trace::{Act, Answer, Entry, KIND, Kind, Mailbox, OpId, Record, Target, Via};

/// A process's access to the run.
#[derive(Clone)]
pub(super) struct Stage {
    setup: Setup,
    directory: Arc<Mutex<Directory>>,
    here: Arc<Here>,
}

/// One per run. Real programs pass pids in messages; looking them up lets any act stand alone.
#[derive(Default)]
struct Directory {
    last_op: OpId,
    roles: BTreeMap<String, Role>,
    nodes: BTreeMap<Incarnation, Arc<Here>>,
    addresses: BTreeMap<String, SocketAddr>,
}

struct Role {
    node: String,
    pid: Pid,
    previous: Option<Pid>,
    /// The latest alias, and the process that made it.
    alias: Option<(Pid, Pid)>,
}

/// One per start of a node.
struct Here {
    /// The processes whose ends the witness records.
    adopted: mpsc::UnboundedSender<ProcessHandle>,
    is_leaving: AtomicBool,
}

impl Stage {
    /// Prepares the node if this is its first role. `None` if the node has ended.
    pub(super) fn enter(setup: Setup) -> Option<Self> {
        let node = setup.cluster_node()?;
        let incarnation = node.id().incarnation;
        let directory = setup.shared::<Mutex<Directory>>();
        let known = directory.lock().nodes.get(&incarnation).cloned();
        if let Some(here) = known {
            return Some(Self { setup, directory, here });
        }

        let (adopted, to_join) = mpsc::unbounded_channel();
        let here = Arc::new(Here { adopted, is_leaving: AtomicBool::new(false) });
        directory.lock().nodes.insert(incarnation, here.clone());
        directory.lock().addresses.insert(setup.node.clone(), node.local_addr().ok()?);

        let stage = Self { setup, directory, here };
        stage.record(&Record::Started { node: node.runtime().node_pid(), name: node.name().to_owned() });
        witness::start(&stage, &node, to_join);
        spawn::register_factories(&stage, &node);
        patterns::register_factory_later(&node, stage.notes());
        Some(stage)
    }

    /// The node, unless it has ended. A node that has started since is not the one of this process.
    pub(super) fn node(&self) -> Option<ClusterNode> {
        let node = self.setup.cluster_node()?;
        let is_this_start = Arc::ptr_eq(self.directory.lock().nodes.get(&node.id().incarnation)?, &self.here);
        is_this_start.then_some(node)
    }

    pub(super) fn floods(&self) -> Arc<Floods> {
        self.setup.shared()
    }

    pub(super) fn notes(&self) -> Arc<Notes> {
        self.setup.shared()
    }

    /// Lets a file wait until this node is in a state.
    pub(super) fn report_state(&self, state: &str, holds: bool) {
        self.setup.report_state(state, holds);
    }

    pub(super) fn record(&self, record: &Record) {
        self.setup.record(KIND, record);
    }

    pub(super) fn got(&self, pid: Pid, entry: Entry) {
        self.record(&Record::Got { pid, entry });
    }

    pub(super) fn wrong(&self, rule: &str, details: String) {
        self.record(&Record::Wrong { rule: rule.to_owned(), details });
    }

    /// Records the start of an operation.
    pub(super) fn begin(&self, pid: Pid, act: &Act, target: Option<Target>) -> OpId {
        let op = {
            let mut directory = self.directory.lock();
            directory.last_op += 1;
            directory.last_op
        };
        self.record(&Record::Began { op, pid, act: act.clone(), target });
        op
    }

    pub(super) fn finish(&self, op: OpId, answer: Answer) {
        self.record(&Record::Returned { op, answer });
    }

    /// Records an operation that does not wait.
    pub(super) fn at_once(
        &self,
        pid: Pid,
        act: &Act,
        target: Option<Target>,
        run: impl FnOnce(OpId) -> Answer,
    ) {
        let op = self.begin(pid, act, target);
        self.finish(op, run(op));
    }

    /// Records a new process, and later its end. From now on it plays the role.
    pub(super) fn adopt(&self, process: ProcessHandle, role: &str, kind: Kind, mailbox: Option<Mailbox>) {
        let pid = process.pid();
        self.record(&Record::Born { pid, role: role.to_owned(), kind, mailbox });
        let _node_has_ended = self.here.adopted.send(process);

        let roles = &mut self.directory.lock().roles;
        let before = roles.get(role);
        let previous = before.map(|role| role.pid);
        let alias = before.and_then(|role| role.alias);
        roles.insert(role.to_owned(), Role { node: self.setup.node.clone(), pid, previous, alias });
    }

    pub(super) fn publish_alias(&self, role: &str, alias: Pid, owner: Pid) {
        if let Some(role) = self.directory.lock().roles.get_mut(role) {
            role.alias = Some((alias, owner));
        }
    }

    /// What an address stands for now; `None` if no process has played the role.
    pub(super) fn resolve(&self, to: &str, via: Via) -> Option<Target> {
        if via == Via::Global {
            return Some(Target::Global { name: to.to_owned(), owner: self.node()?.whereis_global_pid(to) });
        }

        let directory = self.directory.lock();
        let role = directory.roles.get(to)?;
        Some(match (via, role.alias) {
            (Via::Old, _) => Target::Pid(role.previous.unwrap_or(role.pid)),
            (Via::Alias, Some((alias, owner))) => Target::Alias { alias, owner },
            (Via::Name, _) => Target::Name { node: role.node.clone(), name: to.to_owned() },
            _ => Target::Pid(role.pid),
        })
    }

    /// The same for the acts that take only a pid.
    pub(super) fn resolve_pid(&self, to: &str, via: Via) -> Option<Pid> {
        match self.resolve(to, if matches!(via, Via::Old | Via::Global) { via } else { Via::Pid })? {
            Target::Pid(pid) => Some(pid),
            Target::Global { owner, .. } => owner,
            _ => None,
        }
    }

    /// The name of a role's node.
    pub(super) fn node_of(&self, role: &str) -> Option<String> {
        Some(self.directory.lock().roles.get(role)?.node.clone())
    }

    /// The same, unless that is this node.
    pub(super) fn other_node_of(&self, role: &str) -> Option<String> {
        self.node_of(role).filter(|node| *node != self.setup.node)
    }

    pub(super) fn address_of(&self, node: &str) -> Option<SocketAddr> {
        self.directory.lock().addresses.get(node).copied()
    }

    /// From now on, the processes of this node begin no operation.
    pub(super) fn begin_leaving(&self) {
        self.here.is_leaving.store(true, Relaxed);
    }

    /// Whether the node has neither ended nor begun to.
    pub(super) fn is_running(&self) -> bool {
        !self.is_leaving() && self.node().is_some()
    }

    pub(super) fn is_leaving(&self) -> bool {
        self.here.is_leaving.load(Relaxed)
    }
}
