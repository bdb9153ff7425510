//! Keeps the tables of the outbox within their bounds.

pub(crate) mod expiry;
