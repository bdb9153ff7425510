//! The hashes of keys and nodes. Stores hold entities by shard, so these must give the same results in every release.

pub(crate) fn shard_of(key: &str, shards: u32) -> u32 {
    (text(key) % u64::from(shards)) as u32
}

pub(super) fn text(text: &str) -> u64 {
    bytes(text.as_bytes())
}

/// FNV-1a, mixed so that its low bits depend on all bytes.
pub(crate) fn bytes(bytes: &[u8]) -> u64 {
    mix(bytes
        .iter()
        .fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)))
}

/// The finaliser of SplitMix64.
pub(crate) const fn mix(mut value: u64) -> u64 {
    value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ (value >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_stay_in_their_shards() {
        assert_eq!(["alice", "bob", "42", "grüße"].map(|key| shard_of(key, 256)), [92, 236, 2, 243]);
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
