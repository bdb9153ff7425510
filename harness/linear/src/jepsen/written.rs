//! A value that a report shows in the notation of its client.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};

use super::edn::Value;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Notation {
    Edn,
    Json,
}

/// The notation has no effect on comparisons, so the clients of one history can use different ones.
#[derive(Clone, Copy)]
pub(super) struct Written<'a> {
    pub(super) value: &'a Value,
    pub(super) notation: Notation,
}

impl<'a> Written<'a> {
    /// Another value in the same notation.
    pub(super) const fn with(self, value: &'a Value) -> Self {
        Self { value, ..self }
    }

    /// `None` for `nil`.
    pub(super) fn present(self) -> Option<Self> {
        (*self.value != Value::Nil).then_some(self)
    }

    /// The elements of a list or a set. `nil` has none.
    pub(super) fn elements(self) -> Option<Vec<Self>> {
        match self.value {
            Value::Nil => Some(Vec::new()),
            Value::List(all) | Value::Set(all) => Some(all.iter().map(|it| self.with(it)).collect()),
            _ => None,
        }
    }
}

impl fmt::Debug for Written<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.notation, self.value) {
            (Notation::Json, Value::Nil) => f.write_str("null"),
            (Notation::Json, Value::List(all)) => {
                f.debug_list().entries(all.iter().map(|it| self.with(it))).finish()
            }
            (Notation::Json, Value::Map(pairs)) => {
                f.debug_map().entries(pairs.iter().map(|(key, it)| (self.with(key), self.with(it)))).finish()
            }
            _ => write!(f, "{}", self.value),
        }
    }
}

impl PartialEq for Written<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.value == other.value
    }
}

impl Eq for Written<'_> {}

impl PartialOrd for Written<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Written<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.value.cmp(other.value)
    }
}

impl Hash for Written<'_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.value.hash(state);
    }
}
