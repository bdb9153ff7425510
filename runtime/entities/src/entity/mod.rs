//! What a program implements, and what its handlers can do.
//!
//! | File | Its one job |
//! |---|---|
//! | `durable` | the state of an entity, and its address |
//! | `traits`, `errors` | one trait for each thing that an entity takes; how a handler ends without a reply |
//! | `list`, `dispatch`, `unlisted` | the macro `handlers!`, what its code calls, and what improves the compiler's messages |
//! | `context`, `output`, `new_ids` | what a handler can do, what it leaves for others, and the ids that it draws |
//! | `reply` | the reply to a message, or the result of an effect |
//! | `earlier`, `forms` | reads what the former trait `Entity` has stored |
//! | `effect`, `projection` | work outside of the entity; a table that follows the feed |

mod context;
mod dispatch;
mod durable;
mod earlier;
mod effect;
mod errors;
mod forms;
mod list;
pub(crate) mod new_ids;
mod output;
mod projection;
mod reply;
mod traits;
mod unlisted;

pub use context::Context;
pub(crate) use context::Extensions;
pub use dispatch::{StoredTimer, check_sender, ended};
pub use durable::{Address, Durable, StoredState};
pub(crate) use earlier::clash_of_forms;
pub use earlier::{Earlier, EarlierForm, Upgraded, into_request};
pub(crate) use effect::{AfterFailure, AnyEffect};
pub use effect::{Effect, EffectAttempt, EffectError, Rate};
pub use errors::{AskError, Failure, Never, RequestError, Stop};
pub(crate) use forms::{AnyReply, AnyRequest};
pub use list::{
    Accepts, Awaits, Callable, CannotReject, Handlers, HasEarlierForm, Runs, Schedules, Viewable, are_names,
};
pub(crate) use output::{Event, Output};
pub(crate) use projection::AnyProjection;
pub use projection::Projection;
pub use reply::{StoredReply, answer, unlisted_reply};
pub use traits::{Answer, Handle, OnEffect, OnMessage, OnReply, OnTimer, View};
