//! Starting and stopping servers.

use std::any::type_name;
use std::future::Future;

use regatta_proto::id::Pid;
use regatta_proto::reason::ExitReason;
use tokio::sync::oneshot;

use super::reference::ServerRef;
use super::run::{self, Names};
use super::starting::StartingServer;
use super::{Server, StartError};
use crate::actor::cell::IS_SERVER;
use crate::actor::typed_message::{PendingMessage, Stop};
use crate::actor::{Context, MailboxLimits, ProcessHandle, Runtime, SendError, SpawnOptions};

/// Options for starting a server.
#[derive(Debug, Clone, Default)]
pub struct ServerOptions {
    /// A local name, registered before `init`. None by default.
    pub name: Option<String>,
    /// The label that [`ProcessInfo`](crate::actor::ProcessInfo) and the log show. By default the name of the
    /// server's type.
    pub label: Option<String>,
    /// The limits of the mailbox. By default those of the runtime.
    pub mailbox: Option<MailboxLimits>,
}

impl ServerOptions {
    /// Options with a local name.
    #[must_use]
    pub fn named(name: impl Into<String>) -> Self {
        Self { name: Some(name.into()), ..Self::default() }
    }
}

/// # Starting and stopping servers
impl Runtime {
    /// Starts a server, and waits until its `init` has returned. If the future is dropped, the server starts
    /// all the same.
    ///
    /// # Errors
    /// [`StartError`]; the process of the server has ended.
    pub async fn start<S: Server>(&self, args: S::Args) -> Result<ServerRef<S>, StartError> {
        self.start_with(ServerOptions::default(), args).await
    }

    /// Like [`start`](Self::start), with options.
    ///
    /// ```
    /// # use regatta::prelude::*;
    /// # struct Counter(u64);
    /// # impl Server for Counter {
    /// #     type Args = u64; type Call = (); type Reply = u64; type Cast = u64;
    /// #     async fn init(start: u64, _: &mut Context) -> Result<Self, ExitReason> { Ok(Self(start)) }
    /// #     async fn call(&mut self, (): (), to: ReplyTo<Self>, _: &mut Context) -> Next { to.reply(self.0); Next::Continue }
    /// #     async fn cast(&mut self, more: u64, _: &mut Context) -> Next { self.0 += more; Next::Continue }
    /// # }
    /// # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let rt = Runtime::new();
    /// rt.start_with::<Counter>(ServerOptions::named("counter"), 40).await?;
    /// assert_eq!(rt.call(&ServerRef::<Counter>::named("counter")?, ()).await?, 40);
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// As [`start`](Self::start).
    pub async fn start_with<S: Server>(
        &self,
        options: ServerOptions,
        args: S::Args,
    ) -> Result<ServerRef<S>, StartError> {
        self.launch_server::<S>(options, None, SpawnOptions::default(), args).reference().await
    }

    /// Spawns a server that starts with the arguments that `args` returns, or ends if it returns none.
    pub(crate) fn start_later<S: Server>(
        &self,
        args: impl Future<Output = Option<S::Args>> + Send + 'static,
    ) -> ProcessHandle {
        let spawn = SpawnOptions { label: Some(type_name::<S>().to_owned()), ..SpawnOptions::default() };
        self.launch(spawn, IS_SERVER, type_name::<S>, |ctx| async move {
            let Some(args) = args.await else { return ExitReason::Shutdown };
            run::serve::<S>(ctx, args, Names { local: None, global: None }, oneshot::channel().0).await
        })
    }

    /// Starts a server without waiting for its `init`. If that fails, the process ends with its reason.
    ///
    /// This is for functions that cannot wait. If the factory of a [`remote_child`](crate::ClusterNode::remote_child) calls it,
    /// the supervisor waits for the `init`.
    pub fn spawn_server<S: Server>(&self, options: ServerOptions, args: S::Args) -> ProcessHandle {
        self.launch_server::<S>(options, None, SpawnOptions::default(), args).detach()
    }

    pub(crate) fn launch_server<S: Server>(
        &self,
        options: ServerOptions,
        global: Option<String>,
        spawn: SpawnOptions,
        args: S::Args,
    ) -> StartingServer {
        let ServerOptions { name, label, mailbox } = options;
        let label = Some(label.unwrap_or_else(|| type_name::<S>().to_owned()));
        let spawn = SpawnOptions { label, mailbox, ..spawn };

        let (started, outcome) = oneshot::channel();
        let process = self.launch(spawn, IS_SERVER, type_name::<S>, |ctx| {
            // The name works as soon as the spawn returns. If that fails, the process tries again and reports the error.
            // A server with a global name must win that first.
            let local = name.filter(|name| global.is_some() || ctx.register(name).is_err());
            run::serve::<S>(ctx, args, Names { local, global }, started)
        });
        StartingServer { process, outcome }
    }

    /// Makes a local server end with `reason`, after it has handled the earlier entries of its mailbox, and
    /// waits for its end. [`Server::terminate`] is called.
    ///
    /// # Errors
    /// [`SendError::NoProc`] if it is not a live server of this node, or [`SendError::MailboxFull`].
    pub async fn stop<S: Server>(
        &self,
        server: &ServerRef<S>,
        reason: ExitReason,
    ) -> Result<ExitReason, SendError> {
        let cell = self.find_server(server).filter(|cell| cell.has(IS_SERVER)).ok_or(SendError::NoProc)?;
        let posted = cell.post_last(PendingMessage::new(std::sync::Arc::new(Stop(reason))));
        posted.map_err(|(error, _)| error)?;
        Ok(ProcessHandle { cell }.join().await)
    }

    /// A handle to a process of this runtime. Returns `None` if it is not alive.
    #[must_use]
    pub fn process(&self, pid: Pid) -> Option<ProcessHandle> {
        self.local(pid).map(|cell| ProcessHandle { cell })
    }
}

impl Context {
    /// Starts a server whose parent is this process, and waits until its `init` has returned.
    ///
    /// # Errors
    /// As [`Runtime::start`].
    pub async fn start<S: Server>(&self, args: S::Args) -> Result<ServerRef<S>, StartError> {
        let spawn = SpawnOptions { parent: Some(self.pid()), ..SpawnOptions::default() };
        self.runtime().launch_server::<S>(ServerOptions::default(), None, spawn, args).reference().await
    }

    /// Like [`start`](Self::start), and links the server to this process before it runs. If the start fails,
    /// the link does not fire.
    ///
    /// # Errors
    /// As [`Runtime::start`].
    pub async fn start_link<S: Server>(&self, args: S::Args) -> Result<ServerRef<S>, StartError> {
        self.start_link_with(ServerOptions::default(), args).await
    }

    /// Like [`start_link`](Self::start_link), with options.
    ///
    /// # Errors
    /// As [`Runtime::start`].
    pub async fn start_link_with<S: Server>(
        &self,
        options: ServerOptions,
        args: S::Args,
    ) -> Result<ServerRef<S>, StartError> {
        self.launch_linked::<S>(options, None, args).reference().await
    }

    pub(crate) fn launch_linked<S: Server>(
        &self,
        options: ServerOptions,
        global: Option<String>,
        args: S::Args,
    ) -> StartingServer {
        let spawn =
            SpawnOptions { parent: Some(self.pid()), link: Some(self.pid()), ..SpawnOptions::default() };
        self.runtime().launch_server::<S>(options, global, spawn, args)
    }
}
