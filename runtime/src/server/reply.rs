//! Replying to a call.

use std::fmt;
use std::mem::ManuallyDrop;
use std::sync::Arc;

use regatta_proto::id::Pid;
use regatta_proto::signal::ReplyError;

use super::local_call::LocalCall;
use super::{Server, encoding};
use crate::actor::remote_request::RemoteRequest;
use crate::actor::typed_message::TypedMessage;

/// Replies to a call to server `S`. It can be kept, moved to another process or task of the node, and used
/// there. If it is dropped, the call fails at once with [`NoReply`](super::CallError::NoReply).
///
/// ```
/// # use regatta::prelude::*;
/// # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// /// Replies to all callers once two have come.
/// struct Barrier(Vec<ReplyTo<Self>>);
///
/// impl Server for Barrier {
/// #   type Args = (); type Call = (); type Reply = (); type Cast = ();
/// #   async fn init((): (), _: &mut Context) -> Result<Self, ExitReason> { Ok(Self(Vec::new())) }
///     async fn call(&mut self, (): (), caller: ReplyTo<Self>, _: &mut Context) -> Next {
///         self.0.push(caller);
///         if self.0.len() == 2 {
///             self.0.drain(..).for_each(|caller| caller.reply(()));
///         }
///         Next::Continue
///     }
/// }
///
/// let rt = Runtime::new();
/// let barrier = rt.start::<Barrier>(()).await?;
/// tokio::try_join!(rt.call(&barrier, ()), rt.call(&barrier, ()))?;
/// # Ok(()) }
/// ```
#[must_use = "the caller waits for a reply"]
pub struct ReplyTo<S: Server>(Option<Origin<S>>);

enum Origin<S: Server> {
    /// The caller is on this node.
    Local(Arc<LocalCall<S>>),
    /// The caller is on another node.
    Remote(Arc<RemoteRequest>),
}

impl<S: Server> ReplyTo<S> {
    pub(super) fn local(call: Arc<LocalCall<S>>) -> Self {
        Self(Some(Origin::Local(call)))
    }

    pub(super) fn remote(request: Arc<RemoteRequest>) -> Self {
        Self(Some(Origin::Remote(request)))
    }

    /// Sends the reply. Never waits. If the caller has given up, the reply is dropped.
    pub fn reply(self, reply: S::Reply) {
        match ManuallyDrop::new(self).0.take() {
            Some(Origin::Local(call)) => call.reply(Ok(reply)),
            Some(Origin::Remote(request)) => encoding::reply::<S>(&request, &reply),
            None => {}
        }
    }

    /// The calling process. Its serial is 0 if the call was made outside of a process.
    #[must_use]
    pub fn caller(&self) -> Pid {
        match self.0.as_ref().expect("taken only by the reply") {
            Origin::Local(call) => call.from,
            Origin::Remote(request) => request.from,
        }
    }

    /// Whether the caller still waits. That a caller on another node has given up is known once its signal has arrived, or
    /// its connection is lost. See also [`Server::DROPS_ABANDONED_CALLS`].
    #[must_use]
    pub fn is_waiting(&self) -> bool {
        match &self.0 {
            Some(Origin::Local(call)) => call.is_waiting(),
            Some(Origin::Remote(request)) => request.is_awaited(),
            None => false,
        }
    }
}

impl<S: Server> Drop for ReplyTo<S> {
    fn drop(&mut self) {
        match self.0.take() {
            Some(Origin::Local(call)) => call.unanswered(ReplyError::NoReply),
            Some(Origin::Remote(request)) => request.unanswered(ReplyError::NoReply),
            None => {}
        }
    }
}

impl<S: Server> fmt::Debug for ReplyTo<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ReplyTo").finish()
    }
}
