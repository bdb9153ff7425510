//! Cluster singletons: several nodes are ready to run a process, one of them does, and another takes over
//! when it is lost.

use std::sync::Arc;

use regatta_proto::id::Name;
use regatta_proto::reason::ExitReason;

use super::candidate::{Candidate, Start};
use super::confirmed::{FencingToken, Quorum};
use crate::actor::{Context, IntoExitReason, ProcessHandle};
use crate::cluster::error::UniqueError;
use crate::cluster::node::ClusterNode;
use crate::cluster::state::standing::Duty;
use crate::server::Server;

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
    /// Returns the candidate, a process of this node, for example for a supervisor. When it is told to exit, and when the
    /// node [leaves](Self::leave) or shuts down, the body gets an exit signal with [`ExitReason::Shutdown`]. It keeps the
    /// name until it has ended, and the candidate waits up to 5 s for that.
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
    /// # let addr = "127.0.0.1:0".parse()?;
    /// let london = builder.expect_nodes(1).bind(addr)?; // as many as the cluster has
    ///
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
    /// use regatta::{ClusterNode, Context, ExitReason};
    ///
    /// async fn billing(mut ctx: Context) {
    ///     while let Some(_bill) = ctx.recv().await.message() {}
    /// }
    ///
    /// fn child(node: ClusterNode) -> ChildSpec {
    ///     let child = ChildSpec::from_fn("billing", move |supervisor| {
    ///         let candidate = node.run_unique("svc/billing", Quorum::default(), |ctx, _| billing(ctx));
    ///         Box::pin(async move {
    ///             let candidate = candidate.map_err(|error| StartError::Init(ExitReason::custom(error.to_string())))?;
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
    /// [`UniqueError`]. Nothing was started.
    pub fn run_unique<F, B>(
        &self,
        name: impl Into<String>,
        quorum: Quorum,
        body: F,
    ) -> Result<ProcessHandle, UniqueError>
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
    /// This suits a few servers. For one per key, such as one for each room, use the crate `regatta-entities`.
    ///
    /// `args` is called for each start, with the fencing token. If the server fails, also in its `init`, that
    /// is logged and one of the candidates starts it again. Callers on any node find it by its name.
    ///
    /// When its candidate exits, its node leaves or its runtime shuts down, the server handles the requests that it has, and runs
    /// [`Server::terminate`] whether it traps exits or not. Until another node has started it, new calls fail with an
    /// error that is [safe to retry](crate::CallError::may_have_happened).
    ///
    /// ```
    /// use regatta::cluster::Quorum;
    /// use regatta::{Context, ExitReason, Next, ReplyTo, Server, ServerRef};
    /// # use regatta::{ClusterNode, Identity, Limits, Runtime};
    ///
    /// /// The one lobby of a chat, which counts its messages.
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
    /// # let addr = "127.0.0.1:0".parse()?;
    /// let london = builder.expect_nodes(1).bind(addr)?; // as many as the cluster has
    ///
    /// // On each node that may run the room:
    /// london.run_unique_server::<Room>("lobby", Quorum::default(), |_token| 0)?;
    ///
    /// // On any node:
    /// london.settled(|node| node.whereis_global("lobby").is_some()).await;
    /// let room = ServerRef::<Room>::global("lobby")?;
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
    /// # use regatta::{ClusterNode, ProcessHandle, cluster::UniqueError};
    ///
    /// # fn run(node: &ClusterNode, spec: SupervisorSpec) -> Result<ProcessHandle, UniqueError> {
    /// node.run_unique_server::<Supervisor>("svc/rooms", Quorum::default(), move |_| spec.clone())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`UniqueError`]. Nothing was started.
    pub fn run_unique_server<S: Server>(
        &self,
        name: impl Into<String>,
        quorum: Quorum,
        args: impl Fn(FencingToken) -> S::Args + Send + Sync + 'static,
    ) -> Result<ProcessHandle, UniqueError> {
        let args = Arc::new(args);
        self.candidate(name.into(), quorum, move |ctx, confirmed| {
            let args = Arc::clone(&args);
            ctx.runtime().start_later::<S>(async move { confirmed.await.ok().map(|token| args(token)) })
        })
    }

    fn candidate(
        &self,
        name: String,
        quorum: Quorum,
        start: impl Start,
    ) -> Result<ProcessHandle, UniqueError> {
        let name = Name::new(name)?;
        if !self.core().knows_voters(quorum) {
            return Err(UniqueError::UnknownSize);
        }

        self.take_duty(Duty::Candidate);
        let core = Arc::downgrade(self.core());
        Ok(self.runtime().spawn(move |ctx| async move {
            ctx.set_label(format!("candidate for {name}"));
            Candidate { core, name, quorum, ctx }.stand(&start).await
        }))
    }
}
