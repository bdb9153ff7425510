//! Servers that are started under a global name, as with `{global, Name}` in OTP.

use regatta_proto::id::Name;
use regatta_proto::reason::ExitReason;

use super::starting::{StartFailure, Wait};
use super::{Server, ServerOptions, ServerRef, StartError};
use crate::actor::cell::ENDS_WITH_NODE;
use crate::actor::{Context, Runtime, SpawnOptions};

/// # Servers with a global name
impl Runtime {
    /// Starts a server under a global name, and waits until its `init` has returned. The runtime must belong to a node.
    ///
    /// A node with seeds, a roster or `expect_nodes` first waits, without a limit, until it has found its peers.
    ///
    /// It must know the names of the nodes that it has found, and it waits only once:
    ///
    /// - With `expect_nodes`, it waits until it reaches more than half of those nodes.
    /// - With a roster, it waits until it is listed there, and reaches the members that joined before it.
    /// - With seeds, it waits until it is connected to a member, or has tried each seed once.
    ///
    /// `init` runs after all connected nodes know the name, or have not answered within
    /// [`Limits::call_timeout`](crate::Limits::call_timeout). So if connected nodes start servers under one name at the same
    /// time and all of them answer, exactly one of the servers runs its `init`. The name resolves only once a start has won it.
    /// Right after a take-over, a node that has not yet heard of the previous holder's end still resolves the name to that
    /// holder.
    ///
    /// Each side of a network partition can start a server under the name. When the sides meet, the later server handles the
    /// requests that it has, runs [`Server::terminate`], and ends with the custom reason `global name lost`. If two servers must
    /// never run at once, use [`run_unique_server`](crate::ClusterNode::run_unique_server).
    ///
    /// The server stops with [`ExitReason::Shutdown`] when its node leaves or shuts down. Such a node starts no new global
    /// server.
    ///
    /// If the future is dropped, the server starts all the same.
    ///
    /// ```
    /// # use regatta::prelude::*;
    /// # struct Counter(u64);
    /// # impl Server for Counter {
    /// #     type Args = u64; type Call = (); type Reply = u64; type Cast = ();
    /// #     async fn init(start: u64, _: &mut Context) -> Result<Self, ExitReason> { Ok(Self(start)) }
    /// #     async fn call(&mut self, (): (), to: ReplyTo<Self>, _: &mut Context) -> Next { to.reply(self.0); Next::Continue }
    /// # }
    /// # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let identity = Identity::generate()?;
    /// # let bind = |name| ClusterNode::bind(name, Runtime::new(), ([127, 0, 0, 1], 0).into(), &identity);
    /// # let [london, tokyo] = [bind("london")?, bind("tokyo")?];
    /// # tokyo.connect(london.local_addr()?).await?;
    /// london.runtime().start_global::<Counter>("counter", ServerOptions::default(), 40).await?;
    ///
    /// let counter = ServerRef::<Counter>::global("counter")?;
    /// assert_eq!(tokyo.runtime().call(&counter, ()).await?, 40);
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// [`StartError`]; the process of the server has ended. [`StartError::Taken`] has the process that holds the name.
    pub async fn start_global<S: Server>(
        &self,
        name: impl Into<String>,
        options: ServerOptions,
        args: S::Args,
    ) -> Result<ServerRef<S>, StartError> {
        self.launch_server::<S>(options, Some(name.into()), SpawnOptions::default(), args).reference().await
    }
}

/// Registers the global name of the starting server `ctx`.
pub(super) async fn register(ctx: &Context, name: String) -> Result<(), StartFailure> {
    let name = Name::new(name).map_err(|_| StartError::BadName)?;
    let Some(node) = ctx.runtime().remote() else {
        let cause = "a global name needs a node; start a `ClusterNode` with this runtime first";
        return Err(StartError::Init(ExitReason::custom(cause)).into());
    };

    if let Some(joining) = node.joining() {
        tracing::info!(%name, "a global start waits until the node has found its peers");
        joining.await;
    }

    // Before the name, so that a node that begins to leave meanwhile waits for this server.
    ctx.cell().set(ENDS_WITH_NODE);
    let holder = node.register_server(name, ctx.pid()).await.map_err(|reason| match reason {
        ExitReason::Shutdown => StartError::Unreachable("this node is leaving or has left".to_owned()),
        reason => StartError::Init(reason),
    })?;
    if holder != ctx.pid() {
        return Err(StartFailure { error: StartError::Taken { by: holder }, wait: Wait::Unbounded });
    }
    Ok(())
}
