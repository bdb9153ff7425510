//! Whether a node is ready: it can serve, and the cluster can do without one of the others.

use std::fmt;
use std::sync::Weak;
use std::sync::atomic::Ordering;
use std::time::Duration;

use regatta_proto::engine::Engine;
use regatta_text::plural;

use crate::cluster::core::Core;
use crate::cluster::node::ClusterNode;
use crate::cluster::state::standing::{Place, Standing};

/// Whether a node is ready, and why not. Returned by [`ClusterNode::readiness`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Readiness {
    reasons: Vec<NotReady>,
    /// The text of [`NotReady::Unable`] or [`NotReady::Failed`].
    obstacle: Option<String>,
}

impl Readiness {
    /// Whether the node is ready.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.reasons.is_empty()
    }

    /// Why it is not. Empty if it is.
    #[must_use]
    pub fn reasons(&self) -> &[NotReady] {
        &self.reasons
    }
}

impl fmt::Display for Readiness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_ready() {
            return f.write_str("ready");
        }
        let describe = |reason: &NotReady| match (reason, &self.obstacle) {
            (NotReady::Unable | NotReady::Failed, Some(obstacle)) => obstacle.clone(),
            _ => reason.to_string(),
        };
        let reasons: Vec<String> = self.reasons.iter().map(describe).collect();
        write!(f, "not ready: {}", reasons.join("; "))
    }
}

/// A reason why a node is not ready.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum NotReady {
    /// It is not connected to more than half of the [expected](crate::cluster::ClusterNodeBuilder::expect_nodes) nodes.
    TooFewNodes {
        /// How many it is connected to, including itself.
        connected: usize,
        /// How many it needs. A node that does not vote needs one.
        needed: usize,
    },
    /// It is still receiving the global names of the nodes that it has found.
    NamesPending {
        /// The number of these nodes.
        nodes: usize,
    },
    /// Its votes on confirmed names do not count yet, because it may have voted before it was restarted.
    NotVoting {
        /// The time until they do.
        left: Duration,
    },
    /// It is leaving the cluster, or has left.
    Leaving,
    /// Every worker has been blocked for 10 s or more, so no process runs.
    Blocked,
    /// It has no row in its [roster](crate::cluster::Roster) yet, or has been removed from it.
    Unlisted,
    /// It has just joined its roster, and is not yet connected to all members that were there before.
    Joining {
        /// The number of these members.
        nodes: usize,
    },
    /// It reaches its roster, but not all members. They serve, and it stands aside.
    CutOff {
        /// The number of these members.
        nodes: usize,
    },
    /// It reaches neither its roster nor most of the members.
    Isolated,
    /// It keeps out of its roster, because it has another secret or CA than members that are listed there.
    Untrusted {
        /// The number of these members.
        nodes: usize,
    },
    /// A part of the program has an [obstacle](crate::cluster::Reporter::obstacle), such as a host of entities that cannot
    /// commit yet. The text of the [`Readiness`] names it.
    Unable,
    /// An [application has failed](crate::cluster::ApplicationFailed), so the node will not be ready again. The text of the
    /// [`Readiness`] says why.
    Failed,
}

impl fmt::Display for NotReady {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooFewNodes { connected, needed } => {
                write!(f, "reaches {connected} of the {needed} nodes that it needs")
            }
            Self::NamesPending { nodes: 1 } => f.write_str("waits for the names of 1 node"),
            Self::NamesPending { nodes } => write!(f, "waits for the names of {nodes} nodes"),
            Self::NotVoting { left } => write!(f, "has just started, and votes in {left:.1?}"),
            Self::Blocked => f.write_str("every worker is blocked"),
            Self::Leaving => f.write_str("leaves the cluster"),
            Self::Unlisted => f.write_str("is not listed in its roster"),
            Self::Joining { nodes } => {
                write!(f, "has yet to reach {} of its roster", plural(*nodes, "member"))
            }
            Self::CutOff { nodes } => {
                write!(
                    f,
                    "stands aside, because it does not reach {} of its roster",
                    plural(*nodes, "member")
                )
            }
            Self::Isolated => f.write_str("reaches neither its roster nor most of its members"),
            Self::Untrusted { nodes } => {
                write!(
                    f,
                    "stands aside, and keeps out of a roster in which {} another secret or CA",
                    match nodes {
                        1 => "1 member has".to_owned(),
                        _ => format!("{nodes} members have"),
                    }
                )
            }
            Self::Failed => f.write_str("an application has failed"),
            Self::Unable => f.write_str("a part of the program cannot work yet"),
        }
    }
}

impl ClusterNode {
    /// Whether the node is [ready](Self::ready) now, and why not.
    #[must_use]
    pub fn readiness(&self) -> Readiness {
        self.core().readiness()
    }

