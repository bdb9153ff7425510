//! Whether two encodings are the same request. A caller may repeat a request through another build, or with its maps in another order.

use regatta::server::{Codec, Message};

/// Compares them as this build reads them, so a field that one of them lacks counts as its default.
pub(crate) fn is_same_request<T: Message>(one: &[u8], other: &[u8]) -> bool {
    let normal = |bytes| {
        let encoded = Codec::Cbor.encode(&Codec::Cbor.decode::<T>(bytes).ok()?).ok()?;
        take_sorted(&mut &encoded[..])
    };
    normal(one).is_some_and(|one| Some(one) == normal(other))
}

/// Takes one item of CBOR (RFC 8949, section 3), and returns it with the entries of each map in order. The codec has bounded its depth.
fn take_sorted(input: &mut &[u8]) -> Option<Vec<u8>> {
    let first = *input.first()?;
    let extra_bytes = match first & 0x1f {
        width @ 24..=27 => 1 << (width - 24),
        _ => 0,
    };
    let mut item = input.split_off(..1 + extra_bytes)?.to_vec();
    let number = match first & 0x1f {
        INDEFINITE => None,
        small @ ..24 => Some(u64::from(small)),
        _ => Some(item[1..].iter().fold(0, |number, byte| number << 8 | u64::from(*byte))),
    };

    match first >> 5 {
        BYTES | TEXT => item.extend(input.split_off(..usize::try_from(number?).ok()?)?),
        TAG => item.extend(take_sorted(input)?),
        major @ (ARRAY | MAP) => {
            let mut entries = Vec::new();
            while number.map_or_else(|| input.first() != Some(&BREAK), |count| (entries.len() as u64) < count)
            {
                let mut entry = take_sorted(input)?;
                if major == MAP {
                    entry.extend(take_sorted(input)?);
                }
                entries.push(entry);
            }
            if major == MAP {
                entries.sort_unstable();
            }
            item.extend(entries.concat());
            if number.is_none() {
                item.push(*input.split_off_first()?);
            }
        }
        _ => {}
    }
    Some(item)
}

// The major types that have content, and the marks of content without a length.
const BYTES: u8 = 2;
const TEXT: u8 = 3;
const ARRAY: u8 = 4;
const MAP: u8 = 5;
const TAG: u8 = 6;
const INDEFINITE: u8 = 31;
const BREAK: u8 = 0xff;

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
    fn the_order_of_a_map_does_not_count_and_that_of_a_list_does() {
        let with = |count: u32| {
            cbor(&New { shares: (0..count).map(|key| (key, (0.5, vec![1]))).collect(), ..New::default() })
        };
        assert!(is_same_request::<New>(&with(300), &with(300)));
        assert!(!is_same_request::<New>(&with(300), &with(299)));
        assert!(!is_same_request::<Vec<u32>>(&cbor(&vec![1, 2]), &cbor(&vec![2, 1])));
    }
}
