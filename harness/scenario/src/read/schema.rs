//! Pieces of the JSON schema: what a value may be.

use std::ops::RangeInclusive;

use regatta_types::Words;
use serde_json::{Value as Json, json};

/// A kind of value that the schema describes once, under this name.
pub(super) fn reference(kind: &str) -> Json {
    json!({ "$ref": format!("#/$defs/{}", kind.replace(' ', "-")) })
}

pub(super) fn text() -> Json {
    json!({ "type": "string" })
}

/// One of the words of `T`.
pub(super) fn word<T: Words>() -> Json {
    words(T::ALL.iter().map(|word| word.name()))
}

/// One of these words.
pub(super) fn words(words: impl Iterator<Item = &'static str>) -> Json {
    or_cell(json!({ "enum": words.collect::<Vec<_>>() }))
}

/// One of these words, or another one that a suite registers.
pub(super) fn open_words(words: impl Iterator<Item = &'static str>) -> Json {
    json!({ "anyOf": [{ "enum": words.collect::<Vec<_>>() }, text()] })
}

pub(super) fn integer(range: &RangeInclusive<u64>) -> Json {
    let mut schema = json!({ "type": "integer", "minimum": range.start() });
    if *range.end() < u64::MAX {
        schema["maximum"] = json!(range.end());
    }
    or_cell(schema)
}

/// A value, or one of the matrix.
pub(super) fn or_cell(schema: Json) -> Json {
    json!({ "anyOf": [schema, reference("cell")] })
}

/// A value, or a list of such values.
pub(super) fn one_or_many(schema: Json) -> Json {
    json!({ "anyOf": [schema, { "type": "array", "items": schema }] })
}

/// Forbids an empty text or list.
pub(super) fn not_empty(schema: &mut Json) {
    if schema["type"] == "string" {
        schema["minLength"] = json!(1);
    } else if let Some(list) = schema.pointer_mut("/anyOf/1") {
        list["minItems"] = json!(1);
    } else if schema["type"] == "array" {
        schema["minItems"] = json!(1);
    }
}
