//! What a body can do: its process's end of the runtime.

use std::fmt;
use std::future::{Future, poll_fn};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use regatta_proto::id::{Pid, Reference};
use regatta_proto::reason::ExitReason;

use super::cell::{ENDING, ProcessCell, TRAPS_EXITS};
use super::error::{AckError, RegisterError, SendError};
#[cfg(doc)]
use super::mailbox::OverflowPolicy;
use super::process::{IntoExitReason, ProcessHandle};
use super::receive_marker::ReceiveMarker;
use super::received::Received;
use super::receiver::Receiver;
use super::runtime::Runtime;
use super::spawn::SpawnOptions;
use super::typed_message::PendingMessage;
use super::{links, monitors};

/// A process, as its own body sees it.
///
/// The body is given its context when it is spawned. A context that outlives its process receives nothing.
///
/// ```
/// use regatta::{ExitReason, Received, Runtime};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() {
/// let rt = Runtime::new();
/// let parent = rt.spawn(|mut ctx| async move {
///     ctx.trap_exit(true);
///     let child = ctx.spawn_link(|mut ctx| async move {
///         let order = ctx.recv().await.message();
///         assert_eq!(order.as_deref(), Some(&b"fail"[..]));
///         ExitReason::custom("as ordered")
///     });
///     ctx.send(child.pid(), "fail").await.expect("the child is alive");
///     let exit = Received::Exit { from: child.pid(), reason: ExitReason::custom("as ordered") };
///     assert_eq!(ctx.recv().await, exit);
/// });
/// assert_eq!(parent.join().await, ExitReason::Normal);
/// # }
/// ```
pub struct Context {
    receiver: Receiver,
}

impl Context {
    pub(crate) fn new(cell: Arc<ProcessCell>) -> Self {
        Self { receiver: Receiver::new(cell) }
    }

    /// The pid of this process.
    #[must_use]
    pub fn pid(&self) -> Pid {
        self.cell().pid()
    }

    /// The runtime of this process.
    #[must_use]
    pub fn runtime(&self) -> &Runtime {
        self.cell().runtime()
    }

    /// Receives the next entry of the mailbox, in order of arrival.
    ///
    /// The process yields after 256 receives that did not have to wait.
    ///
    /// # Cancel safety
    /// Dropping the future loses no message. This holds for all receives.
    pub fn recv(&mut self) -> impl Future<Output = Received> + Send {
        poll_fn(|poller| self.receiver.poll_recv(poller))
    }

    /// Like [`recv`](Self::recv), but returns `None` if nothing arrives within `timeout`.
    ///
    /// A timeout of zero takes an entry that is already in the mailbox, without setting a timer. Time is that of the
    /// runtime's clock.
    ///
    /// ```
    /// # use regatta::prelude::*;
    /// # use std::time::Duration;
    /// # #[tokio::main] async fn main() {
    /// # let process = Runtime::new().spawn(|mut ctx| async move {
    /// assert_eq!(ctx.recv_timeout(Duration::from_millis(5)).await, None);
    /// # });
    /// # assert_eq!(process.join().await, ExitReason::Normal); }
    /// ```
    pub fn recv_timeout(&mut self, timeout: Duration) -> impl Future<Output = Option<Received>> + Send {
        self.receiver.with_timeout(timeout, Receiver::poll_recv)
    }

