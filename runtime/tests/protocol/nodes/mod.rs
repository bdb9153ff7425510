//! Complete nodes on one thread, through the public API.
//!
//! Virtual time moves in whole milliseconds, and only when all nodes are idle. So a test can compare counters and times
//! exactly, and can wait for minutes. Each test runs with a few fixed seeds, and a failure names its seed.

mod processes;
mod world;

mod access;
mod applications;
mod attach;
mod calls;
mod children;
mod conflicts;
mod dials;
mod discovery;
mod limits;
mod members;
mod quorums;
mod rates;
mod restarts;
mod rosters;
mod sends;
mod topics;
mod trust;
mod waiting;
