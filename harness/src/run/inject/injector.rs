//! Starts faults.
//!
//! A fault strikes its nodes in order, and waits for a node that is starting or stopping. A start includes the node's dials,
//! which can take seconds. So `hold` counts from the last node.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use regatta_node::fault::network::{Key, Pairs, Rule};
use regatta_node::history::EventKind;
use regatta_node::world::{ContainerChange, NodeError, Task};
use regatta_os::files::Crash;
use regatta_scenario::Scenario;
use regatta_scenario::document::finding::Subject;
use regatta_scenario::model::{Effect, Fault, FaultKind, NodeFault, PartitionShape, Sides, Target};
use tokio::sync::watch;
use tokio::time::sleep;

use super::command::CommandStrikes;
use super::{expire, generators};
use crate::run::session::{FaultOrigin, FaultRecord, Session, StepError};
use crate::world::{Condition, index_of};

/// Starts and ends the faults of a run.
pub(crate) struct FaultInjector {
    pub(crate) session: Arc<Session>,
    /// Held while a nemesis strikes.
    pub(crate) striking: Arc<tokio::sync::Mutex<()>>,
    /// Whether the nemeses are over.
    pub(crate) over: watch::Sender<bool>,
    pub(crate) before_strike: OnceLock<BeforeStrike>,
    pub(super) commands: CommandStrikes,
    /// The nodes that have started during a fault or a pause, and may have dials to repeat.
    pub(super) to_dial_again: Arc<Mutex<BTreeSet<String>>>,
    /// Shared by the ends of faults that are under way, so that a step can wait for them.
    pub(super) ending: tokio::sync::RwLock<()>,
}

/// Is called before each strike. The strike waits for the task that this returns.
type BeforeStrike = Box<dyn Fn(&Fault) -> Option<Task<()>> + Send + Sync>;

impl FaultInjector {
    pub(crate) fn new(session: Arc<Session>) -> Arc<Self> {
        let injector = Arc::new(Self {
            session,
            striking: Arc::default(),
            over: watch::Sender::new(false),
            before_strike: OnceLock::new(),
            commands: CommandStrikes::default(),
            to_dial_again: Arc::default(),
            ending: tokio::sync::RwLock::default(),
        });

        // Weak, because the injector owns the cluster.
        let weak = Arc::downgrade(&injector);
        injector.session.cluster.on_start.get_or_init(|| {
            Box::new(move |node| weak.upgrade().iter().for_each(|injector| injector.note_start(node)))
        });
        injector
    }

    /// Starts a fault. It is in effect when this returns, and ends by itself after its `hold`.
    ///
    /// # Errors
    /// If the seed has no node to choose from, or a node refuses. The fault has ended then.
    pub(crate) async fn start(
        self: &Arc<Self>,
        fault: &Fault,
        origin: FaultOrigin,
    ) -> Result<Key, StepError> {
        let session = &self.session;
        let fault = self.resolve(fault)?;
        if matches!(fault.kind, FaultKind::Nodes(NodeFault::Command { .. }, _)) {
            return self.start_command(fault, origin).await;
        }

        let key = self.mark_started(&fault, origin);
        if let Some(rule) = rule_of(&self.session.scenario, key, &fault.kind) {
            session.cluster.change_rules(|rules| rules.push(rule)).await;
        }
        if let FaultKind::Nodes(node_fault, _) = fault.kind {
            for node in fault.kind.nodes() {
                if let Err(error) = self.apply(key, node, node_fault).await {
                    self.take_back(node, node_fault).await;
                    self.end(key).await?;
                    return Err(error.into());
                }
                self.session.faults.hit(key, node);
            }
        }
        session.faults.complete(key, session.points.now());
        if matches!(fault.kind, FaultKind::Nodes(it, _) if it.is_instant()) {
            // It happens once, and there is nothing to lift.
            self.mark_ended(key);
        } else if let Some(hold) = fault.hold {
            self.end_after(key, hold);
        }
        session.shared.touch();
        Ok(key)
    }

    /// Lets the `hold` of a fault begin whose step was given up before it had reached all its nodes.
    pub(crate) fn give_up(self: &Arc<Self>, origin: FaultOrigin) {
        for (key, record) in self.session.faults.incomplete() {
            if let Some(hold) = record.fault.hold.filter(|_| record.origin == origin) {
                self.end_after(key, hold);
            }
        }
    }

    fn end_after(self: &Arc<Self>, key: Key, hold: Duration) {
        let injector = self.clone();
        self.session.cluster.spawn(async move {
            sleep(hold).await;
            injector.end_or_report(key, Subject::Fault { name: None }).await;
        });
    }

