//! The values of observations.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

use super::datum::Datum;
use crate::document::lost::Figure;

/// A value. Cheap to clone.
#[derive(Clone)]
pub enum Value {
    /// Nothing.
    Null,
    /// True or false.
    Bool(bool),
    /// A whole number.
    Int(i64),
    /// Any other number.
    Float(f64),
    /// A text.
    Text(Arc<str>),
    /// A list.
    List(Arc<[Value]>),
    /// Values by name, sorted by name.
    Map(Arc<[(Cow<'static, str>, Value)]>),
    /// A number of a user's JSON, which is sent on as it was written.
    Written(Arc<WrittenNumber>),
}

/// A number that may have more digits than a condition can compute with.
#[derive(Debug)]
pub struct WrittenNumber {
    /// The number in JSON.
    pub digits: Box<str>,
    /// What a condition sees.
    pub value: Value,
}

impl PartialEq for Value {
    /// An integer equals a float of the same value.
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Written(one), other) | (other, Self::Written(one)) => one.value == *other,
            (Self::Null, Self::Null) => true,
            (Self::Bool(one), Self::Bool(other)) => one == other,
            (Self::Text(one), Self::Text(other)) => one == other,
            (Self::List(one), Self::List(other)) => Arc::ptr_eq(one, other) || one == other,
            (Self::Map(one), Self::Map(other)) => Arc::ptr_eq(one, other) || one == other,
            _ => self.compare(other) == Some(Ordering::Equal),
        }
    }
}

impl Value {
    /// The entry with this name, if this is a map that has it.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&Self> {
        let Self::Map(entries) = self else { return None };
        entries.binary_search_by(|(key, _)| key.as_ref().cmp(name)).ok().map(|at| &entries[at].1)
    }

    /// The value as a condition sees it.
    #[must_use]
    pub fn plain(&self) -> &Self {
        if let Self::Written(number) = self { &number.value } else { self }
    }

    /// The order of two numbers or two texts.
    fn compare(&self, other: &Self) -> Option<Ordering> {
        match (self, other) {
            (Self::Int(one), Self::Int(other)) => Some(one.cmp(other)),
            (Self::Text(one), Self::Text(other)) => Some(one.cmp(other)),
            _ => self.as_f64()?.partial_cmp(&other.as_f64()?),
        }
    }

    pub(super) const fn as_f64(&self) -> Option<f64> {
        match self {
            Self::Int(int) => Some(*int as f64),
            Self::Float(float) => Some(*float),
            _ => None,
        }
    }
}

/// A record with these fields.
pub fn record<const N: usize>(fields: [(&'static str, Value); N]) -> Value {
    entries(fields.into_iter().map(|(name, value)| (Cow::Borrowed(name), value)).collect())
}

/// A map from texts to values.
pub fn map<'a>(all: impl Iterator<Item = (&'a str, Value)>) -> Value {
    entries(all.map(|(name, value)| (Cow::Owned(name.to_owned()), value)).collect())
}

fn entries(mut all: Vec<(Cow<'static, str>, Value)>) -> Value {
    all.sort_by(|one, other| one.0.cmp(&other.0));
    Value::Map(all.into())
}

/// A list of texts.
pub fn texts<T: AsRef<str>>(texts: impl IntoIterator<Item = T>) -> Value {
    list(texts.into_iter().map(|each| text(each.as_ref())))
}

/// A list.
pub fn list(values: impl IntoIterator<Item = Value>) -> Value {
    Value::List(values.into_iter().collect())
}

/// A text.
pub fn text(text: &str) -> Value {
    Value::Text(text.into())
}

/// A count.
pub fn number(number: u64) -> Value {
    i64::try_from(number).map_or(Value::Float(number as f64), Value::Int)
}

impl From<&serde_json::Value> for Value {
    fn from(json: &serde_json::Value) -> Self {
        match json {
            serde_json::Value::Null => Self::Null,
            serde_json::Value::Bool(boolean) => Self::Bool(*boolean),
            serde_json::Value::Number(number) => {
                let float = || number.as_f64().map_or(Self::Null, Self::Float);
                number.as_i64().map_or_else(float, Self::Int)
            }
            serde_json::Value::String(string) => text(string),
            serde_json::Value::Array(values) => list(values.iter().map(Self::from)),
            serde_json::Value::Object(object) => {
                map(object.iter().map(|(name, value)| (name.as_str(), value.into())))
            }
        }
    }
}

impl From<&Value> for serde_json::Value {
    fn from(value: &Value) -> Self {
        match value {
            Value::Null => Self::Null,
            Value::Bool(boolean) => (*boolean).into(),
            Value::Int(int) => (*int).into(),
            Value::Float(float) => serde_json::json!(Figure(*float)),
            Value::Written(number) => Self::from(&number.value),
            Value::Text(text) => (&**text).into(),
            Value::List(values) => values.iter().map(Self::from).collect(),
            Value::Map(entries) => {
                entries.iter().map(|(name, value)| (name.to_string(), Self::from(value))).collect()
            }
        }
    }
}

/// JSON-like: names have no quotes.
impl fmt::Debug for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Datum::from(self).fmt(f)
    }
}
