//! The reply to a message, or the result of an effect.

use std::sync::OnceLock;

use regatta::server::{Codec, CodecError, Message};
use serde_bytes::ByteBuf;

use super::{Effect, EffectError, Entity};
use crate::outbox::Address;

/// The reply to an [`ask`](crate::EntityContext::ask), or the result of an [`effect`](crate::EntityContext::effect), each with
/// its request.
///
/// No reply is lost by mistake: if [`Entity::reply`] does not read it, or it cannot be decoded, it fails as any message can,
/// and is parked in the end. Only an effect's `Ok(())` and a cancellation need not be read.
///
/// ```
/// # use regatta_entities::{Entity, EntityContext, StoredReply};
/// # use serde::{Deserialize, Serialize};
/// # #[derive(Serialize, Deserialize)]
/// # struct Debit(u64);
/// # #[derive(Default, Serialize, Deserialize)]
/// # struct Wallet;
/// # impl Entity for Wallet {
/// #     const KIND: &'static str = "wallet";
/// #     type Call = Debit;
/// #     type Reply = bool;
/// #     async fn call(&mut self, _: Debit, _: &mut EntityContext<'_>) -> bool { true }
/// # }
/// #[derive(Default, Serialize, Deserialize)]
/// struct Ticket {
///     paid_cents: u64,
/// }
///
/// impl Entity for Ticket {
/// #   const KIND: &'static str = "ticket";
/// #   type Call = String;
/// #   type Reply = ();
///     async fn call(&mut self, buyer: String, ctx: &mut EntityContext<'_>) {
///         ctx.ask::<Wallet>(&buyer, Debit(1_500));
///     }
///
///     async fn reply(&mut self, reply: &StoredReply, _: &mut EntityContext<'_>) {
///         if let Some((Debit(cents), true)) = reply.of::<Wallet>() {
///             self.paid_cents += cents;
///         }
///     }
/// }
/// ```
#[derive(Debug)]
pub struct StoredReply {
    /// The kind of its sender.
    kind: String,
    request: Vec<u8>,
    reply: Result<ByteBuf, String>,
    is_cancellation: bool,
    /// Set when the handler reads it.
    decoded: OnceLock<Result<(), CodecError>>,
}

impl StoredReply {
    /// The request and its reply, if an entity of type `E` has replied. [`sender`](crate::EntityContext::sender) has its key.
    pub fn of<E: Entity>(&self) -> Option<(E::Call, E::Reply)> {
        let (request, reply) = (self.kind == E::KIND).then(|| self.decode())??;
        Some((request, reply.ok()?))
    }

    /// The request, if an operator has dropped or cancelled an `ask` to an entity of type `E`, or has erased that entity. Unless it
    /// was erased, the entity has not handled the request. [`of`](Self::of) returns `None` then, and counts as reading it.
    pub fn of_cancelled<E: Entity>(&self) -> Option<E::Call> {
        let (request, _) =
            (self.kind == E::KIND && self.reply.is_err()).then(|| self.decode::<_, E::Reply>())??;
        Some(request)
    }

    /// The effect and its result, if it is an `F`.
    pub fn of_effect<F: Effect>(&self) -> Option<(F, Result<F::Output, EffectError>)> {
        (self.effect() == Some(F::NAME)).then(|| self.decode())?
    }

    pub(crate) fn new(
        kind: &str,
        request: Vec<u8>,
        reply: Result<ByteBuf, String>,
        is_cancellation: bool,
    ) -> Self {
        Self { kind: kind.to_owned(), request, reply, is_cancellation, decoded: OnceLock::new() }
    }

    /// The name of the effect, if it is the result of one.
    pub(crate) fn effect(&self) -> Option<&str> {
        self.kind.strip_prefix(Address::EFFECT)
    }

    pub(crate) fn kind(&self) -> &str {
        &self.kind
    }

    /// Whether the handler has tried to read it, in vain.
    pub(crate) fn is_unreadable(&self) -> bool {
        self.decoded.get().is_some_and(Result::is_err)
    }

    /// Whether a handler need not read it.
    pub(crate) fn is_dispensable(&self) -> bool {
        match &self.reply {
            Ok(output) => self.effect().is_some() && Codec::Cbor.decode::<()>(output).is_ok(),
            Err(_) => self.is_cancellation,
        }
    }

    /// Fails unless the handler has got what this says.
    pub(crate) fn check_read(&self) -> Result<(), String> {
        let kind = &self.kind;
        match (self.decoded.get(), &self.reply) {
            (Some(Ok(())), _) => Ok(()),
            (Some(Err(error)), _) => Err(format!("cannot read the reply of `{kind}`: {error}")),
            (None, _) if self.is_dispensable() => Ok(()),
            (None, Ok(_)) => Err(format!("does not read the reply of `{kind}` in `Entity::reply`")),
            (None, Err(reason)) => {
                Err(format!("does not read in `Entity::reply` that `{kind}` has failed: {reason}"))
            }
        }
    }

    fn decode<Q: Message, R: Message>(&self) -> Option<(Q, Result<R, EffectError>)> {
        let decoded = Codec::Cbor.decode(&self.request).and_then(|request| match &self.reply {
            Ok(reply) => Ok((request, Ok(Codec::Cbor.decode_lenient(reply)?))),
            Err(reason) => {
                Ok((request, Err(EffectError { reason: reason.clone(), is_cancelled: self.is_cancellation })))
            }
        });
        self.decoded.get_or_init(|| decoded.as_ref().map(|_| ()).map_err(CodecError::clone));
        decoded.ok()
    }
}