    /// Receives the first entry that `wanted` accepts, in order of arrival. The others stay in the mailbox, in order.
    ///
    /// Each call looks at the whole mailbox from the front. To wait for the reply to a request while many other messages
    /// are queued, create a [`receive_marker`](Self::receive_marker) before the request and use
    /// [`recv_match_after`](Self::recv_match_after).
    ///
    /// ```
    /// # use regatta::prelude::*;
    /// # #[tokio::main] async fn main() {
    /// # let process = Runtime::new().spawn(|mut ctx| async move {
    /// ctx.try_send(ctx.pid(), "routine").unwrap();
    /// ctx.try_send(ctx.pid(), "urgent").unwrap();
    ///
    /// let is_urgent = |received: &Received| matches!(received, Received::Message(text) if text == "urgent");
    /// assert_eq!(ctx.recv_match(is_urgent).await.message().unwrap(), "urgent");
    /// assert_eq!(ctx.recv().await.message().unwrap(), "routine");
    /// # });
    /// # assert_eq!(process.join().await, ExitReason::Normal); }
    /// ```
    pub async fn recv_match(&mut self, mut wanted: impl FnMut(&Received) -> bool) -> Received {
        let mut seen = 0;
        poll_fn(|poller| self.receiver.poll_match(&mut seen, &mut wanted, poller)).await
    }

    /// Like [`recv_match`](Self::recv_match), but returns `None` if nothing that matches arrives within `timeout`. A
    /// timeout of zero considers only what is already in the mailbox.
    pub async fn recv_match_timeout(
        &mut self,
        timeout: Duration,
        wanted: impl FnMut(&Received) -> bool,
    ) -> Option<Received> {
        self.match_timeout(0, timeout, wanted).await
    }

    /// Marks the current end of the mailbox, so that a selective receive can skip everything before it.
    ///
    /// A process keeps its four latest markers. With an older one, a receive starts at the front of the mailbox. So it
    /// does if the mailbox drops its oldest messages ([`OverflowPolicy::DropOldest`]).
    ///
    /// ```
    /// use std::time::Duration;
    /// use regatta::{ExitReason, Runtime};
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() {
    /// let rt = Runtime::new();
    /// let process = rt.spawn(|mut ctx| async move {
    ///     ctx.try_send(ctx.pid(), "before").expect("there is room");
    ///     let marker = ctx.receive_marker();
    ///     ctx.try_send(ctx.pid(), "after").expect("there is room");
    ///     let mut any = |_: &_| true;
    ///     assert_eq!(ctx.recv_match_after(marker, &mut any).await.message().as_deref(), Some(&b"after"[..]));
    ///     assert_eq!(ctx.recv_match_after_timeout(marker, Duration::ZERO, &mut any).await, None);
    ///     assert_eq!(ctx.recv().await.message().as_deref(), Some(&b"before"[..]));
    /// });
    /// assert_eq!(process.join().await, ExitReason::Normal);
    /// # }
    /// ```
    pub fn receive_marker(&mut self) -> ReceiveMarker {
        self.receiver.make_marker()
    }

    /// Like [`recv_match`](Self::recv_match), but considers only what arrived after `marker`, a marker of this process.
    pub async fn recv_match_after(
        &mut self,
        marker: ReceiveMarker,
        mut wanted: impl FnMut(&Received) -> bool,
    ) -> Received {
        let mut seen = self.receiver.position(marker);
        poll_fn(|poller| self.receiver.poll_match(&mut seen, &mut wanted, poller)).await
    }

    /// Like [`recv_match_timeout`](Self::recv_match_timeout), but considers only what arrived after `marker`, a marker of
    /// this process.
    pub async fn recv_match_after_timeout(
        &mut self,
        marker: ReceiveMarker,
        timeout: Duration,
        wanted: impl FnMut(&Received) -> bool,
    ) -> Option<Received> {
        let seen = self.receiver.position(marker);
        self.match_timeout(seen, timeout, wanted).await
    }

    fn match_timeout(
        &mut self,
        mut seen: usize,
        timeout: Duration,
        mut wanted: impl FnMut(&Received) -> bool,
    ) -> impl Future<Output = Option<Received>> {
        let poll = move |receiver: &mut Receiver, poller: &mut std::task::Context<'_>| {
            receiver.poll_match(&mut seen, &mut wanted, poller)
        };
        self.receiver.with_timeout(timeout, poll)
    }

    /// The next entry of the mailbox, typed messages included.
    pub(crate) fn next(&mut self) -> impl Future<Output = Result<Received, PendingMessage>> + Send {
        poll_fn(|poller| self.receiver.poll_next(poller))
    }

