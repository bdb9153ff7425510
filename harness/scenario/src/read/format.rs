//! The JSON schema of scenario files, for editors: what the readers ask an empty file for.
//!
//! It accepts every file that `regatta check` accepts, and some more: a reference to another part of the file is any
//! text here, and `"${key}"` may stand for most values.

use serde_json::{Map, Value as Json, json};

use super::fields::describe;
use super::file::{self, Source};
use super::names;
use super::schema::{one_or_many, reference, text};
use super::units::{BIT_RATE, DURATION, Quantity, SIZE};
use crate::model::Target;

/// A value of the matrix.
const CELL: &str = r"\$\{[^}]+\}";

/// The schema, in the draft 2020-12.
#[must_use]
pub fn schema() -> Json {
    let mut file = describe(|f| file::scenario(f, Source::default())).1;
    let mut definitions = definitions();
    definitions.append(&mut file.definitions);
    let mut schema = file.schema();
    schema["$schema"] = json!("https://json-schema.org/draft/2020-12/schema");
    schema["title"] = json!("A scenario of Regatta");
    schema["description"] = json!("docs/SCENARIOS.md explains the format.");
    schema["$defs"] = definitions.into();
    schema
}

/// The kinds of values that many keys take.
fn definitions() -> Map<String, Json> {
    let quantity = |quantity: &Quantity| {
        parsed(&quantity.pattern(), &format!("A {}, for example {}.", quantity.name, quantity.example))
    };
    let words: Vec<_> = Target::WORDS.iter().map(|(word, _)| *word).collect();
    let described = |mut schema: Json, about: &str| {
        schema["description"] = json!(about);
        schema
    };
    let target = json!({ "anyOf": [one_or_many(text()), reference("choice-in-group")] });
    let definitions = [
        ("cell", json!({ "type": "string", "pattern": CELL, "description": "A value of the matrix." })),
        ("duration", quantity(&DURATION)),
        ("signed-duration", parsed(&format!("-?{}", DURATION.pattern()), "A duration that may be negative.")),
        ("size", quantity(&SIZE)),
        ("bit-rate", quantity(&BIT_RATE)),
        ("percentage", parsed("[0-9][0-9.]* *%", "A percentage, for example 8%.")),
        ("signed-percentage", parsed("-?[0-9][0-9.]* *%", "A percentage that may be negative.")),
        ("point", described(text(), "The id of a step, an expectation or a load.")),
        ("condition", described(text(), "A CEL expression over the cluster as observed.")),
        ("nodes", described(one_or_many(text()), "A node, a group, or a list of them.")),
        ("choice-in-group", describe(names::choice_in_group).1.schema()),
        (
            "target",
            described(target, &format!("Nodes, a choice among nodes, or a word: {}.", words.join(", "))),
        ),
        ("receiver", json!({ "oneOf": [text(), describe(names::receiver).1.schema()] })),
    ];
    definitions.map(|(name, schema)| (name.to_owned(), schema)).into_iter().collect()
}

/// A text of this form.
fn parsed(pattern: &str, about: &str) -> Json {
    json!({ "type": "string", "pattern": format!("(^{pattern}$)|({CELL})"), "description": about })
}
