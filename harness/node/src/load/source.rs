//! The node that sends.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use regatta::{Clock, ClusterNode, Context, Pid, Received};
use regatta_scenario::model::Load;
use tokio::sync::oneshot;

use super::meter::Meter;
use crate::behaviour::HARNESS_LABEL;
use crate::behaviour::message::{Kind, Message};

/// How long a reply may take before it counts as lost.
pub(super) const REPLY_WITHIN: Duration = Duration::from_secs(10);

/// What went through a node's socket so far.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct SocketCounts {
    /// Calls that sent or received something.
    pub(crate) calls: u64,
    /// Bytes of the datagrams, in both directions.
    pub(crate) bytes: u64,
}

/// The node that sends.
pub(crate) struct Source {
    pub(crate) node: ClusterNode,
    /// What went through its socket, if that is counted.
    pub(crate) socket: Box<dyn Fn() -> Option<SocketCounts> + Send + Sync>,
    /// Gets all response times, if the run is watched.
    pub(crate) meter: Option<Arc<Meter>>,
    /// The clock of the simulation, if the node is in one.
    pub(crate) virtual_clock: Option<Arc<dyn Clock>>,
    /// How long a search over rates may take.
    pub(crate) time_for_search: Duration,
}

impl Source {
    /// Starts a process of the load. Returns its pid, and the result of `work` once that has ended.
    pub(super) fn spawn<T, F>(
        &self,
        work: impl FnOnce(Context) -> F + Send + 'static,
    ) -> (Pid, oneshot::Receiver<T>)
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        let (done, result) = oneshot::channel();
        let process = self.node.runtime().spawn(move |context| async move {
            context.set_label(format!("{HARNESS_LABEL}load"));
            // The harness may have given up the run.
            let _ = done.send(work(context).await);
        });
        (process.pid(), result)
    }
}

/// The place of a node among those that send a load, from 0.
pub(super) fn place(load: &Load, node: &str) -> u64 {
    load.also_from.iter().position(|name| name == node).map_or(0, |index| index as u64 + 1)
}

/// The reply that was received, if it is one.
pub(super) fn reply(received: Received) -> Option<Message> {
    Message::read(received.message()?).filter(|message| message.kind == Kind::Reply)
}
