//! Work that an entity has done outside of itself.

use std::fmt::Display;
// Unlike that of `parking_lot`, this lock leaves `EffectAttempt` unwind safe.
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::future::BoxFuture;
use regatta::server::{Codec, Message};
use thiserror::Error;

use crate::placement::is_kind;
use crate::time::FOREVER;

/// Something to do outside of an entity, such as a mail or a payment. A handler [requests](crate::typed::Context::effect) it,
/// and a function that the [service](crate::typed::Service::effect) was given does it, while the entity goes on.
///
/// An effect runs at least once unless its [deadline](Self::DEADLINE) passes first. Effects have no order.
///
/// An attempt that returns an error, panics or passes the timeout is
/// repeated after a pause, which doubles from about a second to a minute. It can [choose that pause](EffectAttempt::retry_after),
/// or [give up](EffectAttempt::give_up). The entity gets exactly one result.
///
/// A node that leaves lets its running attempts finish, and passes each result to the entity's new owner. Without a result, that
/// owner repeats the attempt 5 s after the deadline of `leave` or the timeout, whichever is earlier, and at most 100 s after the
/// move. The deadline of `leave` does not count if the entity moved before its node began to leave.
///
/// ```
/// # use regatta_entities::{Effect, EffectAttempt, typed::Service};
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
/// let service = Service::new().effect(send_receipt);
/// ```
pub trait Effect: Message {
    /// Tells these effects from others in the store: 1 to 64 of `a-z`, `0-9`, `-` and `_`.
    const NAME: &'static str;

    /// How long one attempt may take. It is dropped then.
    const TIMEOUT: Duration = Duration::from_secs(30);

    /// No attempt begins later than this after the request, not even the first. The entity gets an [`EffectError`] instead.
    const DEADLINE: Duration = Duration::from_secs(24 * 3_600);

    /// How many attempts run at a time, for one kind on one node. At least 1.
    ///
    /// The keys take turns. A quarter of the places, rounded up, is kept for keys that have no attempt running.
    const CONCURRENCY: usize = 16;

    /// How often attempts may begin in the whole cluster, for all kinds together. They are spaced evenly. By default there is no limit.
    ///
    /// The limit holds through crashes. To enforce it, the nodes must reach their roster, or a majority if they have no roster.
    /// While they cannot, the attempts of this type wait.
    const RATE: Option<Rate> = None;

    /// What an attempt that succeeds tells the entity. It may be as large as a state.
    type Output: Message;
}

/// The [rate](Effect::RATE) of an effect type.
///
/// ```
/// # use regatta_entities::{Effect, Rate};
/// # #[derive(serde::Serialize, serde::Deserialize)]
/// # struct Mail;
/// impl Effect for Mail {
///     const NAME: &'static str = "mail";
///     const RATE: Option<Rate> = Some(Rate::per_second(50));
///     type Output = ();
/// }
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rate {
    /// The time from one attempt to the next.
    pub(crate) interval: Duration,
}

impl Rate {
    /// So many attempts in each `period`.
    ///
    /// # Panics
    /// If `attempts` is 0.
    #[must_use]
    pub const fn new(attempts: u32, period: Duration) -> Self {
        Self { interval: period.checked_div(attempts).expect("a rate allows at least one attempt") }
    }

    /// So many attempts in each second.
    ///
    /// # Panics
    /// If `attempts` is 0.
    #[must_use]
    pub const fn per_second(attempts: u32) -> Self {
        Self::new(attempts, Duration::from_secs(1))
    }
}

/// One run of an [`Effect`].
#[derive(Debug, Clone)]
pub struct EffectAttempt {
    pub(crate) idempotency_key: String,
    pub(crate) key: String,
    pub(crate) number: u32,
    pub(crate) after_failure: Arc<Mutex<AfterFailure>>,
}

/// What follows an attempt that fails.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) enum AfterFailure {
    #[default]
    BackOff,
    Pause(Duration),
    GiveUp,
}

impl EffectAttempt {
    /// What all attempts of this effect have, and no other: the key that the entity has
    /// [given it](crate::typed::Context::effect_with_key), or else 32 hexadecimal digits. Give it to the service that you call.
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

    /// If this attempt fails, the next one follows after `pause`, such as that of HTTP's `Retry-After`. If that would be after
    /// the [deadline](Effect::DEADLINE), the entity gets the error at once.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use regatta_entities::EffectAttempt;
    /// # async fn post(_key: &str) -> u16 { 200 }
    /// async fn notify(attempt: EffectAttempt) -> Result<(), String> {
    ///     let status = post(attempt.idempotency_key()).await;
    ///     match status {
    ///         200 => return Ok(()),
    ///         429 => attempt.retry_after(Duration::from_secs(30)),
    ///         400..500 => attempt.give_up(),
    ///         _ => {}
    ///     }
    ///     Err(format!("the service has answered {status}"))
    /// }
    /// ```
    pub fn retry_after(&self, pause: Duration) {
        self.set_after_failure(AfterFailure::Pause(pause));
    }

    /// If this attempt fails, no other follows, and the entity gets its error. See [`retry_after`](Self::retry_after) for an example.
    pub fn give_up(&self) {
        self.set_after_failure(AfterFailure::GiveUp);
    }

    pub(crate) fn after_failure(&self) -> AfterFailure {
        *self.after_failure.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn set_after_failure(&self, next: AfterFailure) {
        *self.after_failure.lock().unwrap_or_else(PoisonError::into_inner) = next;
    }
}

/// No attempt of an [`Effect`] is known to have succeeded: its deadline has passed, an attempt has given up, or an operator has
/// cancelled it. One may have had its effect all the same.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("the effect was given up, and may have happened: {reason}")]
pub struct EffectError {
    pub(crate) reason: String,
    pub(crate) is_cancelled: bool,
}

impl EffectError {
    /// Why the last attempt has failed.
    #[must_use]
    pub fn reason(&self) -> &str {
        &self.reason
    }

    /// Whether an operator has cancelled the effect.
    #[must_use]
    pub const fn is_cancelled(&self) -> bool {
        self.is_cancelled
    }
}

/// An [`Effect`] of any type, with its function.
pub(crate) struct AnyEffect {
    pub(crate) name: &'static str,
    pub(crate) timeout: Duration,
    pub(crate) deadline: Duration,
    pub(crate) concurrency: usize,
    pub(crate) rate: Option<Rate>,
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
            concurrency: F::CONCURRENCY.min(CONCURRENCY_MAX),
            rate: F::RATE,
            run,
        }
    }
}

/// A larger number, such as `usize::MAX` for no limit, counts as this one, which can be multiplied.
const CONCURRENCY_MAX: usize = 1 << 20;
