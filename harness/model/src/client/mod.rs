//! The random client: processes that do the acts of a file, and record what they do and see. They make a few
//! checks themselves, and report those with `Stage::wrong`.
//!
//! Each `[[process]]` with the behaviour `player` is a *role*. One process after another plays it: when one has ended, the
//! next starts with the role's next act, or after a second. The first role on a node also starts the node's *witness*.

mod flood;
mod messages;
mod names;
mod patterns;
mod payload;
mod player;
mod role;
mod server;
mod spawn;
mod stage;
mod supervisor;
mod witness;

pub(crate) use role::play_role;
