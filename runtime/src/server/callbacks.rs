//! The trait that a server implements.

use std::future::Future;
use std::time::Duration;

use regatta_proto::reason::ExitReason;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Codec, CodecError, Message, ReplyTo, encoding};
use crate::actor::{Context, Received};

/// A process with typed calls and casts.
///
/// ```
/// use regatta::{CallError, Context, ExitReason, Next, ReplyTo, Runtime, Server};
/// use serde::{Deserialize, Serialize};
///
/// struct Counter(u64);
///
/// #[derive(Serialize, Deserialize)]
/// enum Ask {
///     Value,
///     Add(u64),
/// }
///
/// impl Server for Counter {
///     type Args = u64;
///     type Call = Ask;
///     type Reply = u64;
///     type Cast = ();
///
///     async fn init(start: u64, _: &mut Context) -> Result<Self, ExitReason> {
///         Ok(Self(start))
///     }
///
///     async fn call(&mut self, ask: Ask, caller: ReplyTo<Self>, _: &mut Context) -> Next {
///         if let Ask::Add(more) = ask {
///             self.0 += more;
///         }
///         caller.reply(self.0);
///         Next::Continue
///     }
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let rt = Runtime::new();
/// let counter = rt.start::<Counter>(5).await?;
/// assert_eq!(rt.call(&counter, Ask::Add(2)).await?, 7);
/// rt.stop(&counter, ExitReason::Normal).await?;
/// assert!(matches!(rt.call(&counter, Ask::Value).await, Err(CallError::NotDelivered(_))));
/// # Ok(())
/// # }
/// ```
pub trait Server: Sized + Send + 'static {
    /// The argument of [`init`](Self::init). It never leaves the node.
    type Args: Send + 'static;
    /// A request with a reply.
    type Call: Message;
    /// The reply to a call.
    type Reply: Message;
    /// A request without a reply. Use `()` if there is none.
    type Cast: Message;

    /// How requests and replies are encoded for other nodes.
    ///
    /// Set it to [`Codec::Postcard`] for the smallest messages, if their types never change. It has no effect if the
    /// server overrides [`encode`](Self::encode) or [`decode`](Self::decode).
    const CODEC: Codec = Codec::Cbor;

    /// Whether a call is dropped if its caller has [given up](ReplyTo::is_waiting) while it was in the mailbox. After a burst,
    /// the server then answers new callers at once, instead of working for those that are gone. The caller cannot tell
    /// whether its call was dropped.
    const DROPS_ABANDONED_CALLS: bool = false;

    /// Whether its calls and casts get spans in [distributed traces](crate::telemetry). Switch it off for a server that only
    /// routes requests: the trace then goes on in the servers that its handler calls.
    const HAS_SPANS: bool = true;

    /// Creates the server, within its process. [`Runtime::start`](crate::Runtime::start) waits for this.
    ///
    /// # Errors
    /// The exit reason of the process. `start` returns it too.
    fn init(args: Self::Args, ctx: &mut Context) -> impl Future<Output = Result<Self, ExitReason>> + Send;

    /// Handles a call. Reply with [`ReplyTo::reply`], now or later: `caller` can be kept, and moved to other
    /// processes and tasks.
    ///
    /// A handler that calls `recv` or `recv_match` itself does not see waiting calls and casts. The server handles them
    /// after the handler returns.
    fn call(
        &mut self,
        request: Self::Call,
        caller: ReplyTo<Self>,
        ctx: &mut Context,
    ) -> impl Future<Output = Next> + Send;

    /// Handles a cast. The default does nothing.
    fn cast(&mut self, request: Self::Cast, ctx: &mut Context) -> impl Future<Output = Next> + Send {
        let _ = (request, ctx);
        async { Next::Continue }
    }

    /// Handles everything else that arrives: messages, trapped exits, `Down`s. The default drops it, and logs a warning at the
    /// first message of bytes.
    fn info(&mut self, received: Received, ctx: &mut Context) -> impl Future<Output = Next> + Send {
        if matches!(received, Received::Message(_)) {
            ctx.note_ignored_message();
        }
        async { Next::Continue }
    }

    /// How long the server may wait for the next entry of its mailbox before [`idle`](Self::idle) is called. This is asked
    /// before each wait. The default is no limit.
    ///
    /// ```
    /// use std::time::Duration;
    /// use regatta::prelude::*;
    ///
    /// struct Session;
    ///
    /// impl Server for Session {
    /// #   type Args = ();
    /// #   type Call = ();
    /// #   type Reply = ();
    /// #   type Cast = ();
    /// #   async fn init((): (), _: &mut Context) -> Result<Self, ExitReason> { Ok(Self) }
    /// #   async fn call(&mut self, (): (), _: ReplyTo<Self>, _: &mut Context) -> Next { Next::Continue }
    ///     fn idle_timeout(&self) -> Option<Duration> {
    ///         Some(Duration::from_millis(5))
    ///     }
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread")] async fn main() {
    /// let session = Runtime::new().spawn_server::<Session>(ServerOptions::default(), ());
    /// assert_eq!(session.join().await, ExitReason::Normal);
    /// # }
    /// ```
    fn idle_timeout(&self) -> Option<Duration> {
        None
    }

    /// Handles the end of the [`idle_timeout`](Self::idle_timeout). The default stops the server with
    /// [`ExitReason::Normal`]; a call that arrives just then fails with [`CallError::Down`](crate::CallError::Down).
    fn idle(&mut self, ctx: &mut Context) -> impl Future<Output = Next> + Send {
        let _ = ctx;
        async { Next::Stop(ExitReason::Normal) }
    }

    /// Cleans up before the server ends. The default does nothing.
    ///
    /// This is called when the server returns [`Next::Stop`], is stopped with [`Runtime::stop`], or is shut down by its supervisor,
    /// its parent or its node. After any other exit signal of its parent or its node, it is called only if the server traps exits.
    /// It is not called after a panic or a kill.
    ///
    /// [`Runtime::stop`]: crate::Runtime::stop
    fn terminate(&mut self, reason: &ExitReason, ctx: &mut Context) -> impl Future<Output = ()> + Send {
        let _ = (reason, ctx);
        async {}
    }

    /// Encodes a message for another node. Override this and [`decode`](Self::decode) for a format of your own: all
    /// requests and replies then go through them, whatever [`CODEC`](Self::CODEC) says. Both nodes need the override.
    /// To detect it, each thread calls it once with a `u8`, and discards the result.
    ///
    /// The default is [postcard](Codec::Postcard).
    ///
    /// # Errors
    /// The message cannot be encoded.
    fn encode<T: Serialize>(message: &T) -> Result<Vec<u8>, CodecError> {
        encoding::default_encode::<Self, T>(message)
    }

    /// Decodes what [`encode`](Self::encode) has encoded. The bytes come from another node and may be
    /// anything.
    ///
    /// # Errors
    /// The bytes are not such a message.
    fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CodecError> {
        encoding::default_decode::<Self, T>(bytes)
    }
}

/// What a server does after it has handled an entry of its mailbox.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Next {
    /// Waits for the next entry.
    Continue,
    /// Calls [`Server::terminate`] and ends with this reason.
    Stop(ExitReason),
}
