//! Reads the feed and the states, for any node or client.

pub(crate) mod feed;
pub(crate) mod query_server;
pub(crate) mod scan;
pub(crate) mod snapshot;
