//! Acts and arguments as a file writes them.

use serde::Serialize;
use serde_json::Value;

/// A value as an inline table of TOML, without the keys that have their defaults.
pub(super) fn inline(value: &impl Serialize) -> String {
    written(&serde_json::to_value(value).expect("acts and arguments are plain data"))
}

fn written(value: &Value) -> String {
    let Value::Object(table) = value else { return value.to_string() };
    let is_default = |key: &str, value: &Value| match key {
        "on" | "child" => false,
        "via" | "how" | "then" | "conflict" | "factory" => {
            ["pid", "plain", "reply", "notify-loser", "player"].iter().any(|it| value == it)
        }
        _ => value.is_null() || value == false || value == 0,
    };

    let mut entries: Vec<_> = table.iter().filter(|(key, value)| !is_default(key, value)).collect();
    entries.sort_by_key(|(key, _)| (*key != "do", *key != "to"));
    let entries: Vec<_> =
        entries.into_iter().map(|(key, value)| format!("{key} = {}", written(value))).collect();
    format!("{{ {} }}", entries.join(", "))
}
