//! Earlier public names, hidden and deprecated, so that programs written against a release keep compiling.
//! `docs/UPGRADE-OLD.md` lists what Rust cannot alias.
//!
//! | File | Its one job |
//! |---|---|
//! | `paths` | types, constants and modules; the module that had them re-exports them |
//! | `variants` | variants of enums, as associated constants and functions |
//! | `driver` | the network loop, for an engine of the program's own |

mod driver;
mod paths;
mod variants;

pub(crate) use paths::*;
