//! JSON from and to `serde_json`.

use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use super::value::SqlValue;

/// A field of a row that is read from a column with JSON. This needs the feature `json`.
///
/// ```
/// use regatta_entities::store::{Json, Simulated, Sql};
///
/// #[derive(serde::Deserialize)]
/// struct Line {
///     tags: Json<Vec<String>>,
/// }
///
/// # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), regatta_entities::store::StoreError> {
/// # let store = Simulated::default();
/// let query = Sql::new("SELECT $1 AS tags").bind(serde_json::json!(["green", "loose"]));
/// let lines: Vec<Line> = query.fetch(&store).await?;
/// assert_eq!(lines[0].tags.0, ["green", "loose"]);
/// # Ok(()) }
/// ```
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct Json<T>(
    /// What the JSON stands for.
    pub T,
);

impl<'de, T: DeserializeOwned> Deserialize<'de> for Json<T> {
    fn deserialize<D: Deserializer<'de>>(column: D) -> Result<Self, D::Error> {
        let value = match JsonColumn::deserialize(column)?.0 {
            Value::String(text) => serde_json::from_str(&text),
            // SQLite stores a text that is only a number as that number.
            number => serde_json::from_value(number),
        };
        value.map(Self).map_err(D::Error::custom)
    }
}

/// The decoder of rows knows this name.
#[derive(Deserialize)]
struct JsonColumn(Value);

/// Equal values get the same text, because SQLite compares that.
impl From<Value> for SqlValue {
    fn from(mut value: Value) -> Self {
        value.sort_all_objects();
        Self::Json(value.to_string())
    }
}

/// A JSON text as a bound [`Value`] has it: without spaces, and with the keys in order. Its numbers keep their digits.
///
/// `None` if serde_json cannot read it, as when it is nested too deeply.
#[cfg(feature = "postgres")]
pub(in crate::store) fn sorted_text(json: &str) -> Option<String> {
    use regatta_text::numbers::replace_in_json;

    // A `Value` would round a long number, so it gets only the number's place in this list.
    let mut numbers = Vec::new();
    let with_places = replace_in_json(json, |number| {
        numbers.push(number);
        (numbers.len() - 1).to_string()
    });

    let mut value: Value = serde_json::from_str(&with_places).ok()?;
    value.sort_all_objects();
    Some(replace_in_json(&value.to_string(), |place| {
        numbers[place.parse::<usize>().expect("each number is a place")]
    }))
}
