//! Children of a supervisor on other nodes.

use std::fmt;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use regatta_proto::host::PeerConnectionId;
use regatta_proto::id::Pid;
use regatta_proto::reason::ExitReason;
use regatta_proto::spawn::{ChildStart, SpawnRefusal};

use super::request::{SpawnRemote, Spawned, Waiter};
use crate::actor::{Context, SendError};
use crate::cluster::core::Core;
use crate::cluster::error::SpawnError;
use crate::cluster::node::ClusterNode;
use crate::server::{StartError, StartFailure, Wait};
use crate::supervisor::starter::{Starter, Starting};
use crate::supervisor::{BOUNDED_WAIT, ChildSpec};

impl ClusterNode {
    /// A child of a supervisor on this node that runs on the first of `places` that starts it with `factory`. The list may
    /// include this node. If the factory spawns a server, the child has started when its `init` has succeeded.
    ///
    /// On each restart the nodes are tried again in the same order. So when the child's node is lost or leaves, the
    /// child moves to another. That does not count towards the supervisor's intensity.
    ///
    /// If no node starts the child and one of them is away or leaving, the supervisor goes on without the child, logs what it
    /// waits for, and tries again twice a second for as long as it takes. It waits up to 30 s for a factory that is not
    /// registered yet, or for a name that the child was refused. After that, each attempt counts as a restart.
    ///
    /// If the nodes have different causes, the longest wait applies. But if the factory or `init` fails on any node, the
    /// child waits at most 30 s for the other nodes, so that an absent node does not hide a broken child. If the child's
    /// previous process still has a name or children, as after a lost connection, `init` is first tried after 30 s.
    /// `start_child` and `restart_child` do not retry, but return the cause.
    ///
    /// The nodes share [`Limits::call_timeout`](crate::Limits::call_timeout) to answer, so that a slow one does not keep
    /// the next from being tried. `init` may take any time.
    ///
    /// The child is linked to its supervisor, which is also its parent if the factory has spawned it. So a server
    /// runs [`terminate`](crate::Server::terminate) and ends when its supervisor stops it or is cut off.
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
        self.placed_child(id.into(), places.into_iter().map(Into::into).collect(), factory.into(), None, args)
    }

    pub(super) fn placed_child(
        &self,
        id: String,
        places: Arc<[String]>,
        factory: String,
        global: Option<&str>,
        args: Vec<u8>,
    ) -> ChildSpec {
        let placement = Placement {
            core: Arc::downgrade(self.core()),
            places,
            factory,
            global: global.map(str::to_owned),
            args,
            connection: None,
            predecessors: Vec::new(),
            blocked_since: None,
        };
        ChildSpec::with_starter(id, Box::new(placement))
    }
}

/// Where and how a child is started, and what its earlier starts have left.
#[derive(Clone)]
struct Placement {
    core: Weak<Core>,
    places: Arc<[String]>,
    factory: String,
    global: Option<String>,
    args: Vec<u8>,
    /// The connection to its latest process. `None` if that is on this node.
    connection: Option<PeerConnectionId>,
    /// Its processes from the last successful start on: the latest of each node, latest first.
    predecessors: Vec<Pid>,
    /// When a node first refused the child because of a predecessor's names.
    blocked_since: Option<Instant>,
}

/// Why one node has not started a child.
enum Miss {
    Spawn(SpawnError),
    /// The node was lost or began to leave during `init`.
    Interrupted,
    Init(StartFailure),
}

impl Starter for Placement {
    fn start<'a>(&'a mut self, _: &'a Context) -> Starting<'a, StartFailure> {
        Box::pin(self.start_anywhere())
    }

    fn has_failed(&self, reason: &ExitReason, _: &Context) -> bool {
        !reason.is_name_lost() && !self.has_lost_its_node()
    }

    fn boxed_clone(&self) -> Box<dyn Starter> {
        Box::new(self.clone())
    }
}

impl Placement {
    /// Starts the child on the first node that can.
    async fn start_anywhere(&mut self) -> Result<Pid, StartFailure> {
        let Some(core) = self.core.upgrade().filter(|core| !core.is_over()) else {
            // The shutdown of the runtime usually follows, and stops the supervisor in order.
            return Err(StartFailure { error: failed("this node has shut down"), wait: Wait::Bounded });
        };
        if self.places.is_empty() {
            return Err(failed("no node is named to start the child on").into());
        }

        let clock = core.runtime.clock();
        let places = self.places.clone();
        let mut left = core.awaited.call_timeout;
        let mut misses = Vec::new();
        for (at, place) in places.iter().enumerate() {
            let asked = clock.now();
            let share = left / u32::try_from(places.len() - at).unwrap_or(u32::MAX);
            let spawned = self.spawn(&core, place, share).await;
            left = left.saturating_sub(clock.now().saturating_duration_since(asked));

            let started = match spawned {
                Ok(spawned) => self.await_init(spawned).await,
                Err(error) => Err(Miss::Spawn(error)),
            };
            match started {
                Ok(pid) => return Ok(pid),
                // Its global name is taken for all nodes.
                Err(Miss::Init(failure)) if failure.wait == Wait::Unbounded => return Err(failure),
                Err(miss) => misses.push(miss),
            }
        }
        Err(self.summary(&misses))
    }

