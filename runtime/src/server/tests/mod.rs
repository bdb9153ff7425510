//! Tests of servers within a node. For calls between nodes, see `runtime/tests/cluster/calls.rs`.

mod calls;
mod codec;
mod later;
mod life;
mod world;
