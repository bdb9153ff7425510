//! Events about other nodes, for the program.

pub use regatta_proto::connection::close::DisconnectReason;
use regatta_proto::id::NodeId;
use thiserror::Error;
use tokio::sync::broadcast;

pub use regatta_proto::host::{DownCause, Evidence, NodeChange, ProbeResult};

/// How many events a subscriber may lag behind before it misses some.
const EVENTS_MAX: usize = 1_024;

/// A change to another node, as this node sees it.
///
/// A node that is down counts as up again only when this node has reconnected to it. If other members report that it
/// has left, `members` shows that, but there is no further event.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeEvent {
    /// The node, with its incarnation.
    pub node: NodeId,
    /// What happened.
    pub change: NodeChange,
}

impl NodeEvent {
    pub(crate) fn new(node: NodeId, change: NodeChange) -> Self {
        Self { node, change }
    }
}

/// Why [`NodeEvents::next`] returned no event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum EventsError {
    /// The subscriber was too slow and missed this many events. The next call returns the oldest one that is
    /// left. See [`ClusterNode::members`](crate::ClusterNode::members) for the current state.
    #[error("{0} events were missed")]
    Missed(u64),
    /// The node no longer exists.
    #[error("the node no longer exists")]
    Ended,
}

/// A subscription to [`NodeEvent`]s.
#[derive(Debug)]
pub struct NodeEvents(broadcast::Receiver<NodeEvent>);

impl NodeEvents {
    /// Waits for the next event. Cancel safe: dropping the future loses no event.
    ///
    /// # Errors
    /// [`EventsError::Missed`] if the subscriber was too slow, [`EventsError::Ended`] if the node no longer
    /// exists.
    pub async fn next(&mut self) -> Result<NodeEvent, EventsError> {
        self.0.recv().await.map_err(|error| match error {
            broadcast::error::RecvError::Lagged(missed) => EventsError::Missed(missed),
            broadcast::error::RecvError::Closed => EventsError::Ended,
        })
    }
}

/// The subscribers of a node.
#[derive(Debug)]
pub(crate) struct Events(broadcast::Sender<NodeEvent>);

impl Default for Events {
    fn default() -> Self {
        Self(broadcast::Sender::new(EVENTS_MAX))
    }
}

impl Events {
    pub(crate) fn publish(&self, event: NodeEvent) {
        // Fails if there are no subscribers.
        let _ = self.0.send(event);
    }

    pub(crate) fn subscribe(&self) -> NodeEvents {
        NodeEvents(self.0.subscribe())
    }
}
