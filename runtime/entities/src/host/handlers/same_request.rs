//! Whether two encodings are the same request. A caller may repeat a request through another build, or with its maps in another order.

use regatta::server::{Codec, Message};

use super::cbor::Item;

/// Compares them as this build reads them, so a field that one of them lacks counts as its default.
pub(crate) fn is_same_request<T: Message>(one: &[u8], other: &[u8]) -> bool {
    let normal = |bytes: &[u8]| match Codec::Cbor.decode::<T>(bytes) {
        Ok(request) => Codec::Cbor.encode(&request).ok(),
        // A field that only a later build knows still tells two requests apart.
        Err(_) => Codec::Cbor.decode_lenient::<T>(bytes).ok().map(|_| bytes.to_vec()),
    };
    let (Some(one), Some(other)) = (normal(one), normal(other)) else { return false };
    Item::of(&one).is_some_and(|one| Some(one) == Item::of(&other))
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use serde::{Deserialize, Serialize};

    use super::*;

    #[derive(Serialize, Deserialize)]
    struct Old {
        cents: u64,
    }

    #[derive(Default, Serialize, Deserialize)]
    struct New {
        cents: u64,
        note: Option<String>,
        #[serde(default)]
        shares: HashMap<u32, (f64, Vec<u8>)>,
    }

    fn cbor(value: &impl Serialize) -> Vec<u8> {
        Codec::Cbor.encode(value).expect("it has an encoding")
    }

    #[test]
    fn a_new_field_counts_only_if_it_is_not_the_default() {
        let old = cbor(&Old { cents: 30 });
        assert!(is_same_request::<New>(&old, &cbor(&New { cents: 30, ..New::default() })));
        assert!(!is_same_request::<New>(&old, &cbor(&New { cents: 31, ..New::default() })));
        assert!(!is_same_request::<New>(
            &old,
            &cbor(&New { cents: 30, note: Some(String::new()), ..New::default() })
        ));
        assert!(!is_same_request::<New>(&[0xff], &[0xfe]));
    }

    #[test]
    fn a_field_that_this_build_does_not_know_counts() {
        let with = |note: &str| cbor(&New { cents: 30, note: Some(note.to_owned()), ..New::default() });
        assert!(is_same_request::<Old>(&with("tea"), &with("tea")));
        assert!(!is_same_request::<Old>(&with("tea"), &with("rum")));
        assert!(!is_same_request::<Old>(&with("tea"), &cbor(&Old { cents: 30 })));
    }

    #[test]
    fn the_order_of_a_map_does_not_count_and_that_of_a_list_does() {
        let with = |count: u32| {
            cbor(&New { shares: (0..count).map(|key| (key, (0.5, vec![1]))).collect(), ..New::default() })
        };
        assert!(is_same_request::<New>(&with(300), &with(300)));
        assert!(!is_same_request::<New>(&with(300), &with(299)));
        assert!(!is_same_request::<Vec<u32>>(&cbor(&vec![1, 2]), &cbor(&vec![2, 1])));
    }
}
