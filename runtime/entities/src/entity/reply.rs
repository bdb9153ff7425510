//! The reply to a message, or the result of an effect.

use std::sync::OnceLock;

use regatta::server::{Codec, CodecError, Message};
use serde::de::DeserializeOwned;
use serde_bytes::ByteBuf;

use super::{Accepts, Answer, AnyReply, AnyRequest, AskError, Context, Effect, EffectError, Failure};
use crate::outbox::Address;

/// The reply to an [`ask`](Context::ask), or the result of an [`effect`](Context::effect), each with its request.
///
/// No reply is lost by mistake: if no handler takes it, or it cannot be decoded, it fails as any message can, and is parked in the
/// end. Only an effect's `Ok(())` and a cancellation need no handler.
#[derive(Debug)]
pub struct StoredReply {
    /// The kind of its sender.
    kind: String,
    request: Vec<u8>,
    reply: Result<ByteBuf, String>,
    is_cancellation: bool,
    /// Set when it is decoded for a handler.
    decoded: OnceLock<Result<(), CodecError>>,
}

impl StoredReply {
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

    /// Whether a handler need not read it.
    fn is_dispensable(&self) -> bool {
        match &self.reply {
            Ok(output) => self.effect().is_some() && Codec::Cbor.decode::<()>(output).is_ok(),
            Err(_) => self.is_cancellation,
        }
    }

    /// Fails if it was decoded in vain.
    pub(crate) fn check_readable(&self) -> Result<(), String> {
        match self.decoded.get() {
            Some(Err(error)) => Err(format!("cannot read the reply of `{}`: {error}", self.kind)),
            _ => Ok(()),
        }
    }

    fn decode<Q: Message, R: DeserializeOwned>(&self) -> Option<(Q, Result<R, EffectError>)> {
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

/// The stored reply, if it is that of a `T` to an `R`.
pub fn answer<E, T: Accepts<R>, R>(
    stored: &StoredReply,
    ctx: &Context<'_, E>,
) -> Result<Option<Answer<T, R>>, Failure> {
    let decoded = (stored.kind == T::KIND).then(|| stored.decode::<AnyRequest<T>, AnyReply<T>>()).flatten();
    let Some((any, reply)) = decoded else { return Ok(None) };
    let Some(request) = T::unwrap(any.request) else { return Ok(None) };

    let mismatch = || Failure::new(format_args!("the reply to `{}` is that of another request", T::NAME));
    let result = match reply {
        Ok(reply) => reply.into_result().ok_or_else(mismatch)?.map_err(AskError::Rejected),
        Err(_) => Err(AskError::Cancelled),
    };
    let key = ctx.sender.map(|sender| sender.key.to_owned()).unwrap_or_default();
    Ok(Some(Answer { key, request, result }))
}

/// Fails, unless the host will fail with a better reason, or the reply tells nothing.
pub fn unlisted_reply(stored: &StoredReply) -> Result<(), Failure> {
    if stored.check_readable().is_err() || stored.is_dispensable() {
        return Ok(());
    }
    let (section, name) = stored.effect().map_or(("replies", &*stored.kind), |effect| ("effects", effect));
    Err(Failure::new(format_args!(
        "it has no handler for this answer of `{name}`; list one under `{section}`"
    )))
}
