//! The ids that an entity draws. Its first ids of each minute belong to its own shard, so that their entities are on its node.

use parking_lot::Mutex;
use regatta::Runtime;

use crate::placement::{bytes_hash, id_in_shard, shard_of};
use crate::record::WorkId;

/// What an entity in memory knows of the ids that it has drawn.
#[derive(Default)]
pub(crate) struct NewIds(Mutex<Drawn>);

#[derive(Default)]
struct Drawn {
    /// The low bits of the minute since 1970 that `near` counts for.
    minute: u8,
    near: u8,
    /// The low bits of the hash of the last id, until a message is sent to it.
    last: u32,
}

impl NewIds {
    /// An id for the entity with this key, whose kind has this many shards.
    pub(crate) fn draw(&self, runtime: &Runtime, key: &str, shards: u32) -> String {
        let mut drawn = self.0.lock();
        let minute = (runtime.clock().unix_us() / 60_000_000) as u8;
        if drawn.minute != minute {
            *drawn = Drawn { minute, ..Drawn::default() };
        }

        // Otherwise all descendants of one entity would share its shard.
        let is_child = key.len() == 32 && key.bytes().all(|digit| digit.is_ascii_hexdigit());
        let id = if drawn.near < NEAR_MAX && !is_child {
            drawn.near += 1;
            id_in_shard(unique_number(runtime), shard_of(key, shards), shards)
        } else {
            anywhere(runtime)
        };
        drawn.last = bytes_hash(id.as_bytes()) as u32;
        id
    }

    /// Whether this key is probably the last id, and has got no message yet.
    pub(crate) fn take_last(&self, key: &str) -> bool {
        let mut drawn = self.0.lock();
        let is_last = drawn.last == bytes_hash(key.as_bytes()) as u32;
        if is_last {
            drawn.last = 0;
        }
        is_last
    }
}

/// An id of any shard.
pub(crate) fn anywhere(runtime: &Runtime) -> String {
    format!("{:032x}", unique_number(runtime))
}

fn unique_number(runtime: &Runtime) -> u128 {
    let parts = [runtime.incarnation().raw(), runtime.new_reference().raw()].map(u64::to_be_bytes);
    WorkId::of(&[b"new id", &parts[0], &parts[1]]).number()
}

/// More than a person causes in a minute. The further children of a busy entity spread over all nodes.
const NEAR_MAX: u8 = 16;

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[tokio::test]
    async fn only_the_first_children_of_an_entity_share_its_shard() {
        let runtime = Runtime::new();
        let shards_of = |ids: &[String]| BTreeSet::from_iter(ids.iter().map(|id| shard_of(id, 64)));
        let draw = |key: &str, count| {
            let ids = NewIds::default();
            Vec::from_iter((0..count).map(|_| ids.draw(&runtime, key, 64)))
        };

        let children = draw("alice", 200);
        assert_eq!(shards_of(&children[..NEAR_MAX.into()]), [shard_of("alice", 64)].into());
        assert!(shards_of(&children).len() > 32);
        assert!(shards_of(&draw(&children[0], NEAR_MAX.into())).len() > 1);
    }

    #[tokio::test]
    async fn only_the_first_message_to_the_last_id_finds_it_new() {
        let ids = NewIds::default();
        let [earlier, last] = [(); 2].map(|()| ids.draw(&Runtime::new(), "alice", 64));
        assert_eq!([&earlier, &last, &last].map(|key| ids.take_last(key)), [false, true, false]);
    }
}
