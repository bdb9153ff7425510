//! Calls and casts, on the caller's side.

use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context as Poller, Poll};
use std::time::Duration;

use regatta_proto::connection::flow::Flow;
use regatta_proto::id::{Name, Pid, Reference};
use regatta_proto::reason::ExitReason;
use regatta_proto::signal::{ReplyError, Signal, TargetRef};
use regatta_proto::wire::mark::Mark;
use regatta_proto::wire::trace_context::TraceContext;

use super::encoding::Unsent;
use super::local_call::{LocalCall, LocalCast, NoReply};
use super::reference::{ServerAddress, ServerRef};
use super::spans::CallSpan;
use super::{CallError, CodecError, Message, Server, encoding};
use crate::actor::calling::CallId;
use crate::actor::cell::{ENDING, IS_SERVER, ProcessCell, STOP};
use crate::actor::pending_calls::CallEnd;
use crate::actor::propagation::Traced;
use crate::actor::timers::Deadline;
use crate::actor::typed_message::{Encoded, PendingMessage};
use crate::actor::{Context, ProcessHandle, Remote, RequestHead, Runtime, SendError, send_budget};

/// Where a request goes.
enum Route<'a> {
    /// To a process of this runtime.
    Local(Arc<ProcessCell>),
    /// To a process of another node, or to the one that is registered there under the name.
    Remote(Pid, Option<&'a Name>),
}

/// A request to another node.
struct Outbound<'a> {
    from: u64,
    to: Pid,
    name: Option<&'a Name>,
    cause: Option<&'a TraceContext>,
    /// `None` once it is queued, so that its buffer serves other requests while a call waits for its reply.
    unsent: Option<Unsent>,
}

impl<'a> Outbound<'a> {
    #[inline]
    fn encode<S: Server, T: Message>(
        from: u64,
        to: Pid,
        name: Option<&'a Name>,
        cause: Option<&'a TraceContext>,
        request: T,
    ) -> Result<Self, CallError> {
        Ok(Self { from, to, name, cause, unsent: Some(encoding::encode_request::<S, T>(request)?) })
    }

    /// Queues the request, and returns its size. Returns `None` if it has to wait for a dial or for room.
    #[inline]
    fn try_send(
        &mut self,
        remote: &dyn Remote,
        reference: Option<Reference>,
    ) -> Result<Option<usize>, CallError> {
        let Self { from, to, name, cause, .. } = *self;
        let mut unsent = self.unsent.take().expect("a request is queued once");

        let head = RequestHead { from, to, name, reference, encoding: unsent.encoding, cause };
        let len = unsent.body.0.len();
        match remote.request(&head, &mut unsent.body.0) {
            Ok(()) => Ok(Some(len)),
            Err(SendError::Busy) => {
                self.unsent = Some(unsent);
                Ok(None)
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Waits for the dial or for room.
    fn ready<'r>(&self, remote: &'r dyn Remote) -> Pin<Box<dyn Future<Output = ()> + Send + 'r>> {
        let len = self.unsent.as_ref().map_or(0, |unsent| unsent.body.0.len());
        remote.ready_for(self.to, Flow::Ordered(self.from), len)
    }
}

/// # Calling servers
impl Runtime {
    /// Calls a server on this or another node, and waits for its reply for at most [`CALL_TIMEOUT`].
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
    /// let counter = rt.start::<Counter>(40).await?;
    /// rt.cast(&counter, 2).await?;
    /// assert_eq!(rt.call(&counter, ()).await?, 42);
    ///
    /// rt.stop(&counter, ExitReason::Normal).await?;
    /// assert!(!rt.call(&counter, ()).await.unwrap_err().may_have_happened());
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// [`CallError`], which tells whether the server may have acted on the request.
    pub fn call<S: Server>(
        &self,
        server: &ServerRef<S>,
        request: S::Call,
    ) -> impl Future<Output = Result<S::Reply, CallError>> + Send {
        self.call_timeout(server, request, CALL_TIMEOUT)
    }

