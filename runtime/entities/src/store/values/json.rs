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
        let value = match Value::deserialize(column)? {
            Value::String(text) => serde_json::from_str(&text),
            // SQLite stores a text that is only a number as that number.
            number => serde_json::from_value(number),
        };
        value.map(Self).map_err(D::Error::custom)
    }
}

/// Equal values get the same text, because SQLite compares that.
impl From<Value> for SqlValue {
    fn from(value: Value) -> Self {
        Self::Json(sorted_text(value))
    }
}

/// Without spaces, and with the keys in order.
pub(in crate::store) fn sorted_text(mut value: Value) -> String {
    value.sort_all_objects();
    value.to_string()
}
