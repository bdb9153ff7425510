//! The outbox with real stores and nodes. Its drills and its faults are in `simulated`.

pub(crate) mod contract;
mod joint;
mod wallets;

mod crashes;
mod erasure;
mod hosts;
mod identity;
mod isolation;
mod locks;
mod metrics;
mod neighbours;
mod outages;
mod processes;
mod rate;
mod released;
mod restore;
mod rights;
mod rollout;
mod row_counts;
mod sql;
mod tables;
mod transfer;
mod upkeep;
mod upserts;
