//! Figures that are lost: a time that falls on a request without a reply.
//!
//! A lost request counts as slower than every answer. Such a time is [`LOST`] in memory, so that it compares and sorts as the
//! worst one. JSON has no infinity, so documents have the text `"lost"`: a field gets that by `#[serde(with = "lost")]`.

use std::collections::BTreeMap;
use std::fmt;

use serde::de::{self, DeserializeOwned, Unexpected};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

/// A time that is lost. It is greater than every other number.
pub const LOST: f64 = f64::INFINITY;

/// What documents and reports have in the place of [`LOST`].
pub const WORD: &str = "lost";

/// A figure in a document: a number, or `"lost"`.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Figure(pub f64);

/// A figure, or a collection of figures.
pub trait Stored: Sized {
    /// The same shape with a [`Figure`] for each number.
    type Form: Serialize + DeserializeOwned;

    /// The form in which it is written.
    fn to_form(&self) -> Self::Form;

    /// The value of a form that was read.
    fn from_form(form: Self::Form) -> Self;
}

/// Writes a field whose figures may be lost.
///
/// # Errors
/// Those of the serializer.
pub fn serialize<T: Stored, S: Serializer>(figures: &T, serializer: S) -> Result<S::Ok, S::Error> {
    figures.to_form().serialize(serializer)
}

/// Reads a field whose figures may be lost.
///
/// # Errors
/// A figure is neither a number nor `"lost"`.
pub fn deserialize<'de, T: Stored, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
    <T::Form as Deserialize>::deserialize(deserializer).map(T::from_form)
}

/// The number with all its digits, or `lost`.
impl fmt::Display for Figure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0 == LOST { f.write_str(WORD) } else { self.0.fmt(f) }
    }
}

impl Serialize for Figure {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if self.0 == LOST { serializer.serialize_str(WORD) } else { serializer.serialize_f64(self.0) }
    }
}

impl<'de> Deserialize<'de> for Figure {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let value = Value::deserialize(deserializer)?;
        let number = if value == WORD { Some(LOST) } else { value.as_f64() };
        let refusal =
            || de::Error::invalid_value(Unexpected::Other(&value.to_string()), &"a number or \"lost\"");
        number.map(Self).ok_or_else(refusal)
    }
}

#[cfg(feature = "schema")]
impl schemars::JsonSchema for Figure {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Figure".into()
    }

    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        schemars::json_schema!({
            "description": "A number, or `lost` for a time that falls on a request without a reply.",
            "anyOf": [{ "type": "number" }, { "const": WORD }],
        })
    }
}

impl Stored for f64 {
    type Form = Figure;

    fn to_form(&self) -> Figure {
        Figure(*self)
    }

    fn from_form(form: Figure) -> Self {
        form.0
    }
}

impl Stored for Option<f64> {
    type Form = Option<Figure>;

    fn to_form(&self) -> Self::Form {
        self.map(Figure)
    }

    fn from_form(form: Self::Form) -> Self {
        form.map(f64::from_form)
    }
}

impl Stored for Vec<f64> {
    type Form = Vec<Figure>;

    fn to_form(&self) -> Self::Form {
        self.iter().copied().map(Figure).collect()
    }

    fn from_form(form: Self::Form) -> Self {
        form.into_iter().map(f64::from_form).collect()
    }
}

impl Stored for BTreeMap<String, f64> {
    type Form = BTreeMap<String, Figure>;

    fn to_form(&self) -> Self::Form {
        self.iter().map(|(name, value)| (name.clone(), Figure(*value))).collect()
    }

    fn from_form(form: Self::Form) -> Self {
        form.into_iter().map(|(name, figure)| (name, figure.0)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_figure_is_a_word_in_json_and_no_other_word_is_a_figure() {
        let figures = [Figure(1.5), Figure(LOST)];
        let text = serde_json::to_string(&figures).expect("JSON");
        assert_eq!(text, r#"[1.5,"lost"]"#);
        assert_eq!(serde_json::from_str::<[Figure; 2]>(&text).expect("figures"), figures);

        for wrong in [r#""gone""#, "null"] {
            assert!(serde_json::from_str::<Figure>(wrong).is_err(), "{wrong}");
        }
    }
}
