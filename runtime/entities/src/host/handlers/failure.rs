//! Runs code of the program, and says why it has failed.

use std::any::Any;
use std::panic::AssertUnwindSafe;

use futures_util::FutureExt;
use regatta::always;

use crate::entity::Failure;
use crate::host::terms::job::ActiveEntity;
use crate::host::terms::spans;
use crate::protocol::Answer;

/// Why a handler counts for nothing.
pub(crate) enum Undone {
    /// The entity is at fault.
    Failed(String),
    /// The store has failed, with this error.
    Store(String),
    /// It would add to a backlog that is full.
    Backlog,
}

impl From<String> for Undone {
    fn from(reason: String) -> Self {
        Self::Failed(reason)
    }
}

impl From<Failure> for Undone {
    fn from(failure: Failure) -> Self {
        Self::Failed(format!("has failed: {failure}"))
    }
}

impl From<Undone> for Answer {
    fn from(undone: Undone) -> Self {
        match undone {
            Undone::Failed(reason) => Self::Failed(reason),
            Undone::Store(error) => Self::Store(error),
            Undone::Backlog => Self::Overloaded,
        }
    }
}

/// Runs a handler. A failure or a panic becomes a sentence about the entity, and is counted.
pub(crate) fn guarded<T>(
    entity: &ActiveEntity,
    work: impl Future<Output = Result<T, Undone>>,
) -> impl Future<Output = Result<T, Undone>> {
    caught(work).map(|result| match result {
        Err(reason) | Ok(Err(Undone::Failed(reason))) => Err(Undone::Failed(failure(entity, &reason))),
        Ok(result) => result.inspect_err(|_| spans::note_failure()),
    })
}

/// Turns a panic into the end of a sentence.
pub(crate) fn caught<T>(work: impl Future<Output = T>) -> impl Future<Output = Result<T, String>> {
    AssertUnwindSafe(work).catch_unwind().map(|result| {
        result.map_err(|panic| {
            // The harness knows this name, and reports the place of the panic instead of this line.
            always!(false, "no entity panics", "{}", message(&*panic));
            format!("has panicked: {}", message(&*panic))
        })
    })
}

/// Counts a failure, and returns the sentence for its caller.
pub(crate) fn failure(entity: &ActiveEntity, reason: &str) -> String {
    let host = &entity.term.host;
    let text = format!("the {} `{}` {}", host.kind, entity.key, shortened(reason));
    host.health.note_failure(&text);
    spans::note_failure();
    text
}

pub(crate) fn shortened(reason: &str) -> &str {
    &reason[..reason.floor_char_boundary(REASON_BYTES_MAX)]
}

fn message(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref().copied()).unwrap_or("without a message")
}

/// A reason is stored with its work and shown in findings, so a panic with a large text must not fill those.
const REASON_BYTES_MAX: usize = 1_024;
