//! Drills of the requests of attach, which an operator sends to nodes of the drill.

pub(super) mod operations;
pub(super) mod processes;
pub(super) mod status;
pub(super) mod tables;
pub(super) mod traces;
