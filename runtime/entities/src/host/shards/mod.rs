//! The server of one shard.

pub(crate) mod opener;
pub(crate) mod release;
pub(crate) mod shard;
