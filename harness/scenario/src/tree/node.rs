//! The tree: tables in file order, each key and value with its place.

use std::ops::Range;

use serde::ser::{Error as _, Serialize, Serializer};

/// A range of bytes of the file.
pub(crate) type Span = Range<usize>;

/// A value and its place.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Node {
    pub(crate) span: Span,
    pub(crate) value: Value,
}

/// A TOML value.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Value {
    String(Text),
    Integer(i64),
    Float(f64),
    Boolean(bool),
    /// A date or time. No key accepts one.
    Datetime,
    /// An array, or an array of tables.
    Array(Vec<Node>),
    Table(Table),
    /// A value whose mistake has been reported. Readers skip it, so that a mistake is reported once.
    Bad,
}

/// A string that remembers where each of its bytes stands in the file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Text {
    /// The decoded text, with matrix values inserted.
    pub(crate) text: String,
    /// The offset in the file of each byte of `text`, and of its end. Empty for a text that is not from a file.
    pub(crate) origin: Vec<usize>,
}

/// A table. Its entries are in file order.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Table {
    /// Each key occurs once.
    pub(crate) entries: Vec<Entry>,
}

/// A key and its value.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Entry {
    pub(crate) key: String,
    pub(crate) key_span: Span,
    pub(crate) node: Node,
}

impl Value {
    /// The type, as error messages call it.
    pub(crate) const fn kind(&self) -> &'static str {
        match self {
            Self::String(_) => "a string",
            Self::Integer(_) => "an integer",
            Self::Float(_) => "a float",
            Self::Boolean(_) => "a boolean",
            Self::Datetime => "a date or time",
            Self::Array(_) => "an array",
            Self::Table(_) => "a table",
            Self::Bad => "a value",
        }
    }

    /// A string, number or boolean as text, without quotes.
    pub(crate) fn plain(&self) -> String {
        match self {
            Self::String(text) => text.text.clone(),
            Self::Integer(integer) => integer.to_string(),
            // `{:?}` keeps the point: 0.0 stays a float in a condition.
            Self::Float(float) => format!("{float:?}"),
            Self::Boolean(boolean) => boolean.to_string(),
            Self::Datetime | Self::Array(_) | Self::Table(_) | Self::Bad => String::new(),
        }
    }
}

impl Text {
    /// The place in the file of the bytes `part` of the text.
    pub(crate) fn place(&self, part: Range<usize>) -> Span {
        let last = self.origin.len() - 1;
        let start = self.origin[part.start.min(last)];
        let end = self.origin[part.end.min(last)];
        start..end.max(start)
    }
}

impl Node {
    /// A text that is not from a file.
    pub(crate) fn text(text: impl Into<String>) -> Self {
        Value::String(Text { text: text.into(), origin: Vec::new() }).into()
    }

    pub(crate) fn as_text(&self) -> Option<&str> {
        if let Value::String(text) = &self.value { Some(&text.text) } else { None }
    }

    pub(crate) const fn as_table(&self) -> Option<&Table> {
        if let Value::Table(table) = &self.value { Some(table) } else { None }
    }

    pub(crate) const fn as_table_mut(&mut self) -> Option<&mut Table> {
        if let Value::Table(table) = &mut self.value { Some(table) } else { None }
    }

    /// Calls `change` for this value, or for each plain value in it.
    pub(crate) fn each_plain(&mut self, change: &mut impl FnMut(&mut Self)) {
        match &mut self.value {
            Value::Array(elements) => elements.iter_mut().for_each(|element| element.each_plain(change)),
            Value::Table(table) => {
                table.entries.iter_mut().for_each(|entry| entry.node.each_plain(change));
            }
            _ => change(self),
        }
    }
}

impl Serialize for Node {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match &self.value {
            Value::String(text) => serializer.serialize_str(&text.text),
            Value::Integer(integer) => serializer.serialize_i64(*integer),
            Value::Float(float) => serializer.serialize_f64(*float),
            Value::Boolean(boolean) => serializer.serialize_bool(*boolean),
            Value::Array(elements) => serializer.collect_seq(elements),
            Value::Table(table) => {
                serializer.collect_map(table.entries.iter().map(|entry| (&entry.key, &entry.node)))
            }
            Value::Datetime => Err(S::Error::custom("a date or time cannot be an argument")),
            Value::Bad => serializer.serialize_str(""),
        }
    }
}

