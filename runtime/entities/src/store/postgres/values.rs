//! Parameters and columns in PostgreSQL's protocol. A column becomes the value that SQLite returns for it.

use std::error::Error;

use bytes::BytesMut;
use tokio_postgres::Row;
use tokio_postgres::types::{Format, FromSql, IsNull, ToSql, Type, to_sql_checked};

use super::escape;
use crate::store::values::calendar::{self, DAY_US};
use crate::store::values::value::uuid_text;
use crate::store::{SqlRow, SqlValue, StoreError};

pub(super) fn parameter(value: SqlValue) -> (Parameter, Type) {
    let value = match value {
        // The server keeps only 15 digits of a `float8` that it puts into a `numeric` column. From `numeric` to `float8`, it loses
        // nothing. But `numeric` has no negative zero, and no infinity before version 14.
        SqlValue::Real(number) if number.is_finite() && number.to_bits() != (-0.0_f64).to_bits() => {
            SqlValue::Decimal(decimal_text(number))
        }
        other => other,
    };
    let kind = type_of(&value);
    (Parameter(value), kind)
}

/// The shortest digits that give this float again. A whole number that may come back as an `i64` has its exact digits.
fn decimal_text(number: f64) -> String {
    if number.fract() == 0.0 && number.abs() <= i64::MAX as f64 {
        format!("{number:.0}")
    } else {
        number.to_string()
    }
}

const fn type_of(value: &SqlValue) -> Type {
    match value {
        SqlValue::Bool(_) => Type::BOOL,
        SqlValue::Integer(_) => Type::INT8,
        SqlValue::Real(_) => Type::FLOAT8,
        SqlValue::Decimal(_) => Type::NUMERIC,
        SqlValue::Text(_) => Type::TEXT,
        SqlValue::Bytes(_) => Type::BYTEA,
        // The server takes the type from the statement, as for a literal. So a time fits `timestamp` and `timestamptz`,
        // whatever the time zone of the session is.
        SqlValue::Null | SqlValue::Uuid(_) | SqlValue::Timestamp(_) | SqlValue::Json(_) => Type::UNKNOWN,
    }
}

pub(super) fn row(row: &Row) -> Result<SqlRow, StoreError> {
    let mut values = SqlRow::new();
    for (index, column) in row.columns().iter().enumerate() {
        let name = column.name();
        let Column(value) = row.try_get(index).map_err(|error| {
            let cause = error.source().unwrap_or(&error);
            StoreError::new(format!("the column `{name}` cannot be read: {cause}"))
        })?;
        values.insert(name.to_owned(), value);
    }
    Ok(values)
}

type Failure = Box<dyn Error + Send + Sync>;

#[derive(Debug)]
pub(super) struct Parameter(SqlValue);

impl ToSql for Parameter {
    fn to_sql(&self, kind: &Type, out: &mut BytesMut) -> Result<IsNull, Failure> {
        match &self.0 {
            SqlValue::Null => Ok(IsNull::Yes),
            SqlValue::Bool(truth) => truth.to_sql(kind, out),
            SqlValue::Integer(number) => number.to_sql(kind, out),
            SqlValue::Real(number) => number.to_sql(kind, out),
            SqlValue::Decimal(digits) => digits.to_sql(kind, out),
            SqlValue::Text(text) => escape::text(text.clone()).to_sql(kind, out),
            SqlValue::Bytes(bytes) => bytes.to_sql(kind, out),
            SqlValue::Uuid(id) => uuid_text(*id).to_sql(kind, out),
            SqlValue::Timestamp(time) => calendar::time_text(calendar::unix_us(*time))?.to_sql(kind, out),
            SqlValue::Json(json) => escape::json(json).to_sql(kind, out),
        }
    }

    fn accepts(_: &Type) -> bool {
        true
    }

    /// By the value, because a prepared statement has the type that the server has inferred.
    fn encode_format(&self, _: &Type) -> Format {
        if matches!(type_of(&self.0), Type::UNKNOWN | Type::NUMERIC) { Format::Text } else { Format::Binary }
    }

