//! Cluster singletons: several nodes are ready to run a process, one of them does, and another takes over
//! when it is lost.

use std::future::{Future, poll_fn};
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::task::Poll;
use std::time::Duration;

use regatta_proto::id::{Name, ParseIdError, Pid};
use regatta_proto::reason::ExitReason;
use tokio::sync::oneshot;

use super::confirmed::{ConfirmName, ConfirmNameError, FencingToken, OnLoss, Quorum};
use crate::actor::{Context, IntoExitReason, ProcessHandle};
use crate::cluster::core::Core;
use crate::cluster::error::UniqueChildError;
use crate::cluster::node::ClusterNode;
use crate::cluster::state::life::Stage;
use crate::server::{Server, ServerOptions};
use crate::supervisor::{ChildSpec, Restart};

impl ClusterNode {
    /// Makes this node a candidate for running `body` as the cluster's only process with the global name
    /// `name`.
    ///
    /// Call this with the same name on each node that should be able to run it. One node runs the body, once
    /// a majority has confirmed the name ([`register_global_confirmed`](Self::register_global_confirmed));
    /// the others wait. When the body ends for any reason, when its node is lost, or when its node is on the
    /// minority side of a split, another candidate runs it with a higher fencing token. A body on a machine
    /// that was suspended may run on for a moment after that; its lower token tells it apart.
    ///
    /// Returns the candidate, a process of this node, for example for a supervisor. When it ends, the body
    /// ends with [`ExitReason::Shutdown`]. End it before you shut down the node: otherwise the body runs on
    /// for a moment after the node has left the cluster.
    ///
    /// ```
    /// use regatta::cluster::Quorum;
    /// # use regatta::{ClusterNode, Identity, Limits, Runtime};
    ///
    /// # #[tokio::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let id = Identity::generate()?;
    /// # let limits = Limits { lease: std::time::Duration::from_millis(100), ..Limits::default() };
    /// # let builder = ClusterNode::builder("london", Runtime::new(), &id).limits(limits);
    /// # let london = builder.bind("127.0.0.1:0".parse()?)?;
    /// london.run_unique("svc/billing", Quorum::default(), |mut ctx, token| async move {
    ///     println!("this node does the billing now, under {token}");
    ///     while let Some(_bill) = ctx.recv().await.message() {}
    /// })?;
    /// london.settled(|node| node.whereis_global("svc/billing").is_some()).await;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// As a child of a supervisor on each candidate node:
    ///
    /// ```
    /// use regatta::cluster::Quorum;
    /// use regatta::server::StartError;
    /// use regatta::supervisor::{ChildSpec, Restart};
    /// use regatta::{ClusterNode, Context};
    ///
    /// async fn billing(mut ctx: Context) {
    ///     while let Some(_bill) = ctx.recv().await.message() {}
    /// }
    ///
    /// fn child(node: ClusterNode) -> ChildSpec {
    ///     let child = ChildSpec::from_fn("billing", move |supervisor| {
    ///         let candidate = node.run_unique("svc/billing", Quorum::default(), |ctx, _| billing(ctx));
    ///         Box::pin(async move {
    ///             let candidate = candidate.map_err(|_| StartError::BadName)?;
    ///             supervisor.link(candidate.pid());
    ///             Ok(candidate.pid())
    ///         })
    ///     });
    ///     // The candidate ends normally when its node shuts down.
    ///     child.restart(Restart::Transient)
    /// }
    /// ```
    ///
    /// # Errors
    /// The text is not a valid process name.
    pub fn run_unique<F, B>(
        &self,
        name: impl Into<String>,
        quorum: Quorum,
        body: F,
    ) -> Result<ProcessHandle, ParseIdError>
    where
        F: Fn(Context, FencingToken) -> B + Send + Sync + 'static,
        B: Future<Output: IntoExitReason> + Send + 'static,
    {
        let body = Arc::new(body);
        self.candidate(name.into(), quorum, move |ctx, confirmed| {
            let body = Arc::clone(&body);
            ctx.spawn(move |ctx| async move {
                match confirmed.await {
                    Ok(token) => body(ctx, token).await.into_exit_reason(),
                    Err(_) => ExitReason::Shutdown,
                }
            })
        })
    }

