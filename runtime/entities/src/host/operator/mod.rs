//! What an operator sees of a host, and can do to it.
//!
//! | File | Its one job |
//! |---|---|
//! | `requests` | answers the prompt |
//! | `report` | metrics and findings |
//! | `waiting` | lists the messages, effects and timers that wait |
//! | `server` | runs the [operations](crate::operation) that callers ask for |
//! | `retry`, `cancel`, `erase` | those operations |
//! | `editor` | changes the rows of a shard beside its entities and effects |

pub(crate) mod cancel;
pub(crate) mod editor;
pub(crate) mod erase;
pub(crate) mod report;
pub(crate) mod requests;
pub(crate) mod retry;
pub(crate) mod server;
pub(crate) mod waiting;