    /// Like [`next`](Self::next), but returns `None` if nothing arrives within `timeout`.
    pub(crate) fn next_timeout(
        &mut self,
        timeout: Duration,
    ) -> impl Future<Output = Option<Result<Received, PendingMessage>>> + Send {
        self.receiver.with_timeout(timeout, Receiver::poll_next)
    }

    /// Sends a message to a process of this or another node.
    ///
    /// `Ok` means that the message was accepted, not that it was handled. A send to another node waits while too much is
    /// queued for that node; a send within the node never waits.
    ///
    /// ```
    /// # use regatta::prelude::*;
    /// # #[tokio::main] async fn main() {
    /// # let process = Runtime::new().spawn(|mut ctx| async move {
    /// let parent = ctx.pid();
    /// ctx.spawn(move |child| async move { child.send(parent, "done").await });
    /// assert_eq!(ctx.recv().await.message().unwrap(), "done");
    /// # });
    /// # assert_eq!(process.join().await, ExitReason::Normal); }
    /// ```
    ///
    /// # Errors
    /// [`SendError`]; the message was not sent.
    pub fn send(
        &self,
        to: Pid,
        payload: impl Into<Bytes>,
    ) -> impl Future<Output = Result<(), SendError>> + Send {
        self.runtime().send_from(self.cell().serial(), to, payload.into())
    }

    /// Like [`send`](Self::send), but never waits: it fails with [`SendError::Busy`] instead.
    ///
    /// # Errors
    /// [`SendError`]; the message was not sent.
    pub fn try_send(&self, to: Pid, payload: impl Into<Bytes>) -> Result<(), SendError> {
        self.runtime().try_send_from(self.cell().serial(), to, payload.into())
    }

    /// Like [`send`](Self::send), but without ordering: the message may overtake earlier ones and be overtaken by later
    /// ones. A lost packet delays only the messages in it.
    ///
    /// # Errors
    /// [`SendError`]; the message was not sent.
    pub fn send_unordered(
        &self,
        to: Pid,
        payload: impl Into<Bytes>,
    ) -> impl Future<Output = Result<(), SendError>> + Send {
        self.runtime().send_unordered_from(self.cell().serial(), to, payload.into())
    }

    /// Sends a message in a single datagram: it may be lost or reordered, but is never duplicated. Never waits.
    ///
    /// Between nodes about 1,100 bytes fit. [`SendError::TooLarge`] has the exact limit. The message is also lost if
    /// there is no room to queue it, which `NodeStats::datagrams_dropped` counts.
    ///
    /// # Errors
    /// [`SendError`]; the message was not sent.
    pub fn send_datagram(&self, to: Pid, payload: impl Into<Bytes>) -> Result<(), SendError> {
        self.runtime().send_datagram_from(self.cell().serial(), to, payload.into())
    }

    /// Like [`send`](Self::send), but completes when the message is in the receiver's mailbox, or after `timeout`.
    ///
    /// It does not tell whether the receiver reads the message. If the future is dropped, the message is either sent as a
    /// whole or not at all. A full mailbox that drops the message under `DropNewest` or `DropOldest` still acknowledges
    /// it.
    ///
    /// # Errors
    /// [`AckError`], which tells whether the message may have been delivered.
    pub fn send_acked(
        &self,
        to: Pid,
        payload: impl Into<Bytes>,
        timeout: Duration,
    ) -> impl Future<Output = Result<(), AckError>> + Send {
        self.runtime().send_acked_from(self.cell().serial(), to, payload.into(), timeout)
    }

    /// Sends a message to the process that is registered under `name` in this runtime. Never waits.
    ///
    /// # Errors
    /// [`SendError::NoProc`] or [`SendError::MailboxFull`].
    pub fn send_named(&self, name: impl AsRef<str>, payload: impl Into<Bytes>) -> Result<(), SendError> {
        self.runtime().send_named(name, payload)
    }

