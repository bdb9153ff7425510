//! From a key to a shard, and from a shard to a node. There is no coordinator: each node computes both by itself.
//!
//! | File | Its one job |
//! |---|---|
//! | `hash` | the hashes, which never change |
//! | `layout` | the names by which nodes and clients find the shards of a kind |
//! | `plan` | which node asks for a free shard, and which node gives one up |

mod hash;
mod layout;
mod plan;

pub(crate) use hash::{bytes as bytes_hash, id_in_shard, mix, shard_of};
pub(crate) use layout::{
    Layout, SHARDS_MAX, balancer_name, clocks_group, followers_group, is_kind, operation_servers_group,
    peer_servers_group, projection_group, projection_prefix, query_servers_group, rate_name, readers_group,
    receivers_group, shard_name,
};
pub(crate) use plan::{Candidate, Plan};
