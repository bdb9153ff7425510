//! The values that expressions compute.
//!
//! They are those of an observation, a [`Value`], and what only an expression can make: unsigned numbers, bytes, types,
//! and maps whose keys are not texts. A list or map of an observation is shared, never copied.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::fmt::{self, Write as _};
use std::sync::Arc;

use regatta_types::words;

use super::value::Value;

/// The value of an expression. Cheap to clone.
#[derive(Clone)]
pub(super) enum Datum {
    Null,
    Bool(bool),
    Int(i64),
    Uint(u64),
    Double(f64),
    Text(Arc<str>),
    Bytes(Arc<[u8]>),
    Type(Type),
    List(List),
    Map(Map),
}

#[derive(Clone)]
pub(super) enum List {
    Observed(Arc<[Value]>),
    Made { elements: Arc<[Datum]>, depth: u8 },
}

/// Entries, sorted by key.
#[derive(Clone)]
pub(super) enum Map {
    Observed(Arc<[(Cow<'static, str>, Value)]>),
    Made { entries: Arc<[(Datum, Datum)]>, depth: u8 },
}

words! {
    /// A type, by its name in CEL.
    pub(super) enum Type {
        Null = "null_type",
        Bool = "bool",
        Int = "int",
        Uint = "uint",
        Double = "double",
        Text = "string",
        Bytes = "bytes",
        List = "list",
        Map = "map",
        Meta = "type",
    }
}

impl Datum {
    pub(super) const fn type_of(&self) -> Type {
        match self {
            Self::Null => Type::Null,
            Self::Bool(_) => Type::Bool,
            Self::Int(_) => Type::Int,
            Self::Uint(_) => Type::Uint,
            Self::Double(_) => Type::Double,
            Self::Text(_) => Type::Text,
            Self::Bytes(_) => Type::Bytes,
            Self::Type(_) => Type::Meta,
            Self::List(_) => Type::List,
            Self::Map(_) => Type::Map,
        }
    }

    /// The value of an `int` or a `uint`.
    pub(super) const fn as_whole(&self) -> Option<i128> {
        match self {
            Self::Int(int) => Some(*int as i128),
            Self::Uint(uint) => Some(*uint as i128),
            _ => None,
        }
    }

    /// The value of any number.
    pub(super) const fn as_f64(&self) -> Option<f64> {
        match self {
            Self::Int(int) => Some(*int as f64),
            Self::Uint(uint) => Some(*uint as f64),
            Self::Double(double) => Some(*double),
            _ => None,
        }
    }

    /// The order of two numbers, texts, byte strings or truth values. `None` for other pairs, and for NaN.
    pub(super) fn compare(&self, other: &Self) -> Option<Ordering> {
        match (self, other) {
            (Self::Text(one), Self::Text(other)) => Some(one.cmp(other)),
            (Self::Bytes(one), Self::Bytes(other)) => Some(one.cmp(other)),
            (Self::Bool(one), Self::Bool(other)) => Some(one.cmp(other)),
            _ => match (self.as_whole(), other.as_whole()) {
                (Some(one), Some(other)) => Some(one.cmp(&other)),
                _ => self.as_f64()?.partial_cmp(&other.as_f64()?),
            },
        }
    }

    /// The order of the keys of a map: truth values, then numbers, then texts.
    pub(super) fn compare_key(&self, other: &Self) -> Ordering {
        self.compare(other).unwrap_or_else(|| self.type_of().cmp(&other.type_of()))
    }

    /// The length of a text or of bytes, in bytes; otherwise 0.
    pub(super) fn bytes(&self) -> usize {
        match self {
            Self::Text(text) => text.len(),
            Self::Bytes(bytes) => bytes.len(),
            _ => 0,
        }
    }

    /// How many lists and maps that expressions have made lie inside each other in this value.
    pub(super) const fn depth(&self) -> u8 {
        match self {
            Self::List(List::Made { depth, .. }) | Self::Map(Map::Made { depth, .. }) => *depth,
            _ => 0,
        }
    }

    /// The same value, if an observation can have it as it is.
    pub(super) fn as_value(&self) -> Option<Value> {
        Some(match self {
            Self::Null => Value::Null,
            Self::Bool(boolean) => Value::Bool(*boolean),
            Self::Int(int) => Value::Int(*int),
            Self::Double(double) => Value::Float(*double),
            Self::Text(text) => Value::Text(text.clone()),
            Self::List(List::Observed(elements)) => Value::List(elements.clone()),
            Self::Map(Map::Observed(entries)) => Value::Map(entries.clone()),
            _ => return None,
        })
    }

    /// The value as text, for a message. A long one is cut.
    pub(super) fn show(&self) -> String {
        self.written(SHOWN_BYTES_MAX).unwrap_or_else(|start| match self {
            Self::List(list) => format!("{start}… ({} elements)", list.len()),
            Self::Map(map) => format!("{start}… ({} entries)", map.len()),
            _ => format!("{start}…"),
        })
    }

    /// The value as text.
    ///
    /// # Errors
    /// Its first `bytes_max` bytes, if it has more. The rest is not looked at.
    pub(super) fn written(&self, bytes_max: usize) -> Result<String, String> {
        let mut out = Bounded { text: String::new(), bytes_max };
        if write!(out, "{self:?}").is_ok() { Ok(out.text) } else { Err(out.text) }
    }
}

impl From<&Value> for Datum {
    fn from(value: &Value) -> Self {
        match value {
            Value::Null => Self::Null,
            Value::Bool(boolean) => Self::Bool(*boolean),
            Value::Int(int) => Self::Int(*int),
            Value::Float(float) => Self::Double(*float),
            Value::Written(number) => Self::from(&number.value),
            Value::Text(text) => Self::Text(text.clone()),
            Value::List(elements) => Self::List(List::Observed(elements.clone())),
            Value::Map(entries) => Self::Map(Map::Observed(entries.clone())),
        }
    }
}

/// JSON-like: keys that are texts have no quotes.
impl fmt::Debug for Datum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let comma = |at| if at == 0 { "" } else { ", " };
        match self {
            Self::Null => f.write_str("null"),
            Self::Bool(boolean) => write!(f, "{boolean}"),
            Self::Int(int) => write!(f, "{int}"),
            Self::Uint(uint) => write!(f, "{uint}u"),
            Self::Double(double) => write!(f, "{double:?}"),
            Self::Text(text) => write!(f, "{text:?}"),
            Self::Bytes(bytes) => write!(f, "b\"{}\"", bytes.escape_ascii()),
            Self::Type(of) => f.write_str(of.name()),
            Self::List(list) => {
                f.write_str("[")?;
                list.iter()
                    .enumerate()
                    .try_for_each(|(at, element)| write!(f, "{}{element:?}", comma(at)))?;
                f.write_str("]")
            }
            Self::Map(map) => {
                f.write_str("{")?;
                map.iter().enumerate().try_for_each(|(at, (key, value))| match key {
                    Self::Text(key) => write!(f, "{}{key}: {value:?}", comma(at)),
                    key => write!(f, "{}{key:?}: {value:?}", comma(at)),
                })?;
                f.write_str("}")
            }
        }
    }
}

impl List {
    pub(super) fn len(&self) -> usize {
        match self {
            Self::Observed(elements) => elements.len(),
            Self::Made { elements, .. } => elements.len(),
        }
    }

