//! What a program implements, and what its handlers can do.
//!
//! | File | Its one job |
//! |---|---|
//! | `output` | what a handler has put into the outbox |
//! | `reply` | the reply to a message, or the result of an effect |
//! | `effect`, `projection` | work outside of the entity; a table that follows the feed |

mod effect;
pub(crate) mod new_ids;
mod output;
mod projection;
mod reply;

pub(crate) use effect::{AfterFailure, AnyEffect};
pub use effect::{Effect, EffectAttempt, EffectError, Rate};
pub(crate) use output::{Event, Output};
pub(crate) use projection::AnyProjection;
pub use projection::Projection;
pub use reply::{StoredReply, answer, unlisted_reply};

pub(crate) use crate::typed::context::Extensions;
pub use crate::typed::durable::StoredState;
pub(crate) use crate::typed::forms::{AnyReply, AnyRequest};
pub(crate) use crate::typed::{Accepts, Answer, AskError, Context, Durable, Failure};
