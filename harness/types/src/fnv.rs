//! FNV-1a: a small hash, equal on every machine, that does not withstand an attacker.

/// The hash of no bytes.
pub const EMPTY: u64 = 0xcbf2_9ce4_8422_2325;

/// Continues `hash` with one more byte, or word.
#[must_use]
pub const fn add(hash: u64, word: u64) -> u64 {
    (hash ^ word).wrapping_mul(0x0100_0000_01b3)
}

/// Continues `hash` with `bytes`.
#[must_use]
pub fn add_all(hash: u64, bytes: impl IntoIterator<Item = u8>) -> u64 {
    bytes.into_iter().fold(hash, |hash, byte| add(hash, byte.into()))
}
