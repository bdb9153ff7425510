//! Observes the cluster during a run: the variables of conditions, snapshots, waits, and the frames of a live view.

mod changes;
mod detection;
mod entries;
pub(crate) mod live;
mod monitor;
mod received;
pub(super) mod snapshot;
mod views;
mod waits;

pub(crate) use monitor::{Monitor, Unmet};
pub(crate) use views::Views;
