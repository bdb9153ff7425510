//! What a supervisor supervises, and how.

use std::any::TypeId;
use std::fmt;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::run::Supervisor;
use super::starter::{FnStarter, GlobalStarter, Starter, Starting};
use crate::actor::{Context, IntoExitReason, SpawnOptions};
use crate::server::{Server, ServerOptions, StartError};

/// Which other children are restarted when a child is restarted. Any of them that are
/// [temporary](Restart::Temporary) are stopped and removed instead.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub enum Strategy {
    /// No other child.
    #[default]
    OneForOne,
    /// All other children.
    OneForAll,
    /// The children that were started after it.
    RestForOne,
    /// No other child. This strategy is for any number of similar children that come and go.
    ///
    /// A child that ends is restarted as its [`Restart`] setting says, or else removed. Children are
    /// identified by pid, so their ids need not be unique. When the supervisor ends, it stops them all at
    /// once.
    Dynamic,
}

/// When a child is restarted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub enum Restart {
    /// Whenever it ends.
    #[default]
    Permanent,
    /// When it ends with another reason than `Normal` or `Shutdown`.
    Transient,
    /// Never. It is removed when it ends.
    Temporary,
}

/// How a child is stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Shutdown {
    /// It is killed.
    Kill,
    /// It gets an exit signal with `Shutdown`, and is killed if it is still alive after this time.
    Timeout(Duration),
    /// It gets an exit signal with `Shutdown` and may take any time to end. Meant for supervisors, which
    /// limit the time of their own children.
    Infinity,
}

/// Whether a child is a supervisor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub enum ChildKind {
    /// Any other process.
    #[default]
    Worker,
    /// A supervisor.
    Supervisor,
}

/// Describes a child: how it is started, restarted and stopped.
#[derive(Clone)]
pub struct ChildSpec {
    pub(super) id: String,
    pub(super) restart: Restart,
    pub(super) shutdown: Shutdown,
    pub(super) kind: ChildKind,
    pub(super) starter: Box<dyn Starter>,
}

impl ChildSpec {
    /// A process with this body. `body` is called for each start. The child has started when `body` has
    /// returned its future.
    pub fn process<B, F>(id: impl Into<String>, body: B) -> Self
    where
        B: Fn(Context) -> F + Clone + Send + Sync + 'static,
        F: Future<Output: IntoExitReason> + Send + 'static,
    {
        let id = id.into();
        let label = id.clone();
        Self::from_fn(id, move |ctx| {
            let options = SpawnOptions {
                label: Some(label.clone()),
                link: Some(ctx.pid()),
                parent: Some(ctx.pid()),
                ..SpawnOptions::default()
            };
            let child = ctx.runtime().spawn_with(options, body.clone());
            Box::pin(async move { Ok(child.pid()) })
        })
    }

    /// A server. `args` is called for each start.
    pub fn server<S: Server>(
        id: impl Into<String>,
        options: ServerOptions,
        args: impl Fn() -> S::Args + Send + Sync + 'static,
    ) -> Self {
        Self::from_fn(id, move |ctx| {
            let (options, args) = (options.clone(), args());
            Box::pin(async move {
                let server = ctx.start_link_with::<S>(options, args).await?;
                Ok(server.pid().expect("a server that was started is known by its pid"))
            })
        })
    }

    /// A server that is [started under a global name](crate::Runtime::start_global), which is also the child's id. `args` is
    /// called for each start.
    ///
    /// While another process has the name, the supervisor goes on without the child, and tries again twice a second. Neither
    /// that nor the loss of the name counts as a restart. So if several nodes supervise this child, one of them runs it, and
    /// another takes over when that node is lost.
    ///
    /// A [transient](Restart::Transient) child of a [dynamic](Strategy::Dynamic) supervisor does not wait for the name. It is
    /// removed, so that a server that was closed on purpose stays closed.
    ///
    /// ```
    /// use regatta::prelude::*;
    ///
    /// fn spec<Lobby: Server<Args = ()>>() -> SupervisorSpec {
    ///     let lobby = ChildSpec::global_server::<Lobby>("lobby", ServerOptions::default(), || ());
    ///     SupervisorSpec::new(Strategy::OneForOne).child(lobby)
    /// }
    /// ```
    pub fn global_server<S: Server>(
        name: impl Into<String>,
        options: ServerOptions,
        args: impl Fn() -> S::Args + Send + Sync + 'static,
    ) -> Self {
        let name = name.into();
        let global = Some(name.clone());
        let launch =
            Arc::new(move |ctx: &Context| ctx.launch_linked::<S>(options.clone(), global.clone(), args()));
        let starter = GlobalStarter { name: name.clone(), launch, holder: None, launched: None };
        Self::with_starter(name, Box::new(starter)).of_server::<S>()
    }