    async fn spawn(&mut self, core: &Core, place: &str, deadline: Duration) -> Result<Spawned, SpawnError> {
        let now = core.runtime.clock().now();
        // A predecessor may keep a name for ever that the child does not even need. So in the end the child tries.
        let has_waited = self.blocked_since.is_some_and(|since| now >= since + BOUNDED_WAIT);
        let predecessors = if has_waited { Vec::new() } else { self.predecessors.clone() };

        let register = self.global.clone();
        let options =
            SpawnRemote { link: true, register, deadline: Some(deadline), ..SpawnRemote::default() };
        let spawned = core
            .spawn_remote(
                place,
                &self.factory,
                self.args.clone(),
                options,
                Waiter::Supervisor { predecessors },
            )
            .await;
        if matches!(spawned, Err(SpawnError::Refused(SpawnRefusal::NameTaken))) {
            self.blocked_since.get_or_insert(now);
        }
        spawned
    }

    async fn await_init(&mut self, Spawned { child, connection, init }: Spawned) -> Result<Pid, Miss> {
        self.connection = connection;
        self.predecessors.retain(|pid| pid.incarnation() != child.pid.incarnation());
        self.predecessors.insert(0, child.pid);
        self.predecessors.truncate(ChildStart::PREDECESSORS_MAX);

        match init.finished().await {
            Ok(()) => {
                self.predecessors.truncate(1);
                self.blocked_since = None;
                Ok(child.pid)
            }
            Err(_) if self.has_lost_its_node() => Err(Miss::Interrupted),
            Err(failure) => Err(Miss::Init(failure)),
        }
    }

    /// Whether the node of the latest process is disconnected or leaving.
    fn has_lost_its_node(&self) -> bool {
        self.core.upgrade().is_none_or(|core| match self.connection {
            Some(connection) => core.read_engine(|engine| engine.is_lost_or_leaving(connection)),
            None => core.is_stopping(),
        })
    }

    /// The failure of a start that each node has missed.
    fn summary(&self, misses: &[Miss]) -> StartFailure {
        let mut wait = misses.iter().map(|miss| self.wait_after(miss)).max().unwrap_or(Wait::No);
        // A node that is gone for good must not hide a child that cannot start anywhere.
        if misses.iter().any(Miss::is_fault_of_child) {
            wait = wait.min(Wait::Bounded);
        }

        let causes: Vec<_> =
            self.places.iter().zip(misses).map(|(place, miss)| format!("{place}: {miss}")).collect();
        let error = match misses {
            // With one node, the caller gets what it would get from a local child.
            [Miss::Init(failure)] => failure.error.clone(),
            _ if wait == Wait::Unbounded => StartError::Unreachable(causes.join("; ")),
            _ => failed(&causes.join("; ")),
        };
        StartFailure { error, wait }
    }

    fn wait_after(&self, miss: &Miss) -> Wait {
        match miss {
            Miss::Spawn(SpawnError::Refused(SpawnRefusal::NoFactory | SpawnRefusal::Limited))
                if planted!(ImpatientSupervisor) =>
            {
                Wait::No
            }
            Miss::Interrupted
            | Miss::Spawn(
                SpawnError::NotSent(SendError::NoConnection)
                | SpawnError::ConnectionLost
                | SpawnError::Timeout
                | SpawnError::TooManyCalls
                | SpawnError::Refused(SpawnRefusal::Limited | SpawnRefusal::NameTaken),
            ) => Wait::Unbounded,
            Miss::Spawn(SpawnError::Refused(SpawnRefusal::NoFactory)) => Wait::Bounded,
            Miss::Spawn(_) => Wait::No,
            // The name that it was refused is most likely that of its predecessor.
            Miss::Init(failure) if failure.wait == Wait::Bounded && self.blocked_since.is_some() => {
                Wait::Unbounded
            }
            Miss::Init(failure) => failure.wait,
        }
    }
}

impl Miss {
    const fn is_fault_of_child(&self) -> bool {
        matches!(
            self,
            Self::Init(StartFailure { wait: Wait::No, .. })
                | Self::Spawn(SpawnError::Refused(SpawnRefusal::Panicked(_) | SpawnRefusal::BadArgs(_)))
        )
    }
}

impl fmt::Display for Miss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Spawn(SpawnError::Refused(SpawnRefusal::NameTaken)) => {
                f.write_str("the child's previous process still has a name there")
            }
            Self::Spawn(error) => error.fmt(f),
            Self::Interrupted => f.write_str("the node was lost or began to leave during `init`"),
            Self::Init(StartFailure { error: StartError::Init(reason), .. }) => {
                write!(f, "`init` failed: {reason}")
            }
            Self::Init(failure) => failure.error.fmt(f),
        }
    }
}

fn failed(cause: &str) -> StartError {
    StartError::Init(ExitReason::custom(cause))
}