    /// [`run_unique`](Self::run_unique) for a typed server: makes this node a candidate for running the
    /// cluster's only server with the global name `name`.
    ///
    /// `args` is called for each start, with the fencing token. If the server fails, also in its `init`, that
    /// is logged and one of the candidates starts it again. Callers on any node find it by its name.
    ///
    /// ```
    /// use regatta::cluster::Quorum;
    /// use regatta::{Context, ExitReason, Next, ReplyTo, Server, ServerRef};
    /// # use regatta::{ClusterNode, Identity, Limits, Runtime};
    ///
    /// /// A chat room that counts its messages.
    /// struct Room(u64);
    ///
    /// impl Server for Room {
    ///     type Args = u64;
    ///     type Call = String;
    ///     type Reply = u64;
    ///     type Cast = ();
    ///
    ///     async fn init(from: u64, _: &mut Context) -> Result<Self, ExitReason> {
    ///         Ok(Self(from))
    ///     }
    ///
    ///     async fn call(&mut self, _message: String, caller: ReplyTo<Self>, _: &mut Context) -> Next {
    ///         self.0 += 1;
    ///         caller.reply(self.0);
    ///         Next::Continue
    ///     }
    /// }
    ///
    /// # #[tokio::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let id = Identity::generate()?;
    /// # let limits = Limits { lease: std::time::Duration::from_millis(100), ..Limits::default() };
    /// # let builder = ClusterNode::builder("london", Runtime::new(), &id).limits(limits);
    /// # let london = builder.bind("127.0.0.1:0".parse()?)?;
    /// // On each node that may run the room:
    /// london.run_unique_server::<Room>("room/42", Quorum::default(), |_token| 0)?;
    ///
    /// // On any node:
    /// london.settled(|node| node.whereis_global("room/42").is_some()).await;
    /// let room = ServerRef::<Room>::global("room/42")?;
    /// assert_eq!(london.runtime().call(&room, "hello".to_owned()).await?, 1);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// A [`Supervisor`](crate::supervisor::Supervisor) is a server too, so this also runs several processes
    /// together on one node:
    ///
    /// ```
    /// use regatta::cluster::Quorum;
    /// use regatta::supervisor::{Supervisor, SupervisorSpec};
    /// # use regatta::{ClusterNode, ProcessHandle, ParseIdError};
    ///
    /// # fn run(node: &ClusterNode, spec: SupervisorSpec) -> Result<ProcessHandle, ParseIdError> {
    /// node.run_unique_server::<Supervisor>("svc/rooms", Quorum::default(), move |_| spec.clone())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The text is not a valid process name.
    pub fn run_unique_server<S: Server>(
        &self,
        name: impl Into<String>,
        quorum: Quorum,
        args: impl Fn(FencingToken) -> S::Args + Send + Sync + 'static,
    ) -> Result<ProcessHandle, ParseIdError> {
        let args = Arc::new(args);
        self.candidate(name.into(), quorum, move |ctx, confirmed| {
            let args = Arc::clone(&args);
            ctx.runtime().start_later::<S>(ServerOptions::default(), async move {
                confirmed.await.ok().map(|token| args(token))
            })
        })
    }

    /// [`run_unique`](Self::run_unique) for a process, server or supervisor that a [`ChildSpec`] describes.
    ///
    /// The candidates take the place of its supervisor: one of them starts the child again whenever it ends. It
    /// is stopped like any unique process, and not as [`ChildSpec::shutdown`] says. The child holds the name, and
    /// [`fencing_token`](Self::fencing_token) returns its token.
    ///
    /// # Errors
    /// [`UniqueChildError`]. Nothing was started.
    pub fn run_unique_child(
        &self,
        name: impl Into<String>,
        quorum: Quorum,
        child: ChildSpec,
    ) -> Result<ProcessHandle, UniqueChildError> {
        if child.restart != Restart::Permanent {
            return Err(UniqueChildError::NotPermanent(child.restart));
        }
        let start = child.deferred.ok_or(UniqueChildError::CustomStart)?;
        Ok(self.candidate(name.into(), quorum, move |ctx, confirmed| {
            start(ctx, Box::pin(async move { confirmed.await.is_ok() }))
        })?)
    }

    fn candidate(
        &self,
        name: String,
        quorum: Quorum,
        start: impl Start,
    ) -> Result<ProcessHandle, ParseIdError> {
        let name = Name::new(name)?;
        let core = Arc::downgrade(self.core());
        Ok(self.runtime().spawn(move |ctx| async move {
            ctx.set_label(format!("candidate for {name}"));
            let mut candidate = Candidate { core, name, quorum, ctx };
            candidate.stand(&start).await;
        }))
    }
}

/// Spawns the process of the body, which does nothing until it receives its token, and ends if it gets none.
trait Start: Fn(&Context, oneshot::Receiver<FencingToken>) -> ProcessHandle + Send + Sync + 'static {}

