//! What an operator sees of a host, and can do to it.

pub(crate) mod parked;
pub(crate) mod report;
pub(crate) mod requests;
