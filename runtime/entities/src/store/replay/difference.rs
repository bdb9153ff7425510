//! Compares what SQLite and PostgreSQL have returned, as far as `fetch` can tell it apart.

use std::collections::HashSet;
use std::fmt;
use std::mem::{Discriminant, discriminant};

use regatta_text::numbers::{exact_float, replace_in_json};

use crate::store::values::decode::whole;
use crate::store::{SqlRow, SqlValue};

/// Something that PostgreSQL does otherwise than the simulated store. It may follow from an earlier difference.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Difference {
    /// A statement or a query fails in PostgreSQL.
    #[non_exhaustive]
    Fails {
        /// Its text.
        statement: String,
        /// Why it fails.
        error: String,
    },
    /// A query has other rows, or another order although it has an `ORDER BY`.
    #[non_exhaustive]
    Rows {
        /// Its text.
        query: String,
        /// The numbers of rows, and the first row that differs.
        detail: String,
    },
    /// A table ends with other rows.
    #[non_exhaustive]
    Table {
        /// Its name.
        name: String,
        /// The numbers of rows, and the first row that differs.
        detail: String,
    },
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Fails { statement, error } => write!(f, "`{statement}` fails in PostgreSQL: {error}"),
            Self::Rows { query, detail } => write!(f, "`{query}` has other rows: {detail}"),
            Self::Table { name, detail } => write!(f, "the table `{name}` ends with other rows: {detail}"),
        }
    }
}

/// The first difference of each statement and table, in the order in which they were found.
#[derive(Default)]
pub(in crate::store) struct Report {
    differences: Vec<Difference>,
    seen: HashSet<(Discriminant<Difference>, String)>,
}

impl Report {
    pub(in crate::store) fn fails(&mut self, statement: &str, error: &impl fmt::Display) {
        self.add(statement, Difference::Fails { statement: statement.to_owned(), error: error.to_string() });
    }

    pub(in crate::store) fn query(&mut self, query: &str, simulated: &[SqlRow], postgres: &[SqlRow]) {
        let mut simulated: Vec<_> = simulated.iter().map(|row| line(row, str::to_owned)).collect();
        let mut postgres: Vec<_> = postgres.iter().map(|row| line(row, str::to_owned)).collect();
        if !is_ordered(query) {
            simulated.sort();
            postgres.sort();
        }
        if let Some(detail) = compare(&simulated, &postgres) {
            self.add(query, Difference::Rows { query: query.to_owned(), detail });
        }
    }

    pub(in crate::store) fn table(&mut self, name: &str, simulated: &[SqlRow], postgres: &[SqlRow]) {
        // PostgreSQL folds the names of columns to lowercase. That matters only to a query.
        let lines = |rows: &[SqlRow]| {
            let mut lines: Vec<_> = rows.iter().map(|row| line(row, str::to_ascii_lowercase)).collect();
            lines.sort();
            lines
        };
        if let Some(detail) = compare(&lines(simulated), &lines(postgres)) {
            self.add(name, Difference::Table { name: name.to_owned(), detail });
        }
    }

    pub(in crate::store) fn into_differences(self) -> Vec<Difference> {
        self.differences
    }

    fn add(&mut self, subject: &str, difference: Difference) {
        if self.seen.insert((discriminant(&difference), without_generations(subject))) {
            self.differences.push(difference);
        }
    }
}

/// The columns of a row as text, which is equal for values that `fetch` reads alike.
fn line(row: &SqlRow, name: fn(&str) -> String) -> Vec<String> {
    let text = |value: &SqlValue| match value {
        SqlValue::Null => "NULL".to_owned(),
        SqlValue::Bool(truth) => i64::from(*truth).to_string(),
        SqlValue::Integer(number) => number.to_string(),
        SqlValue::Real(number) => rounded(*number),
        SqlValue::Decimal(digits) => digits.parse().map_or_else(|_| digits.clone(), rounded),
        SqlValue::Text(json) if json.starts_with(['[', '{']) => {
            format!("{:?}", replace_in_json(json, without_exponent))
        }
        SqlValue::Text(text) => format!("{text:?}"),
        other => format!("{other:?}"),
    };
    let mut columns: Vec<_> =
        row.iter().map(|(column, value)| format!("{} = {}", name(column), text(value))).collect();
    columns.sort();
    columns
}

/// The last digits of a sum or an average depend on how it is computed.
fn rounded(number: f64) -> String {
    whole(number).map_or_else(|| format!("{number:.11e}"), |it| it.to_string())
}

/// As `jsonb` has a number.
fn without_exponent(number: &str) -> String {
    let float = exact_float(number).filter(|_| number.contains(['e', 'E']));
    float.map_or_else(|| number.to_owned(), |float| float.to_string())
}

fn compare(simulated: &[Vec<String>], postgres: &[Vec<String>]) -> Option<String> {
    let place =
        (0..simulated.len().max(postgres.len())).find(|it| simulated.get(*it) != postgres.get(*it))?;
    let shown = |rows: &[Vec<String>]| match rows.get(place) {
        Some(row) => {
            format!("({})", Vec::from_iter(row.iter().map(|it| format!("{it:.SHOWN_MAX$}"))).join(", "))
        }
        None => "missing".to_owned(),
    };
    Some(format!(
        "row {} is {} of {} rows in the simulated store, and {} of {} rows in PostgreSQL",
        place + 1,
        shown(simulated),
        simulated.len(),
        shown(postgres),
        postgres.len()
    ))
}

/// Whether it has an `ORDER BY` outside of parentheses and quotes.
fn is_ordered(query: &str) -> bool {
    let mut outside = String::new();
    let mut depth = 0;
    for character in query.split('\'').step_by(2).flat_map(str::chars) {
        match character {
            '(' => depth += 1,
            ')' => depth -= 1,
            _ => {}
        }
        outside.push(if depth == 0 && character != ')' { character.to_ascii_lowercase() } else { ' ' });
    }
    Vec::from_iter(outside.split_whitespace()).windows(2).any(|words| words == ["order", "by"])
}

/// Each rebuild of a projection may have its own tables, such as `regatta_orders_v2_3`. Their statements count as the same.
fn without_generations(text: &str) -> String {
    let is_in_name = |character: char| character.is_alphanumeric() || character == '_';
    let without = |word: &str| {
        let name = word.trim_end_matches(|character| !is_in_name(character));
        let kept = if name.starts_with("regatta_") {
            name.trim_end_matches(|it: char| it.is_ascii_digit())
        } else {
            name
        };
        [kept, &word[name.len()..]].concat()
    };
    text.split_inclusive(|character| !is_in_name(character)).map(without).collect()
}

/// The characters of a column in a report: enough for a key, and not a page of a user's text.
const SHOWN_MAX: usize = 120;
