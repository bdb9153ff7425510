//! Names that the whole cluster sees.
//!
//! | File | Its one job |
//! |---|---|
//! | `global` | registers processes under global names |
//! | `server` | the name of a server that is started under it |
//! | `exchange` | waits until peers and this node know each other's names |
//! | `loss` | what happens to a process that loses one |
//! | `confirmed` | names that a majority confirms |
//! | `unique`, `candidate` | cluster singletons; the process that runs one when its node may |

mod candidate;
pub(super) mod confirmed;
mod exchange;
mod global;
mod loss;
mod server;
mod unique;

pub(super) use exchange::REFRESH_MAX;
pub(super) use server::register_server;
