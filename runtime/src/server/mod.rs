//! Typed servers: processes that handle calls and casts (OTP's `gen_server`).
//!
//! A [`Server`] defines its requests, and a [`ServerRef`] refers to one. Within a node, requests and replies are **moved**.
//! Between nodes they are encoded by the server's [`Codec`], so that builds with different message types work together.
//!
//! Implement [`Server`], start it with [`Runtime::start`](crate::Runtime::start), and call it with
//! [`Runtime::call`](crate::Runtime::call), as in [this example](crate#a-supervised-server-called-from-another-node).
//!
//! ```text
//!  caller                                             server
//!  Runtime::call ─► mailbox entry ──────────────────► run: Server::call(request, reply_to)
//!        │  within the node: the request itself             │
//!        │  between nodes: Signal::Request, encoded         ▼
//!        └── waits outside of its mailbox ◄────────── ReplyTo::reply (now or later, from anywhere on the node)
//! ```
//!
//! # Invariants
//! - **A call ends once**: with its reply, with the end of its server, with the loss of the connection, or at its deadline.
//! - **A reply never goes to a mailbox.** If its caller no longer waits, it is dropped.
//! - **Dropping a [`ReplyTo`] is a reply**: the call fails at once.

// | File | Its job |
// |---|---|
// | `callbacks` | the trait `Server` |
// | `reference` | `ServerRef`, and how a server is found |
// | `discarded` | a field that a type drops on purpose |
// | `scratch` | the buffer of small encoded bodies |
// | `start`, `run` | starting and stopping a server, and its process |
// | `starting` | a start that is under way, and what its failure means to a supervisor |
// | `global` | servers that are started under a global name |
// | `call`, `local_call` | the caller's side of calls and casts |
// | `timers` | casts that are sent later |
// | `spans` | the spans of a distributed trace |
// | `reply`, `forward` | the server's side |
// | `codec`, `cbor` | the codecs; the default one |
// | `encoding` | which encoding a request or reply gets, and which ones a server accepts |

mod call;
pub(crate) mod callbacks;
mod cbor;
mod codec;
mod discarded;
mod encoding;
pub(crate) mod error;
mod forward;
mod global;
mod local_call;
pub(crate) mod reference;
pub(crate) mod reply;
mod run;
mod scratch;
mod spans;
mod start;
mod starting;
#[cfg(test)]
#[cfg(not(feature = "model"))]
mod tests;
mod timers;

use serde::Serialize;
use serde::de::DeserializeOwned;

pub use call::CALL_TIMEOUT;
pub(crate) use callbacks::{Next, Server};
pub use codec::{Codec, CodecError, LocalOnly};
pub use discarded::Discarded;
pub(crate) use error::CallError;
pub use error::StartError;
pub use reference::ServerAddress;
pub(crate) use reference::ServerRef;
pub(crate) use reply::ReplyTo;
pub use start::ServerOptions;
pub(crate) use starting::{StartFailure, StartingServer, Wait};

/// A type that can be sent to a server or returned by it: any type that serde can encode.
///
/// It is encoded only when it leaves the node. Wrap what cannot leave it in [`LocalOnly`].
pub trait Message: Serialize + DeserializeOwned + Send + 'static {}

impl<T: Serialize + DeserializeOwned + Send + 'static> Message for T {}