    pub(super) async fn apply(&self, key: Key, node: &str, fault: NodeFault) -> Result<(), NodeError> {
        let cluster = &self.session.cluster;
        match fault {
            NodeFault::Pause => cluster.pause(node, true).await,
            NodeFault::Crash => self.session.kill(node).await,
            NodeFault::Stop => self.begin_stop(key, node).await,
            NodeFault::KillProcess => self.kill_process(node).await,
            NodeFault::PowerCut => self.session.kill_by(node, cluster.crash(node, Crash::PowerCut)).await,
            NodeFault::DiskFull { .. } | NodeFault::SyncError { .. } => {
                fault.of_disk().inspect(|fault| self.session.shared.folders.writes.start_fault(node, *fault));
                Ok(())
            }
            NodeFault::CpuHog => cluster.start_condition(node, Condition::CpuHog).await,
            NodeFault::Clock { offset_ms, drift } => {
                cluster.start_condition(node, Condition::Clock { offset_ms, drift }).await?;
                cluster.repeat_renewal(node).await
            }
            NodeFault::Rebind => cluster.rebind(node).await,
            NodeFault::Expire => expire::start(&self.session, key, node).await,
            NodeFault::Revoke => cluster.revoke(node).await,
            NodeFault::Hostile => cluster.start_condition(node, Condition::Hostile).await,
            NodeFault::Disconnect => cluster.change_container(node, ContainerChange::Disconnect).await,
            NodeFault::CpuLimit { share } => {
                cluster.change_container(node, ContainerChange::Cpus(Some(share))).await
            }
            NodeFault::MemoryLimit { bytes } => {
                cluster.change_container(node, ContainerChange::Memory(Some(bytes))).await
            }
            NodeFault::OutOfMemory => self.session.kill_by(node, cluster.exhaust_memory(node)).await,
            NodeFault::Command { .. } => unreachable!("a command has a task of its own"),
        }
    }

    pub(super) fn mark_started(&self, fault: &Fault, origin: FaultOrigin) -> Key {
        let session = &self.session;
        let key = session.faults.start(fault.clone(), origin, session.points.now());
        let name = fault.id.clone().unwrap_or_else(|| fault.name.to_owned());
        session.record(EventKind::FaultStarted { key, name, nodes: fault.kind.about() });
        key
    }

    pub(super) fn mark_ended(&self, key: Key) -> Option<FaultRecord> {
        let record = self.session.faults.end(key, self.session.points.now())?;
        self.session.record(EventKind::FaultEnded { key });
        Some(record)
    }

    /// The fault with the nodes that the seed chooses.
    fn resolve(&self, fault: &Fault) -> Result<Fault, StepError> {
        let mut fault = fault.clone();
        match &mut fault.kind {
            FaultKind::Nodes(kind, target) => {
                *target =
                    Target::Nodes(self.session.targets(&generators::spare(&self.session, *kind, target))?);
            }
            FaultKind::Isolate(target) => {
                *target = Target::Nodes(self.session.targets(target)?);
            }
            FaultKind::Partition { sides, shape } => {
                if let Sides::Against(target) = &*sides {
                    *sides = Sides::Named(self.sides(target, *shape)?);
                }
            }
            _ => {}
        }
        Ok(fault)
    }

    /// The sides of a partition of the target against all other nodes.
    fn sides(&self, target: &Target, shape: PartitionShape) -> Result<Vec<Vec<String>>, StepError> {
        let mut all = self.session.running();
        if shape == PartitionShape::Ring {
            self.session.random.lock().shuffle(&mut all);
            return Ok(all.into_iter().map(|node| vec![node]).collect());
        }
        let chosen = self.session.targets(target)?;
        let mut rest: Vec<String> = all.into_iter().filter(|node| !chosen.contains(node)).collect();
        let is_bridge = shape == PartitionShape::Bridge;
        if rest.len() < 1 + usize::from(is_bridge) {
            return Err("no node is left on the other side of the partition".into());
        }
        if !is_bridge {
            return Ok(vec![chosen, rest]);
        }
        self.session.random.lock().shuffle(&mut rest);
        let bridge = rest.pop().map(|node| vec![node]);
        Ok([chosen, rest].into_iter().chain(bridge).collect())
    }
}

/// The rule of a network fault.
pub(crate) fn rule_of(scenario: &Scenario, key: Key, kind: &FaultKind) -> Option<Rule> {
    let index = |name: &String| index_of(scenario, name);
    let set = |names: &[String]| names.iter().map(index).collect::<BTreeSet<_>>();
    let (pairs, effect) = match kind {
        FaultKind::Partition { sides: Sides::Named(sides), shape } => {
            let sides = sides.iter().map(|side| set(side)).collect();
            (Pairs::Across { sides, shape: *shape }, Effect::Cut)
        }
        FaultKind::Isolate(Target::Nodes(nodes)) => (Pairs::Touching(set(nodes)), Effect::Cut),
        FaultKind::Packets(effect, path) => (Pairs::path(path, index), effect.clone()),
        _ => return None,
    };
    Some(Rule { key, pairs, effect })
}