    /// Like [`call`](Self::call), with another timeout. It starts with the first poll of the future.
    ///
    /// If the future is dropped, the server may still act on the request.
    ///
    /// # Errors
    /// [`CallError`], which tells whether the server may have acted on the request.
    pub async fn call_timeout<S: Server>(
        &self,
        server: &ServerRef<S>,
        request: S::Call,
        timeout: Duration,
    ) -> Result<S::Reply, CallError> {
        let caller = match self.sender() {
            0 => None,
            serial => self.reach(serial, Arc::clone),
        };
        self.call_from(caller.as_ref(), server, request, timeout).await
    }

    /// Sends a request that has no reply to a server of this or another node. Waits while too much is queued
    /// for that node, but never for a mailbox.
    ///
    /// # Errors
    /// [`CallError`]; the request was not sent.
    pub async fn cast<S: Server>(&self, server: &ServerRef<S>, request: S::Cast) -> Result<(), CallError> {
        self.cast_from(self.sender(), server, request).await
    }

    /// Does what [`cast`](Self::cast) does, but never waits.
    ///
    /// # Errors
    /// [`CallError`], with [`SendError::Busy`] while too much is queued for the server's node; the request was not sent.
    pub fn try_cast<S: Server>(&self, server: &ServerRef<S>, request: S::Cast) -> Result<(), CallError> {
        self.try_cast_from(self.sender(), server, request)
    }

    pub(crate) fn find_server<S: Server>(&self, server: &ServerRef<S>) -> Option<Arc<ProcessCell>> {
        match self.route(server).ok()? {
            Route::Local(cell) => Some(cell),
            Route::Remote(..) => None,
        }
    }

