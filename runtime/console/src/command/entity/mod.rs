//! `entity`: works with entities by key, and with the messages, effects and timers that wait for them.
//!
//! | File | Its job |
//! |---|---|
//! | `syntax` | how the commands are written, and what carries each out |
//! | `key`, `selector` | the arguments that choose entities and waiting work |
//! | `hosts` | finds a node that can answer for a kind, also for a kind that no node hosts |
//! | `action` | waits for an action that may outlast one request |
//! | `show` | `show` |
//! | `keys` | `list`, `top` |
//! | `operate` | `call`, `stop`, `delete` |
//! | `waiting` | `waiting` |
//! | `parked` | `parked`, `drop`, and `retry` for parked messages |
//! | `work` | `retry --now`, `cancel` |
//! | `erase` | `erase` |
//! | `effects` | `pause`, `resume` |
//! | `projections` | `projections`, `rebuild` |

mod action;
mod effects;
mod erase;
mod hosts;
mod key;
mod keys;
mod operate;
mod parked;
mod projections;
mod selector;
mod show;
mod syntax;
#[cfg(test)]
mod tests;
mod waiting;
mod work;

pub(super) use key::Key;
#[cfg(feature = "top")]
pub(crate) use keys::busiest;
pub(super) use syntax::EntityCommand;