    pub(super) fn get(&self, at: usize) -> Option<Datum> {
        match self {
            Self::Observed(elements) => elements.get(at).map(Datum::from),
            Self::Made { elements, .. } => elements.get(at).cloned(),
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = Datum> {
        (0..).map_while(|at| self.get(at))
    }
}

impl Map {
    pub(super) fn len(&self) -> usize {
        match self {
            Self::Observed(entries) => entries.len(),
            Self::Made { entries, .. } => entries.len(),
        }
    }

    /// The value whose key is this text.
    pub(super) fn field(&self, name: &Arc<str>) -> Option<Datum> {
        let Self::Observed(entries) = self else { return self.get(&Datum::Text(name.clone())) };
        let at = entries.binary_search_by(|(key, _)| key.as_ref().cmp(name)).ok()?;
        Some(Datum::from(&entries[at].1))
    }

    /// The value whose key equals `key`.
    pub(super) fn get(&self, key: &Datum) -> Option<Datum> {
        match (self, key) {
            (Self::Observed(_), Datum::Text(name)) => self.field(name),
            (Self::Observed(_), _) => None,
            (Self::Made { entries, .. }, _) => {
                let at = entries.binary_search_by(|(other, _)| other.compare_key(key)).ok()?;
                Some(entries[at].1.clone())
            }
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (Datum, Datum)> {
        (0..self.len()).map(|at| match self {
            Self::Observed(entries) => {
                (Datum::Text(entries[at].0.as_ref().into()), Datum::from(&entries[at].1))
            }
            Self::Made { entries, .. } => entries[at].clone(),
        })
    }
}

/// A text that refuses to grow past a length.
struct Bounded {
    text: String,
    bytes_max: usize,
}

impl fmt::Write for Bounded {
    fn write_str(&mut self, more: &str) -> fmt::Result {
        let fits = more.floor_char_boundary(self.bytes_max - self.text.len());
        self.text.push_str(&more[..fits]);
        if fits == more.len() { Ok(()) } else { Err(fmt::Error) }
    }
}

/// The longest value that a message shows in full.
const SHOWN_BYTES_MAX: usize = 160;
