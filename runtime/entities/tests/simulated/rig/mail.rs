//! The function of the effect `mail`, which notes its attempts.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use regatta_entities::{EffectAttempt, EntitiesBuilder};
use tokio::time::{Instant, sleep};

use super::pad::{Mail, Pad};

/// The idempotency key of each attempt, and when it began.
pub(crate) type Attempts = Arc<Mutex<Vec<(String, Instant)>>>;

pub(crate) fn with_mail(builder: EntitiesBuilder<Pad>, attempts: &Attempts) -> EntitiesBuilder<Pad> {
    let attempts = attempts.clone();
    builder.effect(move |mail: Mail, attempt: EffectAttempt| {
        attempts.lock().push((attempt.idempotency_key().to_owned(), Instant::now()));
        async move {
            match mail {
                Mail::FailsUntil(number) if attempt.number() < number => {
                    return Err(format!("no mail for {}", attempt.key()));
                }
                Mail::FailsUntil(_) => {}
                Mail::Takes(time) => sleep(time).await,
            }
            Ok(attempt.number())
        }
    })
}

/// The numbers of the attempts so far, and of their keys.
pub(crate) fn take_counts(attempts: &Attempts) -> [usize; 2] {
    let all = std::mem::take(&mut *attempts.lock());
    [all.len(), all.into_iter().map(|(key, _)| key).collect::<BTreeSet<_>>().len()]
}
