//! Children of a supervisor on other nodes.

use std::sync::{Arc, Weak};

use regatta_proto::id::Pid;
use regatta_proto::reason::ExitReason;

use super::factory::SpawnRemote;
use crate::actor::SendError;
use crate::cluster::core::Core;
use crate::cluster::error::SpawnError;
use crate::cluster::node::ClusterNode;
use crate::server::StartError;
use crate::supervisor::ChildSpec;

impl ClusterNode {
    /// A child of a supervisor on this node that runs on another node: the first of `places` that starts it
    /// with `factory`.
    ///
    /// On each restart the nodes are tried again in the same order. So when the child's node is lost, the
    /// child moves to another.
    ///
    /// If none of them is connected, the supervisor goes on without the child, and tries again twice a second. That does
    /// not count as restarts, however long it takes. A start may take up to
    /// [`Limits::call_timeout`](crate::Limits::call_timeout), which the nodes share, so that a slow one does not keep
    /// the next from being tried.
    ///
    /// The child is linked to its supervisor, which is also its parent if the factory has spawned it. So a server
    /// that traps exits runs [`terminate`](crate::Server::terminate) and ends when its supervisor stops it, ends or
    /// is cut off.
    ///
    /// In a split cluster, a child on the far side ends with [`ExitReason::NoConnection`] when its node gives up the
    /// connection. That can be some seconds after a replacement was started. If two must never run at the same time,
    /// use [`run_unique`](Self::run_unique).
    ///
    /// ```
    /// use regatta::ClusterNode;
    /// use regatta::supervisor::{Strategy, SupervisorSpec};
    ///
    /// fn spec(node: &ClusterNode) -> SupervisorSpec {
    ///     let resizer = node.remote_child("resizer", ["osaka", "kyoto"], "resizer", Vec::new());
    ///     SupervisorSpec::new(Strategy::OneForOne).child(resizer)
    /// }
    /// ```
    pub fn remote_child(
        &self,
        id: impl Into<String>,
        places: impl IntoIterator<Item = impl Into<String>>,
        factory: impl Into<String>,
        args: Vec<u8>,
    ) -> ChildSpec {
        let placement = Arc::new(Placement {
            core: Arc::downgrade(self.core()),
            places: places.into_iter().map(Into::into).collect(),
            factory: factory.into(),
            args,
        });
        ChildSpec::from_fn(id, move |_| {
            let placement = placement.clone();
            Box::pin(async move { placement.start().await })
        })
    }
}

/// Where and how a child is started.
struct Placement {
    core: Weak<Core>,
    places: Vec<String>,
    factory: String,
    args: Vec<u8>,
}

impl Placement {
    /// Starts the child on the first node that can.
    async fn start(&self) -> Result<Pid, StartError> {
        let failed = |error: String| StartError::Init(ExitReason::custom(error));
        let Some(core) = self.core.upgrade() else {
            return Err(failed("this node has shut down".to_owned()));
        };
        if self.places.is_empty() {
            return Err(failed("no node is named to start the child on".to_owned()));
        }
        let (clock, mut errors, mut is_away) = (core.runtime.clock(), Vec::new(), false);
        let until = clock.now() + core.awaited.call_timeout;
        for (at, place) in self.places.iter().enumerate() {
            let left = until.saturating_duration_since(clock.now());
            let share = left / u32::try_from(self.places.len() - at).unwrap_or(u32::MAX);
            let options = SpawnRemote { link: true, deadline: Some(share), ..SpawnRemote::default() };
            match core.spawn_remote(place, &self.factory, self.args.clone(), options, true).await {
                Ok(child) => return Ok(child.pid),
                Err(error) => {
                    is_away |= may_recover(&error);
                    errors.push(format!("{place}: {error}"));
                }
            }
        }
        let errors = errors.join("; ");
        if is_away && !core.is_over() { Err(StartError::Unreachable(errors)) } else { Err(failed(errors)) }
    }
}

/// Whether a new connection may help.
fn may_recover(error: &SpawnError) -> bool {
    matches!(error, SpawnError::NotSent(SendError::NoConnection) | SpawnError::ConnectionLost)
}
