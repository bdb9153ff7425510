//! A count with its noun.

use std::fmt::Display;

/// The count and the noun, in the plural unless the count is 1: `1 node`, `2 nodes`, `0 processes`.
#[must_use]
pub fn plural<N: Display + PartialEq + From<u8>>(count: N, noun: &str) -> String {
    let ending = if count == N::from(1) {
        ""
    } else if noun.ends_with('s') {
        "es"
    } else {
        "s"
    };
    format!("{count} {noun}{ending}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_is_singular() {
        assert_eq!(plural(1_usize, "node"), "1 node");
        assert_eq!(plural(0_u64, "node"), "0 nodes");
        assert_eq!(plural(2_u32, "process"), "2 processes");
    }
}
