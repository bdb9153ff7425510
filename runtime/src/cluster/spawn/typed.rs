//! The typed start of a server on any node.
//!
//! A start is a spawn whose caller waits for the [report](super::report), as a supervisor does. The server takes its global name
//! itself, so the rules are those of a local start.

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

use regatta_proto::reason::ExitReason;
use regatta_proto::spawn::SpawnRefusal;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::request::{SpawnRemote, Waiter};
use crate::actor::{Runtime, SpawnOptions};
use crate::cluster::error::SpawnError;
use crate::cluster::names::REFRESH_MAX;
use crate::cluster::node::ClusterNode;
use crate::cluster::state::factories::{Maker, ServerOrder};
use crate::server::{Codec, CodecError, Server, ServerOptions, ServerRef, StartError};
use crate::supervisor::ChildSpec;

/// Names a way to start the server `S` from arguments of type `A`, which travel between nodes as CBOR.
///
/// Share the constant between the nodes that [offer](ClusterNode::offer_server) the server and those that
/// [start](ClusterNode::start_on) it.
pub struct Factory<S, A> {
    name: &'static str,
    types: PhantomData<fn(A) -> S>,
}

impl<S, A> Factory<S, A> {
    /// The factory of this name. Nodes, ACLs and scenario files know it only by the name.
    #[must_use]
    pub const fn new(name: &'static str) -> Self {
        Self { name, types: PhantomData }
    }
}

impl<S, A> Clone for Factory<S, A> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<S, A> Copy for Factory<S, A> {}

impl<S, A> fmt::Debug for Factory<S, A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Factory").field(&self.name).finish()
    }
}

impl ClusterNode {
    /// Lets any node [start](Self::start_on) a server on this one. Replaces a factory of the same name.
    ///
    /// `args` makes the argument of `init` from what the caller has sent, and can add what cannot travel, such as a pool of
    /// connections. Scenario steps and operators give their arguments as JSON.
    ///
    /// # Panics
    /// If the factory's name is invalid: it must have 1 to 255 bytes and no control characters.
    pub fn offer_server<S: Server, A: Serialize + DeserializeOwned>(
        &self,
        factory: Factory<S, A>,
        options: ServerOptions,
        args: impl Fn(A) -> S::Args + Send + Sync + 'static,
    ) {
        let start = move |runtime: &Runtime, order: ServerOrder<'_>| {
            let (sent, global) = match order {
                ServerOrder::Start { cbor, global } => (Codec::Cbor.decode(cbor), global),
                ServerOrder::Spawn { json } => (decode_json(json), None),
            };
            let args = args(sent?);
            let server = runtime.launch_server::<S>(options.clone(), global, SpawnOptions::default(), args);
            Ok(server.detach().pid())
        };
        self.register_maker(factory.name.to_owned(), Maker::Server(Arc::new(start)));
    }

    /// Starts a server on a node that [offers](Self::offer_server) it, which may be this node, and waits until its `init` has
    /// returned. With a `global` name, the server starts as with [`Runtime::start_global`].
    ///
    /// The node has [`Limits::call_timeout`](crate::Limits::call_timeout) to accept the request. `init` may take any time. If the
    /// future is dropped, the server may start all the same.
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
    /// const COUNTER: Factory<Counter, u64> = Factory::new("counter");
    ///
    /// london.offer_server(COUNTER, ServerOptions::default(), |start| start);
    ///
    /// let counter = tokyo.start_on("london", COUNTER, Some("visits"), &40).await?;
    /// assert_eq!(tokyo.runtime().call(&counter, ()).await?, 40);
    /// assert_eq!(tokyo.whereis_global_pid("visits"), counter.pid());
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// [`SpawnError`]. [`SpawnError::Taken`] has the process that holds the name.
    pub async fn start_on<S: Server, A: Serialize>(
        &self,
        node: &str,
        factory: Factory<S, A>,
        global: Option<&str>,
        args: &A,
    ) -> Result<ServerRef<S>, SpawnError> {
        let core = self.core();
        let args = Codec::Cbor.encode(args).map_err(SpawnError::Encode)?;
        let options = SpawnRemote { register: global.map(str::to_owned), ..SpawnRemote::default() };
        let spawned = core.spawn_remote(node, factory.name, args, options, Waiter::Caller).await?;

        let (holder, result) = match spawned.init.finished().await.map_err(|failure| failure.error) {
            Ok(()) => (spawned.child.pid, Ok(ServerRef::from_pid(spawned.child.pid))),
            Err(StartError::Taken { by }) => (by, Err(SpawnError::Taken { by })),
            Err(StartError::Unreachable(_)) => return Err(SpawnRefusal::Limited.into()),
            Err(StartError::Init(ExitReason::NoConnection)) => return Err(SpawnError::ConnectionLost),
            Err(StartError::Init(reason)) => return Err(SpawnError::Init(reason)),
            Err(error @ StartError::BadName) => {
                return Err(SpawnError::Init(ExitReason::custom(error.to_string())));
            }
        };
        if let Some(name) = global {
            core.learn_holder(name, holder, REFRESH_MAX).await;
        }
        result
    }

    /// A [`remote_child`](Self::remote_child) that is started as by [`start_on`](Self::start_on). While another process has its
    /// `global` name, the supervisor waits for the name.
    ///
    /// # Errors
    /// The arguments cannot be encoded.
    pub fn remote_server<S: Server, A: Serialize>(
        &self,
        id: impl Into<String>,
        places: impl IntoIterator<Item = impl Into<String>>,
        factory: Factory<S, A>,
        global: Option<&str>,
        args: &A,
    ) -> Result<ChildSpec, CodecError> {
        let places = places.into_iter().map(Into::into).collect();
        let args = Codec::Cbor.encode(args)?;
        let child = self.placed_child(id.into(), places, factory.name.to_owned(), global, args);
        Ok(child.of_server::<S>())
    }
}

/// No text stands for `null`, so that a server without arguments needs none.
fn decode_json<A: Serialize + DeserializeOwned>(text: &[u8]) -> Result<A, CodecError> {
    let value = match text {
        [] => serde_json::Value::Null,
        text => serde_json::from_slice(text).map_err(CodecError::new)?,
    };
    Codec::decode_from_json(&Codec::Cbor.encode(&value)?)
}
