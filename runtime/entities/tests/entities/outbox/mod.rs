//! The outbox with real stores and nodes. Its drills and its faults are in `simulated`.

pub(crate) mod contract;
mod hosts;
mod locks;
mod processes;
mod released;
mod sql;
