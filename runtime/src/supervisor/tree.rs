//! Inspecting the supervision tree.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use regatta_proto::id::Pid;

use super::control::{ChildInfo, SupervisorReply, SupervisorRequest};
use super::run::Supervisor;
use super::spec::ChildKind;
use crate::actor::Runtime;
use crate::actor::cell::ProcessCell;
use crate::server::{CallError, CodecError, ServerRef};

/// A supervisor and everything below it.
#[derive(Debug)]
pub struct SupervisorTree {
    /// The supervisor.
    pub pid: Pid,
    /// Its label, if it is a process of this runtime.
    pub label: Option<Arc<str>>,
    /// Its children, in the order of their start. An error if the supervisor has ended or did not reply in
    /// time: it does not while it starts or stops a child.
    pub children: Result<Vec<TreeChild>, CallError>,
}

/// A child in a [`SupervisorTree`].
#[derive(Debug)]
pub struct TreeChild {
    /// What the supervisor knows about it.
    pub info: ChildInfo,
    /// What is below it, if it is a running supervisor.
    pub subtree: Option<SupervisorTree>,
}

impl SupervisorTree {
    /// The number of children at all levels.
    #[must_use]
    pub fn child_count(&self) -> usize {
        let children = self.children.iter().flatten();
        children.map(|child| 1 + child.subtree.as_ref().map_or(0, Self::child_count)).sum()
    }
}

/// # Inspecting supervisors
impl Runtime {
    /// The supervision trees of this runtime, in the order of their start, with children on other nodes.
    ///
    /// Each supervisor is asked in turn and has `timeout` to reply, so the result is not a consistent
    /// snapshot. It has at most 64 levels. A supervisor must not call this itself, because it could not
    /// reply.
    ///
    /// ```
    /// use std::time::Duration;
    /// use regatta::supervisor::{ChildSpec, Strategy, Supervisor, SupervisorSpec};
    /// use regatta::Runtime;
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let rt = Runtime::new();
    /// let waits = |mut ctx: regatta::Context| async move { drop(ctx.recv().await) };
    /// let below = SupervisorSpec::new(Strategy::OneForOne).child(ChildSpec::process("worker", waits));
    /// let spec = SupervisorSpec::new(Strategy::OneForAll).child(ChildSpec::supervisor("below", below));
    /// rt.start::<Supervisor>(spec).await?;
    /// let tree = rt.supervision_tree(Duration::from_secs(1)).await;
    /// let below = &tree[0].children.as_ref().expect("it answers")[0];
    /// assert_eq!(below.info.id, "below");
    /// assert_eq!(tree[0].child_count(), 2);
    /// # rt.shutdown().await;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn supervision_tree(&self, timeout: Duration) -> Vec<SupervisorTree> {
        self.trees_below(self.top_supervisors(), &|| timeout).await
    }

    pub(crate) async fn trees_below(
        &self,
        supervisors: Vec<Arc<ProcessCell>>,
        timeout: Timeout<'_>,
    ) -> Vec<SupervisorTree> {
        let mut tree = Vec::new();
        for top in supervisors {
            tree.push(ask(self, top.pid(), timeout, DEPTH_MAX).await);
        }
        tree
    }
}

/// Returns how long the next supervisor has to reply.
type Timeout<'a> = &'a (dyn Fn() -> Duration + Sync);

fn ask<'a>(
    rt: &'a Runtime,
    pid: Pid,
    timeout: Timeout<'a>,
    depth: usize,
) -> Pin<Box<dyn Future<Output = SupervisorTree> + Send + 'a>> {
    Box::pin(async move {
        let label = rt.process_info(pid).and_then(|info| info.label);
        let asked = rt
            .call_timeout(
                &ServerRef::<Supervisor>::from_pid(pid),
                SupervisorRequest::WhichChildren,
                timeout(),
            )
            .await;
        let children = match asked {
            Ok(SupervisorReply::Children(infos)) => {
                let mut children = Vec::with_capacity(infos.len());
                for info in infos {
                    let supervisor = info.pid().filter(|_| info.kind == ChildKind::Supervisor && depth > 1);
                    let subtree = match supervisor {
                        Some(pid) => Some(ask(rt, pid, timeout, depth - 1).await),
                        None => None,
                    };
                    children.push(TreeChild { info, subtree });
                }
                Ok(children)
            }
            Ok(_) => Err(CallError::BadReply(CodecError::new("it is no list of children"))),
            Err(error) => Err(error),
        };
        SupervisorTree { pid, label, children }
    })
}

/// Maximum number of levels.
const DEPTH_MAX: usize = 64;