    fn route<'a, S: Server>(&self, server: &'a ServerRef<S>) -> Result<Route<'a>, SendError> {
        let remote = || self.remote().ok_or(SendError::NoConnection);
        match server.address() {
            ServerAddress::Pid(pid) => self.route_to(*pid),
            ServerAddress::Local(name) => self.route_by_name(name),
            ServerAddress::Node(node, name) => match remote()?.node(node).ok_or(SendError::NoConnection)? {
                here if here == self.incarnation() => self.route_by_name(name),
                there => Ok(Route::Remote(Pid::new(there, 0), Some(name))),
            },
            ServerAddress::Global(name) => {
                self.route_to(remote()?.whereis_global(name).ok_or(SendError::NoProc)?)
            }
        }
    }

    fn route_to<'a>(&self, pid: Pid) -> Result<Route<'a>, SendError> {
        if !self.is_here(pid) {
            return Ok(Route::Remote(pid, None));
        }
        self.reach(pid.serial(), Arc::clone).map(Route::Local).ok_or(SendError::NoProc)
    }

    fn route_by_name<'a>(&self, name: &Name) -> Result<Route<'a>, SendError> {
        self.inner.registry.find(name.as_str()).map(Route::Local).ok_or(SendError::NoProc)
    }

    /// `caller` is the calling process, if known.
    pub(super) async fn call_from<S: Server>(
        &self,
        caller: Option<&Arc<ProcessCell>>,
        server: &ServerRef<S>,
        request: S::Call,
        timeout: Duration,
    ) -> Result<S::Reply, CallError> {
        let span = CallSpan::begin::<S>(self);
        let cause = span.as_ref().map(|span| &span.context);

        let result = match self.counted(self.route(server)) {
            Ok(Route::Local(cell)) => self.call_local::<S>(caller, cell, request, cause, timeout).await,
            Ok(Route::Remote(to, name)) => {
                let from = caller.map_or_else(|| self.sender(), |caller| caller.serial());
                let reply = match Outbound::encode::<S, _>(from, to, name, cause, request) {
                    Ok(mut request) => self.call_remote(caller, &mut request, timeout).await,
                    Err(error) => Err(error),
                };
                reply.and_then(|reply| encoding::read_reply::<S>(self, from, to, &reply))
            }
            Err(error) => Err(error.into()),
        };
        if let Some(span) = span {
            span.end(result.as_ref().err());
        }
        result.map_err(|error| self.failed(server.address(), error))
    }

    async fn call_local<S: Server>(
        &self,
        caller: Option<&Arc<ProcessCell>>,
        cell: Arc<ProcessCell>,
        request: S::Call,
        cause: Option<&TraceContext>,
        timeout: Duration,
    ) -> Result<S::Reply, CallError> {
        let from = caller.map_or_else(|| self.sender(), |caller| caller.serial());
        if cell.serial() == from {
            return Err(CallError::CallingSelf);
        }
        let call = LocalCall::<S>::new(Pid::new(self.incarnation(), from), request);
        self.post(&cell, PendingMessage::new(Traced::wrap(Arc::clone(&call) as _, cause)))?;
        let waiting = CallerGuard(&call);
        let mut deadline = pin!(Deadline::of_call(self, caller, timeout, CallId::local(cell.serial())));
        let lost = poll_fn(|poller| match waiting.0.poll(poller.waker()) {
            Poll::Ready(Ok(reply)) => Poll::Ready(Ok(reply)),
            Poll::Ready(Err(lost)) => Poll::Ready(Err(Some(lost))),
            Poll::Pending => deadline.as_mut().poll(poller).map(|()| Err(None)),
        });
        let NoReply { why, panicking } = match lost.await {
            Ok(reply) => {
                // Taking the reply has marked the caller as gone.
                std::mem::forget(waiting);
                if self.is_tracing() {
                    self.trace_reply(cell.pid(), from, &[], None);
                }
                return Ok(reply);
            }
            Err(None) => return Err(CallError::Timeout),
            Err(Some(lost)) => lost,
        };
        if why != ReplyError::NoReply || !panicking && !cell.has(ENDING | STOP) {
            return Err(unanswered(why));
        }
        Err(Box::pin(exit_of(cell, deadline)).await)
    }

    async fn call_remote(
        &self,
        caller: Option<&Arc<ProcessCell>>,
        request: &mut Outbound<'_>,
        timeout: Duration,
    ) -> Result<Encoded, CallError> {
        let Outbound { from, to, name, .. } = *request;
        let remote = self.remote().ok_or(SendError::NoConnection)?;
        let started = self.age();
        let reference = self.new_reference();
        let slot = self.inner.pending_calls.begin(reference, to, name).ok_or(CallError::TooManyCalls)?;
        let mut guard = PendingGuard { rt: self, from, to, reference, sent: false };
        let mut deadline = pin!(Deadline::of_call(self, caller, timeout, CallId::remote(reference)));
        deadline.start_at(started);

        while request.try_send(&**remote, Some(reference))?.is_none() {
            let mut room = request.ready(&**remote);
            poll_fn(|poller| poll_room(room.as_mut(), deadline.as_mut(), poller)).await?;
        }
        guard.sent = true;

        let ended = poll_fn(|poller| match slot.poll(poller.waker()) {
            Poll::Ready(ended) => Poll::Ready(Some(ended)),
            Poll::Pending => deadline.as_mut().poll(poller).map(|()| None),
        });
        let ended = ended.await;
        self.inner.calls.took(self.age().saturating_sub(started));
        let ended = ended.ok_or(CallError::Timeout)?;

        // What has ended the call has also removed it.
        std::mem::forget(guard);
        result_of(ended)
    }

    /// Calls a local server with an encoded request, as another node would.
    pub(crate) async fn call_encoded(
        &self,
        server: Pid,
        Encoded { encoding, bytes: body }: Encoded,
        timeout: Duration,
    ) -> Result<Encoded, CallError> {
        let process = self.process(server).ok_or(SendError::NoProc)?;
        if !process.cell.has(IS_SERVER) {
            return Err(CallError::NoServer);
        }
        let reference = self.new_reference();
        let slot = self.inner.pending_calls.begin(reference, server, None).ok_or(CallError::TooManyCalls)?;
        let _guard = PendingGuard { rt: self, from: 0, to: server, reference, sent: false };
        let request = Signal::Request { reference: Some(reference), body };
        self.deliver_typed(
            self.node_pid(),
            TargetRef::Serial(server.serial()),
            request,
            encoding.map(Mark::Encoding),
        )?;
        tokio::select! {
            biased;
            ended = poll_fn(|poller| slot.poll(poller.waker())) => result_of(ended),
            reason = process.join() => Err(CallError::Down(reason)),
            () = Deadline::after(self, None, timeout) => Err(CallError::Timeout),
        }
    }

    async fn cast_from<S: Server>(
        &self,
        from: u64,
        server: &ServerRef<S>,
        request: S::Cast,
    ) -> Result<(), CallError> {
        send_budget::spend(0).await;
        let cause = self.trace_context();
        let cause = cause.as_ref();

        let result = match self.counted(self.route(server)) {
            Ok(Route::Local(cell)) => {
                self.post(&cell, PendingMessage::new(Traced::wrap(LocalCast::<S>::new(request), cause)))
            }
            Ok(Route::Remote(to, name)) => match Outbound::encode::<S, _>(from, to, name, cause, request) {
                Ok(request) => self.cast_remote(request).await,
                Err(error) => Err(error),
            },
            Err(error) => Err(error.into()),
        };
        result.map_err(|error| self.failed(server.address(), error))
    }

    async fn cast_remote(&self, mut request: Outbound<'_>) -> Result<(), CallError> {
        let remote = self.remote().ok_or(SendError::NoConnection)?;
        let len = loop {
            match request.try_send(&**remote, None)? {
                Some(len) => break len,
                None => request.ready(&**remote).await,
            }
        };

        send_budget::count_bytes(len);
        Ok(())
    }

    /// A cast that fails with [`SendError::Busy`] instead of waiting.
    pub(super) fn try_cast_from<S: Server>(
        &self,
        from: u64,
        server: &ServerRef<S>,
        request: S::Cast,
    ) -> Result<(), CallError> {
        let cause = self.trace_context();
        let cause = cause.as_ref();

        let cast = || match self.counted(self.route(server))? {
            Route::Local(cell) => {
                self.post(&cell, PendingMessage::new(Traced::wrap(LocalCast::<S>::new(request), cause)))
            }
            Route::Remote(to, name) => {
                let remote = self.remote().ok_or(SendError::NoConnection)?;
                let mut request = Outbound::encode::<S, _>(from, to, name, cause, request)?;
                request.try_send(&**remote, None)?.map(drop).ok_or_else(|| SendError::Busy.into())
            }
        };
        cast().map_err(|error| self.failed(server.address(), error))
    }

    /// Puts a typed message into the mailbox of a local server.
    pub(super) fn post(&self, cell: &Arc<ProcessCell>, message: PendingMessage) -> Result<(), CallError> {
        if !cell.has(IS_SERVER) {
            return Err(CallError::NoServer);
        }
        cell.post(message).map_err(|(error, _)| {
            let _counted = self.count(Err(error.clone()));
            CallError::NotDelivered(error)
        })
    }

    /// Counts a failed call or cast, and returns its error as the caller sees it.
    #[cold]
    fn failed(&self, server: &ServerAddress, error: CallError) -> CallError {
        // A name outlives a restart of its node. Only the connection that it led to is gone.
        let is_by_name = !matches!(server, ServerAddress::Pid(_));
        let error = match error {
            CallError::NotDelivered(SendError::StaleIncarnation) if is_by_name => {
                SendError::NoConnection.into()
            }
            error => error,
        };

        self.inner.calls.failed(error.failure());
        error
    }

    fn counted<T>(&self, route: Result<T, SendError>) -> Result<T, SendError> {
        if let Err(error) = &route {
            let _counted = self.count(Err(error.clone()));
        }
        route
    }
}

