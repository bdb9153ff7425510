//! One trait for each thing that an entity takes.

use std::fmt;

use regatta::server::Message;

use super::{Accepts, AskError, Context, Durable, Effect, EffectError, Failure, Stop};

/// Answers a request that changes nothing. See the [module](crate::typed) for an example.
#[diagnostic::on_unimplemented(
    message = "`{Self}` lists the view `{R}`, but has no handler for it",
    note = "write `impl View<{R}> for {Self}`"
)]
pub trait View<R>: Durable {
    /// What the caller gets.
    type Reply: Message;

    /// Reads the state. The reply leaves when all that it shows is committed.
    fn view(&self, request: R) -> Self::Reply;
}

/// Handles a request that has a reply. See the [module](crate::typed) for an example.
///
/// The entity handles nothing else in the meantime. A handler can run more than once for a request: only its changes to `self`
/// and what it does through its [`Context`] happen once.
#[diagnostic::on_unimplemented(
    message = "`{Self}` lists the request `{R}`, but has no handler for it",
    note = "write `impl Handle<{R}> for {Self}`"
)]
pub trait Handle<R>: Durable {
    /// What the caller gets if the request is done.
    type Reply: Message;

    /// What the caller gets if the request is [rejected](Stop::Rejected), or [`Never`](super::Never). Like the request and the
    /// reply it is stored, so change it as you would a message.
    type Error: Message;

    /// Does the request.
    ///
    /// # Errors
    /// Any error undoes the handler: its changes to the state, its messages, effects, events and timers.
    fn handle(
        &mut self,
        request: R,
        ctx: &mut Context<'_, Self>,
    ) -> impl Future<Output = Result<Self::Reply, Stop<Self::Error>>> + Send;
}

/// Handles a message that another entity has [sent](Context::send). It takes effect exactly once.
#[diagnostic::on_unimplemented(
    message = "`{Self}` lists the message `{M}`, but has no handler for it",
    note = "write `impl OnMessage<{M}> for {Self}`"
)]
pub trait OnMessage<M>: Durable {
    /// Takes the message.
    ///
    /// # Errors
    /// The handler is undone, and tried again later.
    fn on_message(
        &mut self,
        message: M,
        ctx: &mut Context<'_, Self>,
    ) -> impl Future<Output = Result<(), Failure>> + Send;
}

/// Handles the answer of an entity of type `T` to the request `R`. [`Context::ask`] has an example.
#[diagnostic::on_unimplemented(
    message = "`{Self}` lists the reply of `{T}` to `{R}`, but has no handler for it",
    note = "write `impl OnReply<{T}, {R}> for {Self}`"
)]
pub trait OnReply<T: Accepts<R>, R>: Durable {
    /// Takes the answer. Each `ask` gets exactly one.
    ///
    /// # Errors
    /// The handler is undone, and tried again later.
    fn on_reply(
        &mut self,
        answer: Answer<T, R>,
        ctx: &mut Context<'_, Self>,
    ) -> impl Future<Output = Result<(), Failure>> + Send;
}

/// What has become of an [`ask`](Context::ask).
#[non_exhaustive]
pub struct Answer<T: Accepts<R>, R> {
    /// The key of the entity that was asked.
    pub key: String,
    /// What it was asked.
    pub request: R,
    /// Its reply, or why there is none.
    pub result: Result<<T as Accepts<R>>::Reply, AskError<T::Error>>,
}

/// Handles the result of an effect. [`Context::effect`] has an example.
#[diagnostic::on_unimplemented(
    message = "`{Self}` lists the effect `{F}`, but has no handler for its result",
    note = "write `impl OnEffect<{F}> for {Self}`"
)]
pub trait OnEffect<F: Effect>: Durable {
    /// Takes the result. Each effect has exactly one. After an [`EffectError`], the effect may still have happened.
    ///
    /// # Errors
    /// The handler is undone, and tried again later. The effect is not repeated for that.
    fn on_effect(
        &mut self,
        effect: F,
        result: Result<F::Output, EffectError>,
        ctx: &mut Context<'_, Self>,
    ) -> impl Future<Output = Result<(), Failure>> + Send;
}

/// Handles a timer that is due. [`Context::set_timer`] has an example.
///
/// A timer fires only after the handler that set it has been committed. This handler may run more than once, even on a
/// node that has just lost the shard, but its changes are committed once.
#[diagnostic::on_unimplemented(
    message = "`{Self}` lists the timer `{T}`, but has no handler for it",
    note = "write `impl OnTimer<{T}> for {Self}`"
)]
pub trait OnTimer<T>: Durable {
    /// Takes the value with which the timer was set.
    ///
    /// # Errors
    /// The handler is undone, and the timer fires again after a minute.
    fn on_timer(
        &mut self,
        timer: T,
        ctx: &mut Context<'_, Self>,
    ) -> impl Future<Output = Result<(), Failure>> + Send;
}

impl<T: Accepts<R>, R> fmt::Debug for Answer<T, R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Answer")
            .field("from", &T::at(&self.key))
            .field("to", &T::NAME)
            .finish_non_exhaustive()
    }
}
