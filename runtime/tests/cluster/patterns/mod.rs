//! Names, remote spawns and supervisors together, each pattern with 1 and 20 callers, on one worker and on several.
//!
//! A caller acts as soon as it has a reply or a `Down`. Times are asserted in `protocol/nodes/waiting.rs`.

mod names;
mod remote_children;
mod shutdown;
mod spawns;
mod world;
