//! How a handler ends without a reply, and what its caller is told.

use std::error::Error;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::error::EntityError;

/// Why a handler is undone.
///
/// | The handler | [`call`](crate::typed::Client::call) | [`call_once`](crate::typed::Client::call_once) | [`ask`](super::Context::ask) |
/// |---|---|---|---|
/// | rejects the request | the caller gets the error | the same, and so does each repeat | the sender gets the error |
/// | fails, panics, or passes its `handler_timeout` | [`RequestError::NotDone`] | the same, and the id stays unused | it is tried again, and parked in the end |
///
/// `?` turns the handler's own error into a rejection. So keep passing trouble out of that type, and write
/// `.map_err(Stop::failed)?` for it. To keep the changes of a request that is refused, such as a count of wrong passwords, say so
/// in the reply instead.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Stop<E> {
    /// The answer to the request.
    Rejected(E),
    /// No answer: a later attempt may succeed.
    Failed(Failure),
}

impl<E> Stop<E> {
    /// A failure with this reason.
    pub fn failed(reason: impl fmt::Display) -> Self {
        Self::Failed(Failure::new(reason))
    }
}

impl<E> From<E> for Stop<E> {
    fn from(error: E) -> Self {
        Self::Rejected(error)
    }
}

/// Why a handler cannot do its work now. `?` makes one of any error.
///
/// The handler is undone. The log, `check` and `entity waiting` show the reason, and stored work is tried again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure(String);

impl Failure {
    /// A failure with this reason.
    pub fn new(reason: impl fmt::Display) -> Self {
        Self(reason.to_string())
    }
}

impl<E: Error> From<E> for Failure {
    fn from(error: E) -> Self {
        Self::new(error)
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Why a call has no reply.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RequestError<E> {
    /// The entity has answered with this error, and has changed nothing.
    #[error("{0}")]
    Rejected(E),
    /// The call has had no effect.
    #[error(transparent)]
    NotDone(EntityError),
    /// The call may have taken effect, or may still do so. Only [`call_once`](crate::typed::Client::call_once) is safe to repeat.
    #[error(transparent)]
    Unknown(EntityError),
}

impl<E> RequestError<E> {
    /// Whether the call may have changed the entity.
    pub const fn may_have_happened(&self) -> bool {
        matches!(self, Self::Unknown(_))
    }
}

impl<E> From<EntityError> for RequestError<E> {
    fn from(error: EntityError) -> Self {
        if error.may_have_happened() { Self::Unknown(error) } else { Self::NotDone(error) }
    }
}

/// Why an [`ask`](super::Context::ask) has no reply.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AskError<E> {
    /// The receiver has answered with this error, and has changed nothing.
    #[error("{0}")]
    Rejected(E),
    /// An operator has cancelled the request, so it was not done. Or an operator has erased its receiver, with all that it had done.
    #[error("an operator has cancelled the request")]
    Cancelled,
}

/// The error of a handler that rejects nothing, and the event of an entity that emits nothing. It has no value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Never {}