    /// Links this process to `other`, on this or another node. When either ends with a reason other than
    /// [`ExitReason::Normal`], the other one ends too, unless it [traps exits](Self::trap_exit).
    ///
    /// Linking twice has no further effect. If `other` has ended, this process gets an exit with [`ExitReason::NoProc`];
    /// if its node cannot be reached, one with [`ExitReason::NoConnection`].
    ///
    /// A process cannot link to itself.
    ///
    /// ```
    /// # use regatta::prelude::*;
    /// # #[tokio::main] async fn main() {
    /// # let process = Runtime::new().spawn(|mut ctx| async move {
    /// ctx.trap_exit(true);
    /// let partner = ctx.spawn(|_| std::future::pending::<()>());
    /// ctx.link(partner.pid());
    ///
    /// partner.kill();
    /// assert_eq!(ctx.recv().await.exit(), Some((partner.pid(), ExitReason::Killed)));
    /// # });
    /// # assert_eq!(process.join().await, ExitReason::Normal); }
    /// ```
    pub fn link(&self, other: Pid) {
        links::link(self.cell(), other);
    }

    /// Removes the link to `other`. From now on the end of `other` does not affect this process.
    ///
    /// Returns whether there was a link. If there was not, the exit of `other` may already be in the mailbox.
    pub fn unlink(&self, other: Pid) -> bool {
        links::unlink(self.cell(), other)
    }

    /// Monitors `target`, on this or another node: this process receives exactly one [`Received::Down`] when it ends.
    ///
    /// The `Down` comes at once if `target` has already ended ([`ExitReason::NoProc`]) or its node cannot be reached
    /// ([`ExitReason::NoConnection`]).
    ///
    /// ```
    /// # use regatta::prelude::*;
    /// # #[tokio::main] async fn main() {
    /// # let process = Runtime::new().spawn(|mut ctx| async move {
    /// let worker = ctx.spawn(|_| std::future::pending::<()>());
    /// let monitor = ctx.monitor(worker.pid());
    ///
    /// ctx.exit(worker.pid(), ExitReason::Shutdown);
    /// assert_eq!(ctx.recv().await.down(), Some((monitor, worker.pid(), ExitReason::Shutdown)));
    /// # });
    /// # assert_eq!(process.join().await, ExitReason::Normal); }
    /// ```
    pub fn monitor(&self, target: Pid) -> Reference {
        let reference = self.runtime().new_reference();
        monitors::monitor(self.cell(), target, reference);
        reference
    }

    /// Removes a monitor, and its [`Received::Down`] if that is already in the mailbox. Returns whether the monitor had
    /// not fired.
    pub fn demonitor(&mut self, reference: Reference) -> bool {
        let had_not_fired = monitors::demonitor(self.cell(), reference);
        if !had_not_fired {
            self.receiver.remove_down(reference);
        }
        had_not_fired
    }

    /// Sets whether exit signals arrive as [`Received::Exit`] instead of ending this process.
    ///
    /// [`ExitReason::Killed`] that is sent to this process always ends it.
    pub fn trap_exit(&self, trap: bool) {
        if trap {
            self.cell().set(TRAPS_EXITS);
        } else {
            self.cell().clear(TRAPS_EXITS);
        }
    }

    /// Sends an exit signal to a process of this or another node (Erlang's `exit/2`).
    ///
    /// Returns whether the process was alive, or the signal is on its way to another node. A process that exits itself
    /// ends at its next await point.
    ///
    /// If several signals would end a process, the first signal determines the exit reason. It also takes precedence
    /// over a value that the body returns afterwards.
    pub fn exit(&self, pid: Pid, reason: ExitReason) -> bool {
        self.runtime().exit_from(self.pid(), pid, reason)
    }

    /// Spawns a process whose parent is this one.
    pub fn spawn<B, F>(&self, body: B) -> ProcessHandle
    where
        B: FnOnce(Context) -> F,
        F: Future<Output: IntoExitReason> + Send + 'static,
    {
        self.runtime().spawn_with(self.child(), body)
    }

