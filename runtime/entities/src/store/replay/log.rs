//! What a simulated store notes of its SQL. A log that lacks a step is dropped, because a replay of the rest would mislead.

use std::time::{Duration, UNIX_EPOCH};

use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;

use super::recording::RecordingError;
use crate::store::values::calendar;
use crate::store::{Sql, SqlRow, SqlValue};

#[derive(Debug, Default)]
pub(in crate::store) enum Log {
    /// No SQL has run, and none is noted.
    #[default]
    Unused,
    /// SQL has run that was not noted.
    Missed,
    /// The steps, encoded one after the other.
    Noting(Vec<u8>),
    /// It has passed its bound.
    Full,
}

impl Log {
    pub(in crate::store) fn begin(&mut self) {
        if matches!(self, Self::Unused) {
            *self = Self::Noting(Vec::new());
        }
    }

    pub(in crate::store) fn note(&mut self, step: impl FnOnce() -> Step) {
        match self {
            Self::Unused => *self = Self::Missed,
            Self::Missed | Self::Full => {}
            Self::Noting(bytes) => {
                bytes.extend(postcard::to_allocvec(&step()).expect("postcard encodes every part of a step"));
                if bytes.len() > LOG_BYTES_MAX {
                    *self = Self::Full;
                }
            }
        }
    }

    pub(in crate::store) fn bytes(&self) -> Result<&[u8], RecordingError> {
        match self {
            Self::Unused | Self::Missed => Err(RecordingError::NotRecorded),
            Self::Noting(bytes) => Ok(bytes),
            Self::Full => Err(RecordingError::TooLong),
        }
    }
}

/// Something that has succeeded in SQLite.
#[derive(Serialize, Deserialize)]
pub(in crate::store) enum Step {
    /// A transaction that was committed, with its guard first.
    Transaction(Vec<Statement>),
    /// A query, how many rows it could have returned, and those that it has.
    Query { query: Statement, max: usize, rows: Rows },
    /// The content of a table at the end.
    Table { name: String, rows: Rows },
}

#[derive(Serialize, Deserialize)]
pub(in crate::store) struct Statement {
    text: String,
    values: Vec<Value>,
}

impl From<Sql> for Statement {
    fn from(sql: Sql) -> Self {
        Self { text: sql.text.into_owned(), values: sql.values.into_iter().map(Value::from).collect() }
    }
}

impl From<Statement> for Sql {
    fn from(Statement { text, values }: Statement) -> Self {
        values.into_iter().map(SqlValue::from).fold(Self::new(text), Self::bind)
    }
}

#[derive(Serialize, Deserialize)]
pub(in crate::store) struct Rows(Vec<Vec<(String, Value)>>);

impl From<Vec<SqlRow>> for Rows {
    fn from(rows: Vec<SqlRow>) -> Self {
        Self(
            rows.into_iter()
                .map(|row| row.into_iter().map(|(name, it)| (name, it.into())).collect())
                .collect(),
        )
    }
}

impl From<Rows> for Vec<SqlRow> {
    fn from(Rows(rows): Rows) -> Self {
        rows.into_iter().map(|row| row.into_iter().map(|(name, it)| (name, it.into())).collect()).collect()
    }
}

/// An [`SqlValue`], whose own encoding leaves the variant out.
#[derive(Serialize, Deserialize)]
enum Value {
    Null,
    Bool(bool),
    Integer(i64),
    Real(f64),
    Text(String),
    Bytes(ByteBuf),
    Uuid([u8; 16]),
    UnixUs(i64),
    Json(String),
    Decimal(String),
}

impl From<SqlValue> for Value {
    fn from(value: SqlValue) -> Self {
        match value {
            SqlValue::Null => Self::Null,
            SqlValue::Bool(truth) => Self::Bool(truth),
            SqlValue::Integer(number) => Self::Integer(number),
            SqlValue::Real(number) => Self::Real(number),
            SqlValue::Text(text) => Self::Text(text),
            SqlValue::Bytes(bytes) => Self::Bytes(bytes.into()),
            SqlValue::Uuid(id) => Self::Uuid(id),
            SqlValue::Timestamp(time) => Self::UnixUs(calendar::unix_us(time)),
            SqlValue::Json(json) => Self::Json(json),
            SqlValue::Decimal(digits) => Self::Decimal(digits),
        }
    }
}

impl From<Value> for SqlValue {
    fn from(value: Value) -> Self {
        match value {
            Value::Null => Self::Null,
            Value::Bool(truth) => Self::Bool(truth),
            Value::Integer(number) => Self::Integer(number),
            Value::Real(number) => Self::Real(number),
            Value::Text(text) => Self::Text(text),
            Value::Bytes(bytes) => Self::Bytes(bytes.into_vec()),
            Value::Uuid(id) => Self::Uuid(id),
            Value::UnixUs(us @ 0..) => Self::Timestamp(UNIX_EPOCH + Duration::from_micros(us.unsigned_abs())),
            Value::UnixUs(us) => Self::Timestamp(UNIX_EPOCH - Duration::from_micros(us.unsigned_abs())),
            Value::Json(json) => Self::Json(json),
            Value::Decimal(digits) => Self::Decimal(digits),
        }
    }
}

/// About half a million short statements. Many simulations may run at a time, each with its log in memory.
pub(super) const LOG_BYTES_MAX: usize = 64 << 20;
