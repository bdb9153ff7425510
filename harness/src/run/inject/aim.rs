//! Waits for the disk write that a fault is aimed at.
//!
//! The sync of a real file does not yield, so no task could strike within it. A crash or a power cut therefore begins on the
//! thread that syncs: it interrupts the node there, and the rest of the fault follows as usual.

use std::sync::Arc;
use std::time::Duration;

use regatta_os::files::{Crash, Waiting, Write};
use regatta_scenario::model::{Fault, FaultKind, NodeFault, Sides, Target};
use regatta_text::name_text;
use tokio::sync::{OwnedMutexGuard, oneshot};
use tokio::time::timeout;

use super::generators;
use super::injector::FaultInjector;
use crate::run::session::{FaultOrigin, Session, StepError};

/// How long a fault waits for its write at most.
pub(crate) const WRITE_WITHIN: Duration = Duration::from_secs(5);

/// A fault whose time has come.
pub(crate) struct Due {
    /// If the seed chooses its nodes, the node that writes is now among them.
    pub(crate) fault: Fault,
    /// The turn of a nemesis that has interrupted a node already, and so must start the fault.
    pub(super) turn: Option<OwnedMutexGuard<()>>,
}

impl FaultInjector {
    /// Returns the fault when it is due.
    ///
    /// # Errors
    /// None of its nodes makes such a write in time.
    pub(crate) async fn when_due(
        self: &Arc<Self>,
        fault: &Fault,
        origin: FaultOrigin,
        within: Duration,
    ) -> Result<Due, StepError> {
        let Some(aim) = fault.aim.clone() else { return Ok(Due { fault: fault.clone(), turn: None }) };
        let file =
            aim.file.as_ref().map_or_else(|| "a file".to_owned(), |file| format!("`{}`", name_text(file)));
        let what_counts = if aim.if_grown {
            "with `if_grown`, a write is the sync of a real file that has grown since its last sync"
        } else {
            "a write is a sync, a rename or a removal"
        };

        let (found, due) = oneshot::channel();
        let mut found = Some(found);
        let mut to_skip = aim.skip;
        let injector = Arc::downgrade(self);
        let fault = fault.clone();
        self.session.shared.folders.writes.watch(move |write| {
            let is_awaited = found.as_ref().is_some_and(|found| !found.is_closed());
            let Some(injector) = injector.upgrade().filter(|_| is_awaited) else { return Waiting::Ends };
            let is_met = aim.meets(write.file, write.moment) && (write.has_grown || !aim.if_grown);
            if !is_met || !is_meant(&injector.session, &fault, write.node) {
                return Waiting::GoesOn;
            }
            if to_skip > 0 {
                to_skip -= 1;
                return Waiting::GoesOn;
            }

            let Some(due) = injector.strike_at(write, fault.clone(), origin).transpose() else {
                return Waiting::GoesOn;
            };
            if let Some(found) = found.take() {
                let _is_awaited = found.send(due);
            }
            Waiting::Ends
        });

        timeout(within, due).await.ok().and_then(Result::ok).unwrap_or_else(|| {
            let seconds = within.as_secs_f64();
            Err(format!(
                "none of the fault's nodes has written {file} of its data folder within {seconds} s; {what_counts}"
            )
            .into())
        })
    }

    /// Chooses the nodes of a fault for this write. Returns `None` if it has to wait for a later one.
    fn strike_at(
        &self,
        write: &Write<'_>,
        mut fault: Fault,
        origin: FaultOrigin,
    ) -> Result<Option<Due>, StepError> {
        let crash = match fault.kind {
            FaultKind::Nodes(NodeFault::Crash, _) if write.is_within_call => Some(Crash::Kill),
            FaultKind::Nodes(NodeFault::PowerCut, _) if write.is_within_call => Some(Crash::PowerCut),
            _ => None,
        };
        let mut turn = None;
        if crash.is_some() && matches!(origin, FaultOrigin::Nemesis(_)) {
            turn = self.striking.clone().try_lock_owned().ok().filter(|_| !*self.over.borrow());
            if turn.is_none() {
                return Ok(None);
            }
        }

        if let FaultKind::Nodes(kind, target) = &mut fault.kind {
            *target = generators::spare(&self.session, *kind, target);
        }
        if let Some(target) = target_of(&mut fault) {
            let mut nodes = self.session.targets(target)?;
            match nodes.iter().position(|node| node == write.node) {
                // The fault stops at the first node that it fails to strike, and must not leave this one out.
                Some(writer) if crash.is_some() => nodes.swap(0, writer),
                Some(_) => {}
                None => write.node.clone_into(&mut nodes[0]),
            }
            *target = Target::Nodes(nodes);
        }
        if let Some(crash) = crash {
            self.session.cluster.node(write.node)?.control.interrupt(crash);
        }
        Ok(Some(Due { fault, turn }))
    }
}

/// Whether the fault may strike at a write of this node. Which nodes run, and in which state, may change during the wait.
fn is_meant(session: &Session, fault: &Fault, node: &str) -> bool {
    if session.cluster.node(node).is_ok_and(|node| node.control.is_setting_up()) {
        return false;
    }
    target_of(&mut fault.clone()).is_none_or(|target| session.candidates(target).iter().any(|it| it == node))
}

const fn target_of(fault: &mut Fault) -> Option<&mut Target> {
    match &mut fault.kind {
        FaultKind::Nodes(_, target)
        | FaultKind::Isolate(target)
        | FaultKind::Partition { sides: Sides::Against(target), .. } => Some(target),
        FaultKind::Partition { .. } | FaultKind::Packets(..) => None,
    }
}