/// A value that is not from a file.
impl From<Value> for Node {
    fn from(value: Value) -> Self {
        Self { span: 0..0, value }
    }
}

impl From<u64> for Node {
    fn from(integer: u64) -> Self {
        Value::Integer(i64::try_from(integer).unwrap_or(i64::MAX)).into()
    }
}

impl From<Table> for Node {
    fn from(table: Table) -> Self {
        Value::Table(table).into()
    }
}

impl FromIterator<Self> for Node {
    fn from_iter<I: IntoIterator<Item = Self>>(elements: I) -> Self {
        Value::Array(elements.into_iter().collect()).into()
    }
}

impl Table {
    pub(crate) fn get(&self, key: &str) -> Option<&Entry> {
        self.entries.iter().find(|entry| entry.key == key)
    }

    pub(crate) fn get_mut(&mut self, key: &str) -> Option<&mut Node> {
        self.entries.iter_mut().find(|entry| entry.key == key).map(|entry| &mut entry.node)
    }

    pub(crate) fn text(&self, key: &str) -> Option<&str> {
        self.get(key)?.node.as_text()
    }

    /// The texts under a key that has one text or a list.
    pub(crate) fn texts(&self, key: &str) -> impl Iterator<Item = &str> {
        self.text(key).into_iter().chain(self.list(key).iter().filter_map(Node::as_text))
    }

    /// The text under a key, which may also be the only element of a list.
    pub(crate) fn only_text(&self, key: &str) -> Option<&str> {
        if let [only] = self.list(key) { only.as_text() } else { self.text(key) }
    }

    /// The place of a key's value.
    pub(crate) fn place(&self, key: &str) -> Span {
        self.get(key).map_or(0..0, |entry| entry.node.span.clone())
    }

    pub(crate) fn integer(&self, key: &str) -> Option<u64> {
        if let Value::Integer(integer) = self.get(key)?.node.value { integer.try_into().ok() } else { None }
    }

    pub(crate) fn table(&self, key: &str) -> Option<&Self> {
        self.get(key)?.node.as_table()
    }

    /// The elements of the list under a key; empty if the key has no list.
    pub(crate) fn list(&self, key: &str) -> &[Node] {
        if let Some(Value::Array(nodes)) = self.get(key).map(|entry| &entry.node.value) { nodes } else { &[] }
    }

    pub(crate) fn list_mut(&mut self, key: &str) -> Option<&mut Vec<Node>> {
        if let Value::Array(nodes) = &mut self.get_mut(key)?.value { Some(nodes) } else { None }
    }

    /// Keeps only the elements of a list for which `stays` returns true.
    pub(crate) fn retain(&mut self, key: &str, stays: impl FnMut(&mut Node) -> bool) {
        if let Some(elements) = self.list_mut(key) {
            elements.retain_mut(stays);
        }
    }

    /// The tables of a list.
    pub(crate) fn tables(&self, key: &str) -> impl Iterator<Item = &Self> {
        self.list(key).iter().filter_map(Node::as_table)
    }

    pub(crate) fn tables_mut(&mut self, key: &str) -> impl Iterator<Item = &mut Self> {
        self.list_mut(key).into_iter().flatten().filter_map(Node::as_table_mut)
    }

    /// Sets the value of a key. A new key comes last.
    pub(crate) fn set(&mut self, key: &str, node: impl Into<Node>) {
        let node = node.into();
        match self.get_mut(key) {
            Some(before) => *before = node,
            None => self.entries.push(Entry { key: key.to_owned(), key_span: 0..0, node }),
        }
    }

    pub(crate) fn remove(&mut self, keys: &[&str]) {
        self.entries.retain(|entry| !keys.contains(&entry.key.as_str()));
    }
}
