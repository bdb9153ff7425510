//! What the hosts of a kind ask each other.

pub(crate) mod blocked;
pub(crate) mod clocks;
pub(crate) mod cycles;
pub(crate) mod peer_server;
pub(crate) mod reach;