impl Context {
    /// Calls a server on this or another node, and waits for its reply for at most [`CALL_TIMEOUT`]. Messages
    /// that arrive in the meantime stay in the mailbox.
    ///
    /// # Errors
    /// [`CallError`], which tells whether the server may have acted on the request.
    pub fn call<S: Server>(
        &self,
        server: &ServerRef<S>,
        request: S::Call,
    ) -> impl Future<Output = Result<S::Reply, CallError>> + Send {
        self.call_timeout(server, request, CALL_TIMEOUT)
    }

    /// Like [`call`](Self::call), with another timeout. It starts with the first poll of the future.
    ///
    /// # Errors
    /// [`CallError`], which tells whether the server may have acted on the request.
    pub fn call_timeout<S: Server>(
        &self,
        server: &ServerRef<S>,
        request: S::Call,
        timeout: Duration,
    ) -> impl Future<Output = Result<S::Reply, CallError>> + Send {
        self.runtime().call_from(Some(self.cell()), server, request, timeout)
    }

    /// Sends a request that has no reply: see [`Runtime::cast`].
    ///
    /// # Errors
    /// [`CallError`]; the request was not sent.
    pub fn cast<S: Server>(
        &self,
        server: &ServerRef<S>,
        request: S::Cast,
    ) -> impl Future<Output = Result<(), CallError>> + Send {
        self.runtime().cast_from(self.cell().serial(), server, request)
    }
}

