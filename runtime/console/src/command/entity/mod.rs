//! `entity`: works with entities by key.

mod hosts;
mod key;
mod keys;
mod operate;
mod parked;
mod show;
mod syntax;

pub(super) use key::Key;
pub(crate) use keys::busiest;
pub(super) use syntax::EntityCommand;
