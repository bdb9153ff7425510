//! Names that the whole cluster sees.
//!
//! | File | Its one job |
//! |---|---|
//! | `global` | registers processes under global names |
//! | `conflict` | what happens when two nodes register the same one |
//! | `confirmed` | names that a majority confirms |
//! | `unique`, `candidate` | cluster singletons; the process that runs one when its node may |

mod candidate;
pub mod confirmed;
pub mod conflict;
mod global;
mod unique;