impl<F> Start for F where
    F: Fn(&Context, oneshot::Receiver<FencingToken>) -> ProcessHandle + Send + Sync + 'static
{
}

/// The process that waits until its node may run the body.
struct Candidate {
    core: Weak<Core>,
    name: Name,
    quorum: Quorum,
    ctx: Context,
}

impl Candidate {
    /// Runs the body whenever this node may, until the node shuts down.
    async fn stand(&mut self, start: &impl Start) {
        let seed = self.ctx.pid().incarnation().raw() ^ self.ctx.pid().serial();
        let mut random = fastrand::Rng::with_seed(seed);
        while self.is_free().await {
            // Many candidates see at the same moment that the name is free. This way one of them usually asks
            // first.
            self.pause(STAGGER_MAX.mul_f64(random.f64())).await;
            let Some(core) = self.core.upgrade() else { return };
            let (confirm, confirmed) = oneshot::channel();
            let child = Child { core: self.core.clone(), process: start(&self.ctx, confirmed) };
            let options = ConfirmName { quorum: self.quorum, deadline: Some(ATTEMPT), on_loss: OnLoss::Kill };
            match core.register_confirmed(self.name.clone(), child.process.pid(), options).await {
                Ok(token) => {
                    // Fails only if the body has been killed already.
                    let _gone = confirm.send(token);
                    let node = core.id.name.clone();
                    drop(core);
                    let reason = self.wait_for_end(&child).await;
                    if let Some(reason) = reason.filter(|reason| !reason.is_orderly()) {
                        let (name, pid) = (&self.name, child.process.pid());
                        tracing::warn!(
                            %node, %name, %pid, %reason,
                            "a unique process failed; one of the nodes that are ready to run it starts it again"
                        );
                    }
                    drop(child);
                    // Keeps a body that fails at once from being restarted in a tight loop.
                    self.pause(RESTART_PAUSE).await;
                }
                Err(ConfirmNameError::Shutdown) => return,
                // Another candidate was faster, or this node reaches no majority.
                Err(_) => {
                    drop(core);
                    self.pause(RETRY_PAUSE.mul_f64(0.5 + random.f64())).await;
                }
            }
        }
    }

    /// Waits until no process holds the name, as this node sees it. Returns `false` if the node shuts down.
    async fn is_free(&self) -> bool {
        let Some(mut changes) = self.core.upgrade().map(|core| core.changes.subscribe()) else {
            return false;
        };
        loop {
            let Some(core) = self.core.upgrade() else { return false };
            if core.life.is_closing() {
                return false;
            }
            if core.names.read().get(self.name.as_str()).is_none() {
                return true;
            }
            drop(core);
            if changes.changed().await.is_err() {
                return false;
            }
        }
    }

    /// Waits until the body ends, and returns its exit reason, or until the node shuts down.
    async fn wait_for_end(&self, child: &Child) -> Option<ExitReason> {
        let mut life = self.core.upgrade()?.life.subscribe();
        let mut ended = pin!(child.process.join());
        let mut over = pin!(life.wait_for(|life| *life >= Stage::Closing));
        poll_fn(|poller| match ended.as_mut().poll(poller) {
            Poll::Ready(reason) => Poll::Ready(Some(reason)),
            Poll::Pending => over.as_mut().poll(poller).map(|_| None),
        })
        .await
    }

    /// Sleeps, and discards messages sent to the candidate.
    async fn pause(&mut self, time: Duration) {
        let clock = self.ctx.runtime().clock().clone();
        let until = clock.now() + time;
        loop {
            let left = until.saturating_duration_since(clock.now());
            if left.is_zero() || self.ctx.recv_timeout(left).await.is_none() {
                return;
            }
        }
    }
}

/// The process of the body, which starts when the name is confirmed. Dropping this ends it.
struct Child {
    core: Weak<Core>,
    process: ProcessHandle,
}

impl Drop for Child {
    fn drop(&mut self) {
        let pid: Pid = self.process.pid();
        match self.core.upgrade() {
            Some(core) => {
                core.runtime.exit_from(core.runtime.node_pid(), pid, ExitReason::Shutdown);
            }
            None => self.process.kill(),
        }
    }
}

/// Longest random delay before a candidate asks for a name that has become free.
const STAGGER_MAX: Duration = Duration::from_millis(150);
/// How long one attempt to get the name confirmed may take.
const ATTEMPT: Duration = Duration::from_secs(2);
/// Average pause after a failed attempt.
const RETRY_PAUSE: Duration = Duration::from_millis(300);
/// How long a node pauses after the body has ended on it. Other candidates need not.
const RESTART_PAUSE: Duration = Duration::from_millis(200);
