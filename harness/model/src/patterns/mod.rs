//! Names, remote spawns and supervisors, combined as a program would combine them.
//!
//! Like a drill, a pattern compares its results itself. Unlike a drill, it uses several nodes, and never lets things settle:
//! it acts in the very poll in which it gets a reply or a `Down`. A check with `expect` must hold under every fault. One with
//! `expect_if_calm` or `?` is a finding only if the nodes heard each other.

mod application;
mod names;
mod spawns;
mod starts;
mod supervisors;
mod worker;

use std::sync::Arc;

use regatta::{ClusterNode, Context, ExitReason, Pid, Received, Reference};

use crate::checks::{Checked, expect};
use crate::dice::Dice;
use crate::trace::Pattern;
pub(crate) use worker::{Notes, register_factory_later};

/// A process that follows a pattern.
pub(crate) struct Caller {
    pub(crate) node: ClusterNode,
    pub(crate) context: Context,
    pub(crate) dice: Dice,
    pub(crate) notes: Arc<Notes>,
    /// At least one node, which may be its own.
    pub(crate) places: Vec<String>,
    /// No other caller uses this name.
    pub(crate) name: String,
}

pub(crate) async fn run(pattern: Pattern, caller: &mut Caller) -> Checked {
    match pattern {
        Pattern::Restart => supervisors::restart(caller).await,
        Pattern::RemoteChild => supervisors::remote_child(caller).await,
        Pattern::StandBy => names::stand_by(caller).await,
        Pattern::Contest => names::contest(caller).await,
        Pattern::Spawn => spawns::spawn(caller).await,
        Pattern::FindOrStart => starts::find_or_start(caller).await,
        Pattern::Application => application::run(caller).await,
    }
}

/// The promise that a pattern checks.
pub(crate) const fn rule(pattern: Pattern) -> &'static str {
    match pattern {
        Pattern::Restart => "a restarted child gets the names of its predecessor",
        Pattern::RemoteChild => {
            "a supervisor waits for nodes and for `init`, and gives up only after real failures"
        }
        Pattern::StandBy => "the names of a process are free when its `Down` has arrived",
        Pattern::Contest => "of the servers that start under one global name, one runs",
        Pattern::Spawn => "after a remote spawn, the name resolves, and the link and the monitor fire once",
        Pattern::FindOrStart => "callers that find or start a server all reach the one that has won its name",
        Pattern::Application => "a tree stops in reverse order, and each server finishes `terminate`",
    }
}

impl Caller {
    /// Waits for a monitor to fire.
    async fn down(&mut self, monitor: Reference) -> ExitReason {
        let is_it = |it: &Received| matches!(it, Received::Down { reference, .. } if *reference == monitor);
        let (.., reason) = self.context.recv_match(is_it).await.down().expect("only a `Down` matches");
        reason
    }

    /// Kills a process, and checks at its `Down` that it holds no name. Returns the reason of the `Down`.
    async fn kill(&mut self, pid: Pid) -> Checked<ExitReason> {
        let monitor = self.context.monitor(pid);
        self.context.exit(pid, ExitReason::Killed);
        let reason = self.down(monitor).await;

        if reason != ExitReason::NoConnection {
            expect("a process has its name after its `Down`", self.holders().contains(&Some(pid)), false)?;
        }
        Ok(reason)
    }

    /// The holders of the caller's name as a local and as a global one.
    fn holders(&self) -> [Option<Pid>; 2] {
        [self.node.runtime().whereis(&self.name), self.node.whereis_global_pid(&self.name)]
    }
}
