//! The nodes of a run, the same for every backend. `nodes` has their state, and each other file one kind of change to it.

mod conditions;
mod containers;
mod life;
mod network;
mod nodes;
mod rescue;
mod trust;

pub(crate) use conditions::Condition;
pub(crate) use containers::KeptNode;
pub(crate) use nodes::{Cluster, index_of};
pub(crate) use trust::Standing;
