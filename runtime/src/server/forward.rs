//! Passing a call on to another server.

use std::task::{Context as Poller, Poll, Waker};
use std::time::Duration;

use super::{ReplyTo, Server, ServerRef};
use crate::actor::{Runtime, SpawnOptions};

impl<S: Server> ReplyTo<S> {
    /// Lets a server of this or another node answer the call, and returns at once.
    ///
    /// The request is sent as one of the calling process, and keeps its place among that process's other signals
    /// unless it has to wait for a connection. The reply passes through this node. If there is none within `timeout`, the
    /// caller gets [`NoReply`](super::CallError::NoReply), and [`Runtime::call_stats`] counts the cause.
    ///
    /// ```
    /// use regatta::prelude::*;
    /// use regatta::server::CALL_TIMEOUT;
    ///
    /// /// Answers with its number, or passes the call on.
    /// enum Desk {
    ///     Answers(u32),
    ///     Forwards(ServerRef<Desk>),
    /// }
    ///
    /// impl Server for Desk {
    ///     type Args = Self;
    ///     type Call = ();
    ///     type Reply = u32;
    ///     type Cast = ();
    ///
    ///     async fn init(desk: Self, _: &mut Context) -> Result<Self, ExitReason> {
    ///         Ok(desk)
    ///     }
    ///
    ///     async fn call(&mut self, (): (), caller: ReplyTo<Self>, ctx: &mut Context) -> Next {
    ///         match self {
    ///             Self::Answers(number) => caller.reply(*number),
    ///             Self::Forwards(next) => caller.forward(ctx.runtime(), next, (), CALL_TIMEOUT),
    ///         }
    ///         Next::Continue
    ///     }
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let rt = Runtime::new();
    /// let back = rt.start::<Desk>(Desk::Answers(7)).await?;
    /// let front = rt.start::<Desk>(Desk::Forwards(back)).await?;
    /// assert_eq!(rt.call(&front, ()).await?, 7);
    /// # Ok(()) }
    /// ```
    pub fn forward<T>(self, runtime: &Runtime, server: &ServerRef<T>, request: T::Call, timeout: Duration)
    where
        T: Server<Reply = S::Reply>,
    {
        let rt = runtime.clone();
        let server = server.clone();
        let mut forwarded = Box::pin(async move {
            if let Ok(reply) = rt.call_from(None, &server, request, timeout).await {
                self.reply(reply);
            }
        });

        // The first poll sends the request, so it is made here and not by the process that waits.
        if forwarded.as_mut().poll(&mut Poller::from_waker(Waker::noop())) == Poll::Pending {
            let options =
                SpawnOptions { label: Some("forwarded call".to_owned()), ..SpawnOptions::default() };
            runtime.spawn_with(options, |_| forwarded);
        }
    }
}