/// Tells a local call that its caller is gone.
struct CallerGuard<'a, S: Server>(&'a LocalCall<S>);

impl<S: Server> Drop for CallerGuard<'_, S> {
    fn drop(&mut self) {
        self.0.leave();
    }
}

/// Removes a call to another node when it is over or dropped.
struct PendingGuard<'a> {
    rt: &'a Runtime,
    from: u64,
    to: Pid,
    reference: Reference,
    sent: bool,
}

impl Drop for PendingGuard<'_> {
    fn drop(&mut self) {
        if self.rt.inner.pending_calls.forget(self.reference) && self.sent {
            // The connection need not remember the call any more.
            self.rt.signal(self.from, self.to, Signal::Demonitor { reference: self.reference });
        }
    }
}

/// Waits for room in a queue, until the deadline.
#[cold]
fn poll_room(
    room: Pin<&mut (dyn Future<Output = ()> + Send + '_)>,
    deadline: Pin<&mut Deadline<'_>>,
    poller: &mut Poller<'_>,
) -> Poll<Result<(), SendError>> {
    match room.poll(poller) {
        Poll::Ready(()) => Poll::Ready(Ok(())),
        Poll::Pending => deadline.poll(poller).map(|()| Err(SendError::Busy)),
    }
}

/// The error of a call whose local server has ended without replying. Its exit reason is known in a moment.
async fn exit_of(cell: Arc<ProcessCell>, mut deadline: Pin<&mut Deadline<'_>>) -> CallError {
    let process = ProcessHandle { cell };
    let mut end = pin!(process.join());
    poll_fn(|poller| match end.as_mut().poll(poller) {
        Poll::Ready(reason) => Poll::Ready(CallError::Down(reason)),
        Poll::Pending => deadline.as_mut().poll(poller).map(|()| CallError::Timeout),
    })
    .await
}

#[inline]
fn result_of(ended: CallEnd) -> Result<Encoded, CallError> {
    match ended {
        CallEnd::Reply(reply) => Ok(reply),
        CallEnd::Refused(cause) => Err(CallError::BadRequest(CodecError::new(cause).bounded())),
        CallEnd::ReplyError(why) => Err(unanswered(why)),
        CallEnd::Down(ExitReason::NoConnection) => Err(CallError::ConnectionLost),
        CallEnd::Down(reason) => Err(CallError::Down(reason)),
    }
}

fn unanswered(why: ReplyError) -> CallError {
    match why {
        ReplyError::NoReply => CallError::NoReply,
        ReplyError::NoServer => CallError::NoServer,
        ReplyError::MailboxFull => CallError::NotDelivered(SendError::MailboxFull),
        ReplyError::NoProc => CallError::NotDelivered(SendError::NoProc),
        ReplyError::Denied => CallError::NotDelivered(SendError::Denied),
        ReplyError::Limited => CallError::NotDelivered(SendError::Limited),
        ReplyError::BadRequest => {
            CallError::BadRequest(CodecError::new("the log of that node has the cause"))
        }
        ReplyError::BadReply => CallError::BadReply(CodecError::new(
            "it could not be encoded, or was too large; the log of the server's node has the cause",
        )),
    }
}

/// The default timeout of a call, as in OTP.
pub const CALL_TIMEOUT: Duration = Duration::from_secs(5);
