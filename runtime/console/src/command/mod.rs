//! The commands of the prompt.
//!
//! | File | Its commands |
//! |---|---|
//! | `syntax`, `console` | all of them: how they are written, and what carries them out |
//! | `check` | `check` |
//! | `nodes` | `nodes`, `connections`, `why-down` |
//! | `processes` | `ps`, `info`, `mailbox`, `tree` |
//! | `entries` | `names`, `groups` |
//! | `deadlocks`, `diff` | `deadlocks`, `diff` |
//! | `operate` | those that change something on one node |
//! | `forget` | `forget` |
//! | `entity/` | `entity` |

mod check;
mod console;
mod deadlocks;
mod diff;
pub(crate) mod entity;
mod entries;
mod forget;
pub(crate) mod nodes;
mod operate;
pub(crate) mod processes;
mod syntax;

pub use console::Console;
pub use syntax::Command;
