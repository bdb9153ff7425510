//! Whether two encodings are the same state.
//!
//! A `Vec` and a `HashSet` are encoded alike, but only the order of the `Vec` is a value. A [`Digest`] knows the standard collections
//! that have no order. Any other type shows that it has none if the same bytes give it different orders.

use regatta::server::Codec;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::digest::Digest;

pub(super) fn is_same_state<T: Serialize + DeserializeOwned>(one: &[u8], other: &[u8]) -> bool {
    one == other
        || are_alike(one, other, |bytes| Digest::of(&Codec::Cbor.decode_lenient::<T>(bytes).ok()?).ok())
}

fn are_alike(one: &[u8], other: &[u8], read: fn(&[u8]) -> Option<Digest>) -> bool {
    let (Some(first), Some(second)) = (read(one), read(other)) else { return false };
    if first.content != second.content {
        return false;
    }

    let mut differences = first.orders;
    differences.retain(|place, order| second.orders.get(place) != Some(order));
    for _ in 0..TRIES {
        if differences.is_empty() {
            return true;
        }
        let Some(again) = read(one) else { return false };
        differences.retain(|place, order| again.orders.get(place) == Some(order));
    }
    false
}

/// A hash set of two elements repeats its order in about five tries of eight, and so in all of these less than once in 10^12 times.
const TRIES: usize = 64;

#[cfg(test)]
mod tests {
    use std::collections::{BinaryHeap, HashMap, HashSet};
    use std::hash::{BuildHasherDefault, DefaultHasher};

    use serde::Deserialize;
    use serde_json::{Value, json};

    use super::*;

    fn is_same_as<T: Serialize + DeserializeOwned>(one: impl Serialize, other: impl Serialize) -> bool {
        let [one, other] =
            [Codec::Cbor.encode(&one), Codec::Cbor.encode(&other)].map(|it| it.expect("an encoding"));
        assert!(Codec::Cbor.decode::<T>(&one).and(Codec::Cbor.decode::<T>(&other)).is_ok());
        is_same_state::<T>(&one, &other)
    }

    #[test]
    fn the_order_of_a_hash_table_or_a_heap_is_no_value() {
        type WithFixedHasher = HashSet<u32, BuildHasherDefault<DefaultHasher>>;
        assert!((1..200).all(|other| is_same_as::<WithFixedHasher>([0, other], [other, 0])));
        assert!((1..200).all(|_| is_same_as::<HashSet<Vec<u8>>>([[1, 2], [2, 1]], [[2, 1], [1, 2]])));
        assert!(is_same_as::<BinaryHeap<u8>>([3, 1, 2], [3, 2, 1]));
    }

    #[test]
    fn nor_is_it_if_the_type_of_the_table_is_hidden() {
        #[derive(Serialize, Deserialize)]
        struct Flat {
            #[serde(flatten)]
            rest: HashMap<String, u32>,
        }
        let pairs = || Vec::from_iter((0..200).map(|number| HashMap::from([("a", number), ("b", 0)])));
        assert!(is_same_as::<Vec<Flat>>(pairs(), pairs()));
    }

    #[test]
    fn any_other_order_is_a_value_also_beside_or_within_a_hash_set() {
        assert!(!is_same_as::<Vec<u8>>([30, 10, 20], [10, 20, 30]));
        assert!(!is_same_as::<Vec<Vec<u8>>>([[1, 2], [2, 1]], [[2, 1], [1, 2]]));
        assert!(!is_same_as::<(HashSet<u8>, Vec<u8>)>([[1, 2], [1, 2]], [[1, 2], [2, 1]]));
        assert!(!is_same_as::<HashSet<Vec<u8>>>([[1, 2], [3, 4]], [[2, 1], [3, 4]]));
        assert!(!is_same_as::<Vec<HashSet<u8>>>([[1, 2], [3, 4]], [[3, 4], [1, 2]]));
    }

    #[test]
    fn a_different_content_is_another_state() {
        assert!(!is_same_as::<HashSet<u8>>([1, 2], [1, 3]));
        assert!(!is_same_as::<HashMap<u8, u8>>(HashMap::from([(1, 2)]), HashMap::from([(2, 1)])));
        assert!(!is_same_as::<Result<u8, u8>>(Ok::<_, u8>(1), Err::<u8, _>(1)));
        assert!(!is_same_as::<Value>(json!({ "a": 1, "b": 2 }), json!({ "a": 2, "b": 1 })));
    }
}
