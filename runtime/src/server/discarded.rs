//! How a type declares that it drops a field on purpose.

use std::fmt;

use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use super::cbor::PROBE;

/// Reads any value, and keeps nothing of it. A request or a stored value with an unknown field is
/// [refused](super::Codec::decode), so a type needs this to drop a field on purpose.
///
/// ```
/// use regatta::server::{Codec, Discarded};
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Serialize)]
/// struct Old {
///     name: &'static str,
///     fax: u64,
/// }
///
/// /// Discards one field.
/// #[derive(Serialize, Deserialize)]
/// struct WithoutFax {
///     name: String,
///     #[serde(rename = "fax", default, skip_serializing)]
///     _fax: Discarded,
/// }
///
/// /// Discards every field that it does not know.
/// #[derive(Serialize, Deserialize)]
/// struct OnlyName {
///     name: String,
///     #[serde(flatten)]
///     rest: Discarded,
/// }
///
/// let old = Codec::Cbor.encode(&Old { name: "Ann", fax: 5_550_100 })?;
/// assert_eq!(Codec::Cbor.decode::<WithoutFax>(&old)?.name, "Ann");
/// assert_eq!(Codec::Cbor.decode::<OnlyName>(&old)?.name, "Ann");
/// # Ok::<(), regatta::server::CodecError>(())
/// ```
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub struct Discarded;

impl<'de> Deserialize<'de> for Discarded {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(AnyValue)
    }
}

struct AnyValue;

macro_rules! discard {
    ($($method:ident($($value:ty)?))*) => {$(
        fn $method<E>(self $(, _: $value)?) -> Result<Discarded, E> {
            Ok(Discarded)
        }
    )*};
}

impl<'de> Visitor<'de> for AnyValue {
    type Value = Discarded;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    discard!(visit_unit() visit_none() visit_bool(bool) visit_f64(f64) visit_bytes(&[u8]));
    discard!(visit_u64(u64) visit_i64(i64) visit_u128(u128) visit_i128(i128));

    fn visit_str<E: Error>(self, text: &str) -> Result<Discarded, E> {
        if text == PROBE { Err(E::custom(PROBE)) } else { Ok(Discarded) }
    }

    fn visit_some<D: Deserializer<'de>>(self, content: D) -> Result<Discarded, D::Error> {
        Discarded::deserialize(content)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Discarded, A::Error> {
        while list.next_element::<Discarded>()?.is_some() {}
        Ok(Discarded)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Discarded, A::Error> {
        while map.next_entry::<Discarded, Discarded>()?.is_some() {}
        Ok(Discarded)
    }
}
