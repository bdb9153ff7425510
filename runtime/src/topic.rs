//! Typed publish and subscribe, on top of [groups](Runtime::join_group).
//!
//! An event is a message to the group with the topic's name. It starts with that name and a zero byte, so a process
//! can tell its topics apart. The rest is CBOR, as for servers.

use std::fmt;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context as Poller, Poll};

use bytes::Bytes;
use futures_core::Stream;
use regatta_proto::id::{Name, ParseIdError};
use regatta_proto::reason::ExitReason;
use tokio::sync::mpsc;

use crate::actor::refusals::Refusal;
use crate::actor::{
    Context, GroupSendReport, MailboxLimits, OverflowPolicy, ProcessHandle, Received, Runtime, SpawnOptions,
};
use crate::server::{Codec, CodecError, Message};

/// Events of type `T` that any node publishes, and any number of subscribers on all nodes receive.
///
/// Events arrive at most once, and those of one process in order. A subscriber gets those that are published after its
/// subscription has reached the publisher's node.
///
/// ```
/// use regatta::prelude::*;
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let rt = Runtime::new();
/// let prices = Topic::<u32>::new("prices/tea")?;
///
/// let mut feed = prices.subscribe(&rt);
/// prices.publish(&rt, &250).await?;
/// assert_eq!(feed.recv().await, Some(250));
/// # Ok(()) }
/// ```
pub struct Topic<T> {
    name: Name,
    event: PhantomData<fn() -> T>,
}

impl<T: Message> Topic<T> {
    /// The topic with this name, which is also that of its group.
    ///
    /// # Errors
    /// The name is not valid.
    pub fn new(name: impl AsRef<str>) -> Result<Self, ParseIdError> {
        Ok(Self { name: Name::new(name)?, event: PhantomData })
    }

    /// Its name.
    #[must_use]
    pub const fn name(&self) -> &Name {
        &self.name
    }

    /// Sends an event to all subscribers, as [`Runtime::publish`] does. So a slow node loses events, and delays no other.
    ///
    /// # Errors
    /// The event cannot be encoded, and was not sent.
    pub fn publish<'a>(
        &'a self,
        runtime: &'a Runtime,
        event: &T,
    ) -> impl Future<Output = Result<GroupSendReport, CodecError>> + Send + use<'a, T> {
        let message = self.encode(event);
        async move { Ok(runtime.publish(&self.name, message?).await) }
    }

    /// The message that [`publish`](Self::publish) sends to the group.
    ///
    /// # Errors
    /// The event cannot be encoded.
    pub fn encode(&self, event: &T) -> Result<Bytes, CodecError> {
        Ok([self.name.as_str().as_bytes(), &[0], &Codec::Cbor.encode(event)?].concat().into())
    }

    /// Subscribes, for use outside of a process. Dropping the result ends the subscription.
    ///
    /// A subscriber that is 1,024 events or 4 MiB behind loses the oldest ones, which
    /// [`RuntimeStats::dropped_overflow`](crate::actor::RuntimeStats::dropped_overflow) counts.
    ///
    /// # Panics
    /// As [`Runtime::spawn`].
    pub fn subscribe(&self, runtime: &Runtime) -> Subscription<T> {
        let (sender, events) = mpsc::channel(1);
        let topic = self.clone();
        let options = SpawnOptions {
            label: Some(format!("subscriber of {}", self.name)),
            mailbox: Some(BEHIND_MAX),
            ..SpawnOptions::default()
        };

        let process = runtime.spawn_with(options, |mut ctx| async move {
            while let Ok(room) = sender.reserve().await {
                let received = ctx.recv().await;
                if let Some(event) = topic.read(&ctx, &received) {
                    room.send(event);
                }
            }
        });
        // Fails only while the runtime shuts down, and the stream then ends at once.
        let _ended = runtime.join_group(&self.name, process.pid());
        Subscription { events, runtime: runtime.clone(), process }
    }

    /// The event in an entry of a mailbox, for a process that has [joined](Context::join_group) the topic's group.
    ///
    /// `None` if the entry is something else. An event that cannot be decoded is logged, and counted in
    /// [`RuntimeStats::refused_typed`](crate::actor::RuntimeStats::refused_typed).
    ///
    /// ```
    /// # use regatta::prelude::*;
    /// # #[tokio::main(flavor = "current_thread")] async fn main() {
    /// let prices = Topic::<u32>::new("prices/tea").unwrap();
    /// let watcher = Runtime::new().spawn(|mut ctx| async move {
    ///     ctx.join_group(prices.name()).unwrap();
    ///     prices.publish(ctx.runtime(), &250).await.unwrap();
    ///     let received = ctx.recv().await;
    ///     assert_eq!(prices.read(&ctx, &received), Some(250));
    /// });
    /// assert_eq!(watcher.join().await, ExitReason::Normal);
    /// # }
    /// ```
    #[must_use]
    pub fn read(&self, ctx: &Context, received: &Received) -> Option<T> {
        let Received::Message(message) = received else { return None };
        let encoded = message.strip_prefix(self.name.as_str().as_bytes())?.strip_prefix(&[0])?;

        let refuse = |cause: CodecError| {
            let cause = cause.bounded().to_string();
            ctx.runtime().refused(Refusal::Event, Some(self.name.as_str()), ctx.pid(), ctx.pid(), &cause);
        };
        Codec::Cbor.decode_lenient(encoded).map_err(refuse).ok()
    }
}

impl<T> Clone for Topic<T> {
    fn clone(&self) -> Self {
        Self { name: self.name.clone(), event: PhantomData }
    }
}

impl<T> fmt::Debug for Topic<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Topic").field(&self.name).finish()
    }
}

/// The events of a [`Topic`], as a [`Stream`]. It ends when its runtime shuts down.
pub struct Subscription<T> {
    events: mpsc::Receiver<T>,
    runtime: Runtime,
    /// The member of the group.
    process: ProcessHandle,
}

impl<T> Subscription<T> {
    /// The next event, or `None` at the end. Cancel safe.
    pub async fn recv(&mut self) -> Option<T> {
        self.events.recv().await
    }
}

impl<T> Stream for Subscription<T> {
    type Item = T;

    fn poll_next(mut self: Pin<&mut Self>, poller: &mut Poller<'_>) -> Poll<Option<T>> {
        self.events.poll_recv(poller)
    }
}

impl<T> Drop for Subscription<T> {
    fn drop(&mut self) {
        self.runtime.exit(self.process.pid(), ExitReason::Shutdown);
    }
}

impl<T> fmt::Debug for Subscription<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Subscription").field(&self.process.pid()).finish()
    }
}

const BEHIND_MAX: MailboxLimits =
    MailboxLimits { messages_max: 1_024, bytes_max: 4 << 20, policy: OverflowPolicy::DropOldest };