    /// Waits until the node is ready: it is connected to more than half of the
    /// [expected](crate::cluster::ClusterNodeBuilder::expect_nodes) nodes, has received their global names, and votes on
    /// confirmed names. A node votes a little more than one [`Limits::lease`](crate::Limits::lease) after its start.
    ///
    /// A node with a [roster](crate::cluster::Roster) is ready once it is listed there, and has the names of the other members.
    ///
    /// In a rolling restart, stop a node only when the previous one is ready. A ready node stops being so when it loses its
    /// majority or [leaves](Self::leave).
    ///
    /// This also returns if the node leaves or fails first; the result tells which. It is cancel safe.
    ///
    /// ```
    /// # use regatta::{ClusterNode, Identity, Limits, Runtime};
    /// # #[tokio::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let limits = Limits { lease: std::time::Duration::from_millis(100), ..Limits::default() };
    /// # let builder = ClusterNode::builder("london", Runtime::new(), &Identity::generate()?).limits(limits);
    /// let london = builder.expect_nodes(1).bind("127.0.0.1:0".parse()?)?;
    /// assert!(london.ready().await.is_ready());
    /// # Ok(()) }
    /// ```
    pub async fn ready(&self) -> Readiness {
        let core = self.core();
        let mut changes = self.changes();
        loop {
            let readiness = core.readiness();
            if matches!(readiness.reasons[..], [] | [NotReady::Leaving | NotReady::Failed]) {
                return readiness;
            }

            // The start of voting is no change that the engine reports.
            let votes_in = readiness.reasons.iter().find_map(|reason| match reason {
                NotReady::NotVoting { left } => Some(*left),
                _ => None,
            });
            let look_again = core.runtime.clock().now() + votes_in.unwrap_or(LOOK_AGAIN);
            tokio::select! {
                biased;
                _ = changes.changed() => {}
                () = core.sleep_until(look_again) => {}
            }
        }
    }

    /// Says that the program now accepts requests, so that the HTTP path `/ready` succeeds whenever the node is ready. Only a
    /// node with [`expect_serving`](crate::cluster::ClusterNodeBuilder::expect_serving) waits for this call.
    ///
    /// `regatta_entities::http::serve` makes the call for you.
    pub fn mark_serving(&self) {
        self.core().life.awaits_serving.store(false, Ordering::Relaxed);
    }
}

/// Lets global starts go on once the node has found its peers. They go on from then on, also in a partition.
pub(in crate::cluster) async fn join(node: Weak<Core>) {
    let Some(mut changes) = node.upgrade().map(|core| core.changes.subscribe()) else { return };
    while let Some(core) = node.upgrade().filter(|core| !core.is_leaving()) {
        if core.has_found_peers() {
            core.life.has_joined.advance(|_| true);
            return;
        }

        let look_again = core.sleep_until(core.runtime.clock().now() + LOOK_AGAIN);
        drop(core);
        tokio::select! {
            biased;
            _ = changes.changed() => {}
            () = look_again => {}
        }
    }
}

impl Core {
    pub(crate) fn readiness(&self) -> Readiness {
        if self.is_leaving() {
            return Readiness { reasons: vec![NotReady::Leaving], obstacle: None };
        }

        if let Some(cause) = self.life.failure.get() {
            return Readiness { reasons: vec![NotReady::Failed], obstacle: Some(cause.clone()) };
        }

        let mut reasons = self.reasons_of_cluster();
        if self.blocked_for() >= BLOCKED_MAX {
            reasons.push(NotReady::Blocked);
        }

        self.life.was_ready.fetch_or(reasons.is_empty(), Ordering::Relaxed);

        let obstacle = self.reporters.obstacle();
        reasons.extend(obstacle.as_ref().map(|_| NotReady::Unable));
        Readiness { reasons, obstacle }
    }

    /// Whether the node has found its peers, and knows their names. The first node of a cluster finds none.
    fn has_found_peers(&self) -> bool {
        let has_searched = self.life.first_searches.load(Ordering::Relaxed) == 0 || self.peers.has_member();
        has_searched
            && self.reasons_of_cluster().iter().all(|reason| matches!(reason, NotReady::NotVoting { .. }))
            && self.read_engine(Engine::awaited).is_empty()
    }

    fn reasons_of_cluster(&self) -> Vec<NotReady> {
        let now = self.runtime.clock().now();
        let voters = self.read_engine(|engine| engine.voters(now));
        let mut reasons = Vec::new();

        if let Some(expected) = voters.expected {
            let needed = if voters.votes_in.is_some() { expected / 2 + 1 } else { 1 };
            if voters.connected < needed {
                reasons.push(NotReady::TooFewNodes { connected: voters.connected, needed });
            }
        }
        // Otherwise each node and client that connects would make all nodes unready for a moment.
        if !self.life.was_ready.load(Ordering::Relaxed) {
            let nodes = self.read_engine(Engine::awaited).len();
            if nodes > 0 {
                reasons.push(NotReady::NamesPending { nodes });
            }
        }
        if let Some(standing) = self.standing.get() {
            reasons.extend(self.hindrance(standing, voters.connected));
        } else if let Some(left) = voters.votes_in.filter(|left| !left.is_zero()) {
            reasons.push(NotReady::NotVoting { left });
        }
        reasons
    }

    /// Why its roster keeps a node from serving. `connected` counts the node itself.
    fn hindrance(&self, standing: &Standing, connected: usize) -> Option<NotReady> {
        match *standing.place.lock() {
            Place::Unlisted => Some(NotReady::Unlisted),
            Place::Untrusted(nodes) => Some(NotReady::Untrusted { nodes }),
            Place::Joining(nodes) => Some(NotReady::Joining { nodes }),
            Place::Aside(nodes) => Some(NotReady::CutOff { nodes }),
            // In an outage of the database, all nodes stay ready, so that no shard moves when it ends.
            Place::Serving => {
                let reaches_most = 2 * connected > standing.members.load(Ordering::Relaxed);
                (!reaches_most && !self.has_lease()).then_some(NotReady::Isolated)
            }
        }
    }
}

const BLOCKED_MAX: Duration = Duration::from_secs(10);
/// The longest time between two looks of a task that waits for readiness.
const LOOK_AGAIN: Duration = Duration::from_secs(1);