    /// A supervisor below this one.
    pub fn supervisor(id: impl Into<String>, spec: SupervisorSpec) -> Self {
        let id = id.into();
        let options = ServerOptions { label: Some(id.clone()), ..ServerOptions::default() };
        Self::server::<Supervisor>(id, options, move || spec.clone()).of_server::<Supervisor>()
    }

    /// Gives a supervisor its kind, and all the time that it needs to stop.
    pub(crate) fn of_server<S: Server>(self) -> Self {
        if TypeId::of::<S>() != TypeId::of::<Supervisor>() {
            return self;
        }
        Self { kind: ChildKind::Supervisor, shutdown: Shutdown::Infinity, ..self }
    }

    /// Any process, on this or another node. `start` must link it to the supervisor, whose context it is
    /// given, before it returns the pid.
    pub fn from_fn(
        id: impl Into<String>,
        start: impl for<'a> Fn(&'a Context) -> Starting<'a, StartError> + Send + Sync + 'static,
    ) -> Self {
        Self::with_starter(id.into(), Box::new(FnStarter(Arc::new(start))))
    }

    pub(crate) fn with_starter(id: String, starter: Box<dyn Starter>) -> Self {
        Self {
            id,
            restart: Restart::default(),
            shutdown: Shutdown::Timeout(SHUTDOWN_TIMEOUT),
            kind: ChildKind::default(),
            starter,
        }
    }

    /// Sets when it is restarted. The default is [`Restart::Permanent`].
    #[must_use]
    pub fn restart(self, restart: Restart) -> Self {
        Self { restart, ..self }
    }

    /// Sets how it is stopped. The default is a timeout of 5 seconds, and [`Shutdown::Infinity`] for
    /// supervisors. A supervisor that runs as a remote child has the timeout too.
    #[must_use]
    pub fn shutdown(self, shutdown: Shutdown) -> Self {
        Self { shutdown, ..self }
    }
}

impl fmt::Debug for ChildSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ChildSpec")
            .field("id", &self.id)
            .field("restart", &self.restart)
            .field("shutdown", &self.shutdown)
            .field("kind", &self.kind)
            .finish_non_exhaustive()
    }
}

/// Describes a supervisor: its strategy, its restart intensity and its first children.
///
/// ```
/// # use regatta::prelude::*;
/// # use std::time::Duration;
/// # struct Counter(u64);
/// # impl Server for Counter {
/// #     type Args = u64; type Call = (); type Reply = u64; type Cast = u64;
/// #     async fn init(start: u64, _: &mut Context) -> Result<Self, ExitReason> { Ok(Self(start)) }
/// #     async fn call(&mut self, (): (), to: ReplyTo<Self>, _: &mut Context) -> Next { to.reply(self.0); Next::Continue }
/// #     async fn cast(&mut self, more: u64, _: &mut Context) -> Next { self.0 += more; Next::Continue }
/// # }
/// # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let rt = Runtime::new();
/// let counter = ChildSpec::server::<Counter>("counter", ServerOptions::named("counter"), || 0);
/// let warm_up = ChildSpec::process("warm-up", |_| async {}).restart(Restart::Temporary);
/// let spec = SupervisorSpec::new(Strategy::OneForOne).intensity(3, Duration::from_secs(10));
///
/// rt.start::<Supervisor>(spec.child(counter).child(warm_up)).await?;
/// assert!(rt.whereis("counter").is_some());
/// # Ok(()) }
/// ```
#[derive(Debug, Clone, Default)]
pub struct SupervisorSpec {
    pub(super) strategy: Strategy,
    pub(super) restarts_max: Option<u32>,
    pub(super) within: Option<Duration>,
    pub(super) children: Vec<ChildSpec>,
}

impl SupervisorSpec {
    /// A supervisor without children. By default it allows one restart within 5 seconds.
    #[must_use]
    pub fn new(strategy: Strategy) -> Self {
        Self { strategy, ..Self::default() }
    }

    /// Allows `restarts_max` restarts `within` a time. One more makes the supervisor stop all children and
    /// end with `Shutdown`.
    ///
    /// A failed restart is retried, and each attempt counts. A panic while a child starts is a failed start. A restart
    /// does not count if the child has lost [its node](crate::ClusterNode::remote_child) or [its name](ChildSpec::global_server).
    #[must_use]
    pub fn intensity(self, restarts_max: u32, within: Duration) -> Self {
        Self { restarts_max: Some(restarts_max), within: Some(within), ..self }
    }

    /// Adds a child. Children start in the order in which they were added.
    #[must_use]
    pub fn child(mut self, child: ChildSpec) -> Self {
        self.children.push(child);
        self
    }
}

/// The default time that a child has to end, as in OTP.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);
