//! The functions of the effects, which note their attempts.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;

use parking_lot::Mutex;
use regatta_entities::EffectAttempt;
use regatta_entities::typed::Durable;
use tokio::time::{Instant, sleep};

use super::pad::{Mail, Text, Webhook};
use crate::kind::Hosting;

/// The idempotency key of each attempt, and when it began.
pub(crate) type Attempts = Arc<Mutex<Vec<(String, Instant)>>>;

/// A host needs a function for each effect that its entity lists. A test that looks at the attempts replaces the function.
pub(crate) fn with_effects<E: Durable>(hosting: Hosting<E>) -> Hosting<E> {
    let unseen = &Attempts::default();
    with_mail(with_webhooks(with_texts(hosting, unseen), unseen), unseen)
}

pub(crate) fn with_mail<E: Durable>(hosting: Hosting<E>, attempts: &Attempts) -> Hosting<E> {
    let attempts = attempts.clone();
    hosting.effect(move |mail: Mail, attempt: EffectAttempt| {
        attempts.lock().push((attempt.idempotency_key().to_owned(), Instant::now()));
        async move {
            match mail {
                Mail::FailsUntil(number) if attempt.number() < number => {
                    return Err(format!("no mail for {}", attempt.key()));
                }
                Mail::Pauses(pause) if attempt.number() == 1 => {
                    attempt.retry_after(pause);
                    return Err("try later".to_owned());
                }
                Mail::GivesUp => {
                    attempt.give_up();
                    return Err("no such address".to_owned());
                }
                Mail::FailsUntil(_) | Mail::Pauses(_) => {}
                Mail::Takes(time) => sleep(time).await,
            }
            Ok(attempt.number())
        }
    })
}

/// The attempts of these have the key of their entity in the place of their own.
pub(crate) fn with_webhooks<E: Durable>(hosting: Hosting<E>, attempts: &Attempts) -> Hosting<E> {
    let attempts = attempts.clone();
    hosting.effect(move |Webhook(time), attempt: EffectAttempt| {
        attempts.lock().push((attempt.key().to_owned(), Instant::now()));
        async move {
            sleep(time).await;
            Ok::<_, Infallible>(())
        }
    })
}

pub(crate) fn with_texts<E: Durable>(hosting: Hosting<E>, attempts: &Attempts) -> Hosting<E> {
    let attempts = attempts.clone();
    hosting.effect(move |Text, attempt: EffectAttempt| {
        attempts.lock().push((attempt.idempotency_key().to_owned(), Instant::now()));
        async { Ok::<_, Infallible>(()) }
    })
}

/// The numbers of the attempts so far, and of their keys.
pub(crate) fn take_counts(attempts: &Attempts) -> [usize; 2] {
    let all = std::mem::take(&mut *attempts.lock());
    [all.len(), all.into_iter().map(|(key, _)| key).collect::<BTreeSet<_>>().len()]
}