    to_sql_checked!();
}

struct Column(SqlValue);

impl FromSql<'_> for Column {
    fn from_sql(kind: &Type, raw: &[u8]) -> Result<Self, Failure> {
        Ok(Self(match *kind {
            Type::BOOL => bool::from_sql(kind, raw)?.into(),
            Type::INT2 => i64::from(i16::from_sql(kind, raw)?).into(),
            Type::INT4 => i32::from_sql(kind, raw)?.into(),
            Type::INT8 => i64::from_sql(kind, raw)?.into(),
            Type::FLOAT4 => f64::from(f32::from_sql(kind, raw)?).into(),
            Type::FLOAT8 => f64::from_sql(kind, raw)?.into(),
            Type::NUMERIC => numeric(raw)?,
            Type::BYTEA => raw.into(),
            Type::UUID => uuid_text(raw.try_into()?).into(),
            Type::TIMESTAMP | Type::TIMESTAMPTZ => {
                calendar::time_text(i64::from_sql(kind, raw)?.saturating_add(EPOCH_DAYS * DAY_US))?.into()
            }
            Type::DATE => calendar::date_text(i64::from(i32::from_sql(kind, raw)?) + EPOCH_DAYS)?.into(),
            Type::JSON => json(raw)?.into(),
            // The first byte is the version of the format.
            Type::JSONB => json(raw.strip_prefix(&[1]).ok_or("its JSON has an unknown format")?)?.into(),
            _ if <String as FromSql>::accepts(kind) => escape::undo(String::from_sql(kind, raw)?).into(),
            _ => return Err(format!("it has the type {kind}; cast it to text, bigint or float").into()),
        }))
    }

    fn from_sql_null(_: &Type) -> Result<Self, Failure> {
        Ok(Self(SqlValue::Null))
    }

    fn accepts(_: &Type) -> bool {
        true
    }
}

/// An integer if it has no decimal places and fits, and otherwise its digits as the server prints them.
///
/// The format is that of the server's `numeric_send`: the number of digits, the power of the first, the sign, the decimal
/// places, and then the digits, whose base is 10,000.
fn numeric(raw: &[u8]) -> Result<SqlValue, Failure> {
    let words: Vec<u16> = raw.as_chunks().0.iter().copied().map(u16::from_be_bytes).collect();
    let [_, power, sign, places, digits @ ..] = &words[..] else {
        return Err("its number is cut off".into());
    };
    let sign = match sign {
        0x0000 => "",
        0x4000 => "-",
        0xd000 => return Ok(f64::INFINITY.into()),
        0xf000 => return Ok(f64::NEG_INFINITY.into()),
        _ => return Ok(f64::NAN.into()),
    };

    // The server leaves out the groups of zeros at both ends.
    let power = i32::from(power.cast_signed());
    let group = |of_power: i32| {
        let digit = usize::try_from(power - of_power).ok().and_then(|index| digits.get(index));
        format!("{:04}", digit.unwrap_or(&0))
    };
    let integer: String = (0..=power).rev().map(group).collect();
    let integer = format!("{sign}{:0>1}", integer.trim_start_matches('0'));
    if *places == 0 {
        return Ok(integer.parse().map_or(SqlValue::Decimal(integer), SqlValue::Integer));
    }

    let fraction: String = (1..=places.div_ceil(4)).map(|place| group(-i32::from(place))).collect();
    Ok(SqlValue::Decimal(format!("{integer}.{}", &fraction[..usize::from(*places)])))
}

fn json(raw: &[u8]) -> Result<String, Failure> {
    let text = escape::undo(str::from_utf8(raw)?.to_owned()).replace('\0', r"\u0000");
    // The server adds spaces and has its own order of keys. SQLite returns the text that was bound.
    #[cfg(feature = "json")]
    let text = crate::store::values::json::sorted_text(&text).unwrap_or(text);
    Ok(text)
}

/// PostgreSQL counts from the year 2000, which begins this many days after 1970.
const EPOCH_DAYS: i64 = 10_957;
