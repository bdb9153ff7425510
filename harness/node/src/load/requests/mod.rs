//! Loads whose requests go through a client. Each request is a future on the executor of the node that sends.
//!
//! | File | Its one job |
//! |---|---|
//! | `requester` | numbers each request, draws its key, and makes it within its time |
//! | `hindered` | counts what the generator has done to requests |
//! | `keys` | uniform and skewed keys |
//! | `http` | the client for HTTP |
//! | `stopwatch` | the times of the named requests within one operation |
//! | `closed`, `open` | when requests begin, and which of them are measured |
//!
//! A request that fails counts as lost, however quickly it has failed.
//!
//! The generator must not pass for the service. What it allocates for a request is not counted, and a request that it holds back
//! or sends to another node is reported as a hindrance.

pub(super) mod closed;
mod hindered;
mod http;
mod keys;
pub(super) mod open;
mod requester;
mod stopwatch;

pub(super) use hindered::Hindered;
pub use http::{RequestTotal, RequestTotals, WrongBody};
pub(super) use http::{RowsError, connections};
pub(crate) use requester::{LoadStates, Requester};