    /// Spawns a process that is linked to this one before it runs.
    pub fn spawn_link<B, F>(&self, body: B) -> ProcessHandle
    where
        B: FnOnce(Context) -> F,
        F: Future<Output: IntoExitReason> + Send + 'static,
    {
        self.runtime().spawn_with(SpawnOptions { link: Some(self.pid()), ..self.child() }, body)
    }

    /// Spawns a process that this one monitors before it runs.
    pub fn spawn_monitor<B, F>(&self, body: B) -> (ProcessHandle, Reference)
    where
        B: FnOnce(Context) -> F,
        F: Future<Output: IntoExitReason> + Send + 'static,
    {
        let reference = self.runtime().new_reference();
        let options = SpawnOptions { monitor: Some((self.pid(), reference)), ..self.child() };
        (self.runtime().spawn_with(options, body), reference)
    }

    fn child(&self) -> SpawnOptions {
        SpawnOptions { parent: Some(self.pid()), ..SpawnOptions::default() }
    }

    /// Registers this process under a name in its runtime.
    ///
    /// # Errors
    /// [`RegisterError`]; the name was not registered.
    pub fn register(&self, name: impl AsRef<str>) -> Result<(), RegisterError> {
        self.runtime().register(name, self.pid())
    }

    /// Removes a name of this process. Returns whether it had the name.
    pub fn unregister(&self, name: impl AsRef<str>) -> bool {
        self.runtime().unregister(name, self.pid())
    }

    /// Sets the label that [`ProcessInfo`](super::ProcessInfo) and the log show for this process. It is cut to 255 bytes.
    pub fn set_label(&self, label: impl AsRef<str>) {
        self.runtime().set_label(self.pid(), label);
    }

    /// Lets other processes that are ready run first (Erlang's `yield/0`).
    ///
    /// Call it now and then in a body that sends many messages with [`try_send`](Self::try_send), so that their receivers can start.
    /// `tokio::task::yield_now` also works, but resumes only when the scheduler has nothing else to run and has polled I/O.
    ///
    /// ```
    /// use regatta::{ExitReason, Runtime};
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() {
    /// let rt = Runtime::new();
    /// let sink = rt.spawn(|mut ctx| async move { while ctx.recv().await.message() != Some("last".into()) {} });
    /// let to = sink.pid();
    /// rt.spawn(move |ctx| async move {
    ///     for _ in 0..100 {
    ///         for _ in 0..256 {
    ///             ctx.try_send(to, "one of many").expect("there is room");
    ///         }
    ///         ctx.yield_now().await;
    ///     }
    ///     ctx.try_send(to, "last").expect("there is room");
    /// });
    /// assert_eq!(sink.join().await, ExitReason::Normal);
    /// # }
    /// ```
    pub async fn yield_now(&self) {
        let mut yielded = false;
        poll_fn(|poller| {
            if std::mem::replace(&mut yielded, true) {
                return Poll::Ready(());
            }
            poller.waker().wake_by_ref();
            Poll::Pending
        })
        .await;
    }

    /// The process is a server that has dropped a message of bytes.
    pub(crate) fn note_ignored_message(&self) {
        let before =
            self.cell().lock().relations_mut().map(|my| std::mem::replace(&mut my.ignores_messages, true));
        if before == Some(false) {
            tracing::warn!(pid = %self.pid(), "a server drops messages of bytes; call it or cast to it, or implement its `info`");
        }
    }

    /// The body is over. Whatever it drops from now on is dropped because its process ends.
    pub(crate) fn ends(&self) {
        self.cell().set(ENDING);
    }

    #[inline]
    pub(crate) fn cell(&self) -> &Arc<ProcessCell> {
        &self.receiver.cell
    }
}

impl fmt::Debug for Context {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Context").field(&self.pid()).finish()
    }
}
