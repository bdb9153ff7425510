//! Names that the whole cluster sees.
//!
//! | File | Its one job |
//! |---|---|
//! | `global` | registers processes under global names |
//! | `conflict` | what happens when two nodes register the same one |
//! | `confirmed` | names that a majority confirms |
//! | `unique` | cluster singletons |

pub mod confirmed;
pub mod conflict;
mod global;
mod unique;
