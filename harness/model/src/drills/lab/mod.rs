//! Runtimes and nodes that belong to one drill.
//!
//! They are tasks of the simulation's tokio runtime, so no fault of the file reaches them. Their time moves in whole
//! milliseconds, and only when all of them are idle. So a drill can compare counters and ages exactly.
//!
//! | File | Its one job |
//! |---|---|
//! | `site` | starts runtimes and nodes, and ends them with the drill |
//! | `network` | datagrams in memory |
//! | `processes` | the processes that many drills need |
//! | `requests` | requests of attach |

mod network;
mod processes;
mod requests;
mod site;

pub(super) use processes::{Clerk, Errand, Log, Recorder, idle, inside};
pub(super) use requests::{all_pages, query};
pub(super) use site::{Lab, calm, connect};
