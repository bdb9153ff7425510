//! Tables of typed values, as text and as JSON.

use std::fmt;

use regatta_text::{columns, name_text, printable};
use serde_json::json;

/// Characters of a column.
const WIDTH_MAX: usize = 300;

/// A cell of a table.
#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    /// Unknown, or not applicable.
    None,
    /// A text. It is escaped when it is shown.
    Text(String),
    /// Several texts.
    List(Vec<String>),
    /// A number.
    Count(u64),
    /// A duration.
    Nanos(u64),
    /// A size.
    Bytes(u64),
    /// A share.
    Percent(f64),
}

impl Value {
    pub(crate) const fn from_micros(micros: u64) -> Self {
        Self::Nanos(micros.saturating_mul(1_000))
    }

    fn json(&self) -> serde_json::Value {
        match self {
            Self::None => json!(null),
            Self::Text(text) => json!(text),
            Self::List(texts) => json!(texts),
            Self::Count(number) | Self::Nanos(number) | Self::Bytes(number) => json!(number),
            Self::Percent(percent) => json!(percent),
        }
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const TIMES: [(f64, &str); 6] =
            [(1e3, "µs"), (1e6, "ms"), (1e9, "s"), (6e10, "min"), (3.6e12, "h"), (8.64e13, "d")];
        const SIZES: [(f64, &str); 4] = [(1.0, "B"), (1e3, "kB"), (1e6, "MB"), (1e9, "GB")];
        f.pad(&match self {
            Self::Text(text) if !text.is_empty() => one_line(text),
            Self::List(texts) if !texts.is_empty() => one_line(&texts.join(" ")),
            Self::None | Self::Text(_) | Self::List(_) => "-".to_owned(),
            Self::Count(number) => number.to_string(),
            Self::Nanos(nanos) => scaled(*nanos as f64, &TIMES),
            Self::Bytes(bytes) => scaled(*bytes as f64, &SIZES),
            Self::Percent(percent) => format!("{percent:.1}%"),
        })
    }
}

fn scaled(value: f64, units: &[(f64, &str)]) -> String {
    let at = units.iter().rposition(|(size, _)| value >= *size).unwrap_or(0);
    let (value, unit) = (value / units[at].0, units[at].1);
    let decimals = usize::from(at > 0 && value < 9.95);
    format!("{value:.decimals$}{unit}")
}

/// A text without anything that a terminal interprets.
pub(crate) fn one_line(text: &str) -> String {
    printable(&name_text(text)).into_owned()
}

/// A text of at most `max` characters.
pub(crate) fn shortened(text: &str, max: usize) -> String {
    if text.chars().count() <= max {
        text.to_owned()
    } else {
        text.chars().take(max - 1).chain(['…']).collect()
    }
}

/// At most `max` characters of a node's name or of a pid. It keeps the end, because the names of replicas differ only there.
pub(crate) fn end_of(text: &str, max: usize) -> String {
    let count = text.chars().count();
    if count <= max {
        text.to_owned()
    } else {
        ['…'].into_iter().chain(text.chars().skip(count + 1 - max)).collect()
    }
}

impl From<String> for Value {
    fn from(text: String) -> Self {
        Self::Text(text)
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Self::Text(text.to_owned())
    }
}

impl From<u64> for Value {
    fn from(number: u64) -> Self {
        Self::Count(number)
    }
}

impl<T: Into<Self>> From<Option<T>> for Value {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::None, Into::into)
    }
}

/// Adds a row: `row!(table, name = "a", age_ns = Nanos(7))`. All rows of a table have the same keys.
macro_rules! row {
    ($table:expr, $($key:ident = $value:expr),+ $(,)?) => {{
        $table.keys = &[$(stringify!($key)),+];
        $table.rows.push(vec![$($crate::table::Value::from($value)),+]);
    }};
}
pub(crate) use row;

/// Rows with the same columns.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Table {
    /// The columns as keys in JSON, each with its unit, such as `age_ns`.
    pub keys: &'static [&'static str],
    /// The rows.
    pub rows: Vec<Vec<Value>>,
}

impl Table {
    /// The columns for people: without the units that their values show.
    #[must_use]
    pub fn headings(&self) -> Vec<String> {
        let heading = |key: &&str| {
            let plain = ["_ns", "_bytes", "_percent"]
                .iter()
                .fold((*key).to_owned(), |key, unit| key.replace(unit, ""));
            plain.replace("_per_s", "/s").replace('_', " ")
        };
        self.keys.iter().map(heading).collect()
    }

    /// Whether a column is aligned to the right.
    #[must_use]
    pub fn is_numeric(&self, column: usize) -> bool {
        !self.rows.iter().any(|row| matches!(row[column], Value::Text(_) | Value::List(_)))
    }

    /// The headings, and a line for each row.
    pub(crate) fn lines(&self) -> Vec<String> {
        let mut cells: Vec<Vec<String>> =
            vec![self.headings().iter().map(|heading| heading.to_uppercase()).collect()];
        cells.extend(
            self.rows
                .iter()
                .map(|row| row.iter().map(|value| shortened(&value.to_string(), WIDTH_MAX)).collect()),
        );
        columns::align_by(cells.iter().map(Vec::as_slice), |column| self.is_numeric(column))
    }

    /// A line for each cell of the first row that has a value.
    pub(crate) fn record(&self) -> Vec<String> {
        let cells =
            self.headings().into_iter().zip(&self.rows[0]).filter(|(_, value)| value.to_string() != "-");
        cells.map(|(heading, value)| format!("{heading:<15} {value}")).collect()
    }

    pub(crate) fn json(&self) -> serde_json::Value {
        let object = |row: &Vec<Value>| -> serde_json::Value {
            self.keys.iter().copied().zip(row.iter().map(Value::json)).collect()
        };
        self.rows.iter().map(object).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_replica_keeps_the_end_by_which_it_differs() {
        assert_eq!(end_of("shop-5cd6478944-jwkzz", 12), "…78944-jwkzz");
        assert_eq!(end_of("shop-1", 6), "shop-1");
    }
}
