//! Requests and replies as JSON. A node takes and returns them as CBOR.

use std::fmt;

use regatta::server::Codec;
use regatta_text::numbers::{exact_float, replace_in_json};
use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use crate::payload;

/// A request or reply in both forms. It is displayed as JSON on one line.
#[derive(Debug, Clone)]
pub struct Json {
    text: String,
    cbor: Vec<u8>,
}

impl Json {
    /// Parses a word of the command line. A bare name is a string, because the shell has removed its quotes.
    pub(crate) fn parse(word: &str) -> Result<Self, String> {
        let is_name = word.starts_with(char::is_alphabetic)
            && word.chars().all(|char| char.is_alphanumeric() || char == '_');
        let value: Value = match serde_json::from_str(word) {
            Ok(value) => refuse_rounding(word).map(|()| value)?,
            Err(_) if is_name => word.into(),
            Err(error) => return Err(format!("it is not JSON: {error}; put it in single quotes")),
        };

        let cbor = Codec::Cbor.encode(&value).map_err(|error| error.to_string())?;
        Ok(Self { text: value.to_string(), cbor })
    }

    /// `None` if the bytes are not the CBOR of a message.
    pub(crate) fn from_cbor(cbor: &[u8]) -> Option<Self> {
        let Text(text) = Codec::Cbor.decode_lenient(cbor).ok()?;
        Some(Self { text, cbor: cbor.to_vec() })
    }

    pub(crate) fn cbor(&self) -> &[u8] {
        &self.cbor
    }

    /// As a part of a larger document. A string, if it is nested too deeply for that.
    pub(crate) fn to_value(&self) -> Value {
        serde_json::from_str(&self.text).unwrap_or_else(|_| self.text.as_str().into())
    }
}

impl fmt::Display for Json {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// A request has integers of 64 bits and floats, and only the node knows the type of a field. A longer number would be rounded.
fn refuse_rounding(json: &str) -> Result<(), String> {
    let mut rounded = None;
    replace_in_json(json, |number| {
        if number.parse::<u64>().is_err() && number.parse::<i64>().is_err() && exact_float(number).is_none() {
            rounded.get_or_insert(number);
        }
        number
    });
    rounded.map_or(Ok(()), |number| {
        Err(format!(
            "{number} would lose digits; put it in double quotes for a large integer or a decimal, or round it for a float"
        ))
    })
}

/// CBOR as a text and as a part of a JSON document. Other bytes are shown in hexadecimal.
#[must_use]
pub fn as_json(cbor: &[u8]) -> (String, Value) {
    let bytes = || (payload::to_hex(cbor), payload::to_hex(cbor).into());
    Json::from_cbor(cbor).map_or_else(bytes, |json| (json.to_string(), json.to_value()))
}

/// Any value as JSON. Unlike a [`Value`], it keeps the order of fields, and takes what JSON lacks: bytes become a list,
/// and other keys, integers of 128 bits and numbers that are not finite become strings.
struct Text(String);

impl Text {
    fn of(value: impl Into<Value>) -> Self {
        Self(value.into().to_string())
    }
}

impl<'de> Deserialize<'de> for Text {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(AnyValue)
    }
}

struct AnyValue;

impl<'de> Visitor<'de> for AnyValue {
    type Value = Text;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    fn visit_unit<E: Error>(self) -> Result<Text, E> {
        Ok(Text::of(()))
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Text, E> {
        Ok(Text::of(value))
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Text, E> {
        Ok(Text::of(value))
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Text, E> {
        Ok(Text::of(value))
    }

    fn visit_u128<E: Error>(self, value: u128) -> Result<Text, E> {
        Ok(Text::of(value.to_string()))
    }

    fn visit_i128<E: Error>(self, value: i128) -> Result<Text, E> {
        Ok(Text::of(value.to_string()))
    }

    fn visit_f32<E: Error>(self, value: f32) -> Result<Text, E> {
        // As an `f64`, 0.1 would have nine more digits.
        if value.is_finite() { Ok(Text(format!("{value:?}"))) } else { self.visit_f64(value.into()) }
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Text, E> {
        Ok(if value.is_finite() { Text::of(value) } else { Text::of(value.to_string()) })
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Text, E> {
        Ok(Text::of(text))
    }

    fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<Text, E> {
        Ok(Text::of(bytes))
    }

    fn visit_some<D: Deserializer<'de>>(self, content: D) -> Result<Text, D::Error> {
        Text::deserialize(content)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Text, A::Error> {
        let mut elements = Vec::new();
        while let Some(Text(element)) = list.next_element()? {
            elements.push(element);
        }
        Ok(Text(format!("[{}]", elements.join(","))))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Text, A::Error> {
        let mut entries = Vec::new();
        while let Some((Text(key), Text(value))) = map.next_entry()? {
            // Escaping would double the size of a key with each map that it is a key of.
            let key =
                if key.starts_with('"') { key } else { format!("\"{}\"", key.replace(['"', '\\'], "'")) };
            entries.push(format!("{key}:{value}"));
        }
        Ok(Text(format!("{{{}}}", entries.join(","))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_reaches_the_node_and_comes_back_with_its_digits_or_is_refused() {
        let text = "[1767225624.4444265,18446744073709551615,-9223372036854775808]";
        let request = Json::parse(text).expect("JSON");
        let received: (f64, u64, i64) = Codec::Cbor.decode(request.cbor()).expect("three numbers");
        assert_eq!(received, (1_767_225_624.444_426_5, u64::MAX, i64::MIN));
        assert_eq!(as_json(request.cbor()).1.to_string(), text);

        for number in ["18446744073709551617", "1.000000000000000001"] {
            let error = Json::parse(&format!("[{number}]")).expect_err("it would be rounded");
            assert!(error.starts_with(&format!("{number} would lose digits")), "{error}");
        }
    }
}
