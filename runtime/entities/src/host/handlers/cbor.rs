//! Encoded values as trees, to compare them without their types.

/// One item of CBOR (RFC 8949, section 3).
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Item<'a> {
    /// A number, a `bool` or `null`, in its encoding.
    Plain(&'a [u8]),
    Bytes(&'a [u8]),
    Text(&'a [u8]),
    Tagged(u64, Box<Self>),
    List(Vec<Self>),
    /// The entries are sorted, because those of a hash map are encoded in any order.
    Map(Vec<(Self, Self)>),
}

impl<'a> Item<'a> {
    /// Reads bytes that the codec has written or read, and whose depth it has thereby bounded.
    pub(super) fn of(mut bytes: &'a [u8]) -> Option<Self> {
        Self::take(&mut bytes)
    }

    fn take(input: &mut &'a [u8]) -> Option<Self> {
        let first = *input.first()?;
        let extra_bytes = match first & 0x1f {
            width @ 24..=27 => 1 << (width - 24),
            _ => 0,
        };
        let head = input.split_off(..1 + extra_bytes)?;
        let number = match first & 0x1f {
            INDEFINITE => None,
            small @ ..24 => Some(u64::from(small)),
            _ => Some(head[1..].iter().fold(0, |number, byte| number << 8 | u64::from(*byte))),
        };

        Some(match first >> 5 {
            BYTES => Self::Bytes(input.split_off(..usize::try_from(number?).ok()?)?),
            TEXT => Self::Text(input.split_off(..usize::try_from(number?).ok()?)?),
            TAG => Self::Tagged(number?, Box::new(Self::take(input)?)),
            ARRAY => Self::List(take_many(input, number, Self::take)?),
            MAP => {
                let take_entry = |input: &mut &'a [u8]| Some((Self::take(input)?, Self::take(input)?));
                Self::Map(sorted(take_many(input, number, take_entry)?))
            }
            _ => Self::Plain(head),
        })
    }
}

/// Takes so many parts, or without a count all parts up to the mark that ends them.
fn take_many<'a, T>(
    input: &mut &'a [u8],
    count: Option<u64>,
    take: impl Fn(&mut &'a [u8]) -> Option<T>,
) -> Option<Vec<T>> {
    let mut parts = Vec::new();
    while count.map_or_else(|| input.first() != Some(&BREAK), |count| (parts.len() as u64) < count) {
        parts.push(take(input)?);
    }
    if count.is_none() {
        input.split_off_first()?;
    }
    Some(parts)
}

fn sorted<T: Ord>(mut parts: Vec<T>) -> Vec<T> {
    parts.sort_unstable();
    parts
}

// The major types that have content, and the marks of content without a length.
const BYTES: u8 = 2;
const TEXT: u8 = 3;
const ARRAY: u8 = 4;
const MAP: u8 = 5;
const TAG: u8 = 6;
const INDEFINITE: u8 = 31;
const BREAK: u8 = 0xff;
