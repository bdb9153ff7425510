//! Observes the cluster during a run: the variables of conditions, snapshots, waits, and the frames of a live view.

pub(crate) mod live;
mod monitor;
pub(super) mod snapshot;
mod waits;

pub(crate) use monitor::{Monitor, Unmet};
