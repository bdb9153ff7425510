//! References to servers.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::marker::PhantomData;

use regatta_proto::id::{Name, NodeName, ParseIdError, Pid};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::Server;

/// Refers to a server of type `S`, by pid or by a name that is resolved at each call.
///
/// It can be cloned, compared and sent in messages. The type is not checked when a reference is created. A
/// call to a server of another type on this node fails with [`NoServer`](super::CallError::NoServer). On
/// another node, the request is decoded as one of that server's type, or refused with
/// [`BadRequest`](super::CallError::BadRequest).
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
/// let by_pid = rt.start_with::<Counter>(ServerOptions::named("counter"), 7).await?;
/// let by_name = ServerRef::<Counter>::named("counter")?;
/// assert_eq!(rt.call(&by_pid, ()).await?, rt.call(&by_name, ()).await?);
/// # Ok(()) }
/// ```
pub struct ServerRef<S> {
    address: ServerAddress,
    kind: PhantomData<fn() -> S>,
}

/// How a server is found.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ServerAddress {
    /// By its pid, on any node.
    Pid(Pid),
    /// By a local name of the calling runtime. In a message to another node, this means the names of that
    /// node.
    Local(Name),
    /// By a local name of a certain node, which may be the caller's own.
    Node(NodeName, Name),
    /// By a global name.
    Global(Name),
}

impl<S: Server> ServerRef<S> {
    /// Refers to the server with this pid.
    #[must_use]
    pub const fn from_pid(pid: Pid) -> Self {
        Self::new(ServerAddress::Pid(pid))
    }

    /// Refers to the server that has this name in the calling runtime.
    ///
    /// # Errors
    /// The name is not valid.
    pub fn named(name: impl AsRef<str>) -> Result<Self, ParseIdError> {
        Ok(Self::new(ServerAddress::Local(Name::new(name)?)))
    }

    /// Refers to the server that has this local name on a certain node.
    ///
    /// # Errors
    /// One of the names is not valid.
    pub fn on(node: impl AsRef<str>, name: impl AsRef<str>) -> Result<Self, ParseIdError> {
        Ok(Self::new(ServerAddress::Node(NodeName::new(node)?, Name::new(name)?)))
    }

    /// Refers to the server that has this global name, as the calling node sees it.
    ///
    /// # Errors
    /// The name is not valid.
    pub fn global(name: impl AsRef<str>) -> Result<Self, ParseIdError> {
        Ok(Self::new(ServerAddress::Global(Name::new(name)?)))
    }

    /// Refers to the server with this address.
    #[must_use]
    pub const fn new(address: ServerAddress) -> Self {
        Self { address, kind: PhantomData }
    }

    /// The address of the server.
    #[must_use]
    pub const fn address(&self) -> &ServerAddress {
        &self.address
    }

    /// The pid of the server, if it is referred to by pid.
    #[must_use]
    pub const fn pid(&self) -> Option<Pid> {
        if let ServerAddress::Pid(pid) = self.address { Some(pid) } else { None }
    }
}

impl<S> Clone for ServerRef<S> {
    fn clone(&self) -> Self {
        Self { address: self.address.clone(), kind: PhantomData }
    }
}

impl<S> PartialEq for ServerRef<S> {
    fn eq(&self, other: &Self) -> bool {
        self.address == other.address
    }
}

impl<S> Eq for ServerRef<S> {}

impl<S> Hash for ServerRef<S> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.address.hash(state);
    }
}

impl<S> fmt::Debug for ServerRef<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ServerRef").field(&self.address).finish()
    }
}

impl<S> Serialize for ServerRef<S> {
    fn serialize<T: Serializer>(&self, serializer: T) -> Result<T::Ok, T::Error> {
        self.address.serialize(serializer)
    }
}

impl<'de, S> Deserialize<'de> for ServerRef<S> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self { address: ServerAddress::deserialize(deserializer)?, kind: PhantomData })
    }
}
