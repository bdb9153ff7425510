//! Stops all programs of a node before a pause or a crash, so that its last report has all that its clients have begun.

use std::any::Any;
use std::sync::Arc;

use rustix::process::{Pid, Signal};

use super::machine::RealGroup;
use super::processes::{Processes, is_node};
use crate::behaviour::machine::Group;

/// Every other process of the node's namespace is stopped, until this is dropped.
pub(crate) struct Frozen {
    /// The process groups of the programs that a step has paused. Those stay stopped.
    paused: Vec<Pid>,
}

impl Frozen {
    /// Stops them, and waits for that.
    pub(in crate::program) fn new(paused: impl Iterator<Item = Arc<dyn Group>>) -> Self {
        let id =
            |group: &dyn Any| group.downcast_ref::<RealGroup>().expect("a simulation freezes no node").id;
        let paused = paused.map(|group| id(&*group)).collect();

        // One call stops all at the same moment. Outside of a node's namespace, it would reach all processes of the user.
        if is_node() {
            // SAFETY: a plain system call. It reaches the processes of this namespace, except the first and the caller.
            unsafe { libc::kill(-1, libc::SIGSTOP) };
        }
        Processes::stop(Processes::all);
        Self { paused }
    }
}

impl Drop for Frozen {
    /// A busy node may hear of a pause only when the harness has ended it already.
    fn drop(&mut self) {
        let paused = self.paused.iter().copied().map(Processes::of_group);
        paused.fold(Processes::all(), Processes::without).signal(Signal::CONT);
    }
}
