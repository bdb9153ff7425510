//! Work that an entity has done outside of itself.

use std::fmt::Display;
use std::time::Duration;

use futures_util::future::BoxFuture;
use regatta::server::{Codec, Message};
use thiserror::Error;

use crate::placement::is_kind;
use crate::time::FOREVER;

/// Something to do outside of an entity, such as a mail or a payment. A handler [requests](crate::EntityContext::effect) it,
/// and a function that the [builder](crate::EntitiesBuilder::effect) was given does it, while the entity goes on.
///
/// An effect runs at least once unless its [deadline](Self::DEADLINE) passes first. Effects have no order.
///
/// An attempt that returns an error, panics or passes the timeout is
/// repeated after a pause, which doubles from about a second to a minute. So make a final answer, such as a declined card,
/// a part of the output. The entity gets exactly one result.
///
/// ```
/// # use regatta_entities::{Effect, EffectAttempt, EntitiesBuilder, Entity};
/// # async fn mail(_to: &str, _message_id: &str) -> std::io::Result<()> { Ok(()) }
/// #[derive(serde::Serialize, serde::Deserialize)]
/// struct Receipt {
///     to: String,
/// }
///
/// impl Effect for Receipt {
///     const NAME: &'static str = "receipt";
///     type Output = ();
/// }
///
/// async fn send_receipt(receipt: Receipt, attempt: EffectAttempt) -> std::io::Result<()> {
///     mail(&receipt.to, attempt.idempotency_key()).await
/// }
///
/// # fn with_receipts<Cart: Entity>(carts: EntitiesBuilder<Cart>) -> EntitiesBuilder<Cart> {
/// carts.effect(send_receipt)
/// # }
/// ```
pub trait Effect: Message {
    /// Tells these effects from others in the store: 1 to 64 of `a-z`, `0-9`, `-` and `_`.
    const NAME: &'static str;

    /// How long one attempt may take. It is dropped then.
    const TIMEOUT: Duration = Duration::from_secs(30);

    /// No attempt begins later than this after the request, not even the first. The entity gets an [`EffectError`] instead.
    const DEADLINE: Duration = Duration::from_secs(24 * 3_600);

    /// How many attempts run at a time, for one kind on one node. At least 1.
    const CONCURRENCY: usize = 16;

    /// What an attempt that succeeds tells the entity. It may be as large as a state.
    type Output: Message;
}

/// One run of an [`Effect`].
#[derive(Debug, Clone)]
pub struct EffectAttempt {
    pub(crate) idempotency_key: String,
    pub(crate) key: String,
    pub(crate) number: u32,
}

impl EffectAttempt {
    /// 32 hexadecimal digits that all attempts of this effect have, and no other. Give them to the service that you call.
    #[must_use]
    pub fn idempotency_key(&self) -> &str {
        &self.idempotency_key
    }

    /// The key of the entity that has requested the effect.
    #[must_use]
    pub fn key(&self) -> &str {
        &self.key
    }

    /// Its number, from 1. After a crash or a move of the entity, a number can occur again.
    #[must_use]
    pub const fn number(&self) -> u32 {
        self.number
    }
}

/// No attempt of an [`Effect`] has succeeded before its deadline. One may have had its effect all the same.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("the effect was given up, and may have happened: {reason}")]
pub struct EffectError {
    pub(super) reason: String,
}

impl EffectError {
    /// Why the last attempt has failed.
    #[must_use]
    pub fn reason(&self) -> &str {
        &self.reason
    }
}

/// An [`Effect`] of any type, with its function.
pub(crate) struct AnyEffect {
    pub(crate) name: &'static str,
    pub(crate) timeout: Duration,
    pub(crate) deadline: Duration,
    pub(crate) concurrency: usize,
    pub(crate) run: Run,
}

/// From the request to the output, both in CBOR.
type Run = Box<dyn Fn(&[u8], EffectAttempt) -> BoxFuture<'static, Result<Vec<u8>, String>> + Send + Sync>;

impl AnyEffect {
    pub(crate) fn new<F: Effect, R, X: Display>(
        run: impl Fn(F, EffectAttempt) -> R + Send + Sync + 'static,
    ) -> Self
    where
        R: Future<Output = Result<F::Output, X>> + Send + 'static,
    {
        const { assert!(is_kind(F::NAME), "the NAME of an effect has 1 to 64 of a-z, 0-9, `-` and `_`") };
        const { assert!(F::CONCURRENCY > 0, "the CONCURRENCY of an effect is at least 1") };

        let run: Run = Box::new(move |request, attempt| {
            let started = Codec::Cbor.decode(request).map(|effect| run(effect, attempt));
            Box::pin(async {
                let running = started.map_err(|error| format!("it cannot be decoded: {error}"))?;
                let output = running.await.map_err(|error| error.to_string())?;
                Codec::Cbor.encode(&output).map_err(|error| format!("its output cannot be encoded: {error}"))
            })
        });
        Self {
            name: F::NAME,
            timeout: F::TIMEOUT.min(FOREVER),
            deadline: F::DEADLINE,
            concurrency: F::CONCURRENCY,
            run,
        }
    }
}
