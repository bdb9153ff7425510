//! The hashes of keys and nodes. Stores hold entities by shard, so these must give the same results in every release.

pub(crate) fn shard_of(key: &str, shards: u32) -> u32 {
    (text(key) % u64::from(shards)) as u32
}

pub(super) fn text(text: &str) -> u64 {
    bytes(text.as_bytes())
}

/// FNV-1a, mixed so that its low bits depend on all bytes.
pub(crate) fn bytes(bytes: &[u8]) -> u64 {
    mix(fnv(FNV_START, bytes))
}

/// 32 hexadecimal digits that belong to a shard. They are those of `id`, with the last eight counted up as far as that takes.
pub(crate) fn id_in_shard(id: u128, shard: u32, shards: u32) -> String {
    let mut text = format!("{:024x}", id >> u32::BITS);
    let start = fnv(FNV_START, text.as_bytes());
    let digits = |end: u32| -> [u8; 8] {
        std::array::from_fn(|place| b"0123456789abcdef"[(end >> (28 - 4 * place)) as usize & 15])
    };

    let mut end = id as u32;
    while mix(fnv(start, &digits(end))) % u64::from(shards) != u64::from(shard) {
        end = end.wrapping_add(1);
    }
    text.extend(digits(end).map(char::from));
    text
}

fn fnv(start: u64, bytes: &[u8]) -> u64 {
    bytes.iter().fold(start, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3))
}

/// The finaliser of SplitMix64.
pub(crate) const fn mix(mut value: u64) -> u64 {
    value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ (value >> 31)
}

const FNV_START: u64 = 0xcbf2_9ce4_8422_2325;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_stay_in_their_shards() {
        assert_eq!(["alice", "bob", "42", "grüße"].map(|key| shard_of(key, 256)), [92, 236, 2, 243]);
    }

    #[test]
    fn an_id_is_moved_into_any_shard_by_its_last_digits() {
        for (shard, shards) in [(0, 1), (63, 64), (17, 4_096)] {
            let id = id_in_shard(u128::MAX, shard, shards);
            assert_eq!((id.len(), shard_of(&id, shards)), (32, shard));
            assert!(id.starts_with(&"f".repeat(24)), "{id}");
        }
    }

    #[test]
    fn numbered_keys_spread_evenly() {
        let mut counts = [0; 256];
        for number in 0..256_000 {
            counts[shard_of(&format!("user-{number}"), 256) as usize] += 1;
        }
        assert!(counts.iter().all(|count| (850..1_150).contains(count)), "{counts:?}");
    }
}
