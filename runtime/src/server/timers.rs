//! Typed timers: casts that are sent later.

use std::sync::Arc;
use std::time::Duration;

use tracing::Span;

use super::local_call::LocalCast;
use super::{CallError, Server, ServerRef, spans};
use crate::actor::cell::ProcessCell;
use crate::actor::typed_message::PendingMessage;
use crate::actor::{Context, Runtime, SendError, TimerRef};

/// # Delayed casts
impl Runtime {
    /// Casts to a server of this or another node after `delay`. A name is resolved then.
    ///
    /// The cast is never early. If it cannot be sent, it is counted in [`call_stats`](Self::call_stats).
    /// [`cancel_timer`](Self::cancel_timer) cancels it. See [`Context::cast_self_every`] for an example.
    ///
    /// # Panics
    /// As [`Runtime::spawn`].
    pub fn cast_after<S: Server>(
        &self,
        server: &ServerRef<S>,
        request: S::Cast,
        delay: Duration,
    ) -> TimerRef {
        let from = self.sender();
        let server = server.clone();
        let cause = self.trace_context();
        self.after(delay, move |rt| {
            let _span = spans::timer(rt, spans::name_of::<S>(), cause.as_ref()).map(Span::entered);
            let _counted = rt.try_cast_from(from, &server, request);
        })
    }

    /// Casts to a server after every `period`, in the rhythm of [`send_interval`](Self::send_interval).
    ///
    /// With a reference by pid, the timer ends with the server. With one by name, it goes on until it is cancelled.
    ///
    /// # Panics
    /// If `period` is zero, and as [`Runtime::spawn`].
    pub fn cast_interval<S>(&self, server: &ServerRef<S>, request: S::Cast, period: Duration) -> TimerRef
    where
        S: Server<Cast: Clone>,
    {
        let from = self.sender();
        let server = server.clone();
        let cause = self.trace_context();
        self.every(period, move |rt| {
            let _span = spans::timer(rt, spans::name_of::<S>(), cause.as_ref()).map(Span::entered);
            let sent = rt.try_cast_from(from, &server, request.clone());
            let is_gone =
                matches!(sent, Err(CallError::NotDelivered(SendError::NoProc | SendError::StaleIncarnation)));
            !is_gone || server.pid().is_none()
        })
    }

    /// Casts to a local server after `delay`, and again after each `delay` while its mailbox is full.
    pub(crate) fn cast_when_room<S: Server<Cast: Clone>>(
        &self,
        delay: Duration,
        server: Arc<ProcessCell>,
        request: S::Cast,
    ) -> TimerRef {
        self.after(delay, move |rt| {
            let message = PendingMessage::new(LocalCast::<S>::new(request.clone()));
            if rt.post(&server, message) == Err(SendError::MailboxFull.into()) {
                rt.cast_when_room::<S>(delay, server, request);
            }
        })
    }
}

impl Context {
    /// Casts to this process, a server of type `S`, after `delay`: see [`Runtime::cast_after`].
    pub fn cast_self_after<S: Server>(&self, request: S::Cast, delay: Duration) -> TimerRef {
        self.runtime().cast_after(&ServerRef::<S>::from_pid(self.pid()), request, delay)
    }

    /// Casts to this process, a server of type `S`, after every `period`: see [`Runtime::cast_interval`].
    ///
    /// ```
    /// use std::time::Duration;
    /// use regatta::prelude::*;
    ///
    /// struct Countdown(u32);
    ///
    /// #[derive(Clone, serde::Serialize, serde::Deserialize)]
    /// struct Tick;
    ///
    /// impl Server for Countdown {
    ///     type Args = u32;
    ///     type Call = ();
    ///     type Reply = ();
    ///     type Cast = Tick;
    ///
    ///     async fn init(from: u32, ctx: &mut Context) -> Result<Self, ExitReason> {
    ///         ctx.cast_self_every::<Self>(Tick, Duration::from_millis(1));
    ///         Ok(Self(from))
    ///     }
    ///
    ///     async fn cast(&mut self, Tick: Tick, _: &mut Context) -> Next {
    ///         self.0 -= 1;
    ///         if self.0 == 0 { Next::Stop(ExitReason::Normal) } else { Next::Continue }
    ///     }
    /// #   async fn call(&mut self, (): (), _: ReplyTo<Self>, _: &mut Context) -> Next { Next::Continue }
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread")] async fn main() {
    /// let countdown = Runtime::new().spawn_server::<Countdown>(ServerOptions::default(), 3);
    /// assert_eq!(countdown.join().await, ExitReason::Normal);
    /// # }
    /// ```
    pub fn cast_self_every<S: Server<Cast: Clone>>(&self, request: S::Cast, period: Duration) -> TimerRef {
        self.runtime().cast_interval(&ServerRef::<S>::from_pid(self.pid()), request, period)
    }
}
