//! The values of entities as JSON, as `regatta attach` shows them, and what has changed between two states.

use std::collections::BTreeSet;

use regatta::instrument::entities::{Contents, Payload};
use regatta_console::cbor_as_json;
use serde_json::Value;

/// A value, cut if it is long.
pub(super) fn text(payload: &Payload) -> String {
    cut(whole(payload))
}

/// A value after a space. A unit is left out.
pub(super) fn suffix(payload: &Payload) -> String {
    if tree(payload) == Some(Value::Null) { String::new() } else { format!(" {}", text(payload)) }
}

/// A request, as its name and its fields.
pub(super) fn request(request: &Payload) -> String {
    match tree(request) {
        Some(Value::String(name)) if !name.is_empty() && name.chars().all(char::is_alphanumeric) => cut(name),
        Some(value) => variant(&value),
        None => text(request),
    }
}

/// A reply. That of a typed entity repeats the name of its request, which is left out.
pub(super) fn reply(request: &Payload, reply: &Payload) -> String {
    let Some(value) = tree(reply) else { return text(reply) };
    let request = tree(request);
    match (request.as_ref().and_then(only_entry), only_entry(&value)) {
        (Some((asked, _)), Some((answered, result))) if asked == answered => variant(result),
        _ => variant(&value),
    }
}

/// A state, cut if it is long.
pub(super) fn state(contents: &Contents) -> String {
    cut(whole_state(contents))
}

pub(super) fn whole_state(contents: &Contents) -> String {
    contents.state.as_ref().map_or_else(|| "default".to_owned(), whole)
}

/// Each field that differs between two states, with both values.
pub(super) fn changes(before: &Contents, after: &Contents) -> Vec<String> {
    let mut changes = Vec::new();
    if let (Some(old), Some(new)) =
        (before.state.as_ref().and_then(tree), after.state.as_ref().and_then(tree))
    {
        compare("", Some(&old), Some(&new), &mut changes);
    }
    if changes.is_empty() {
        changes.push(format!("{} → {}", state(before), state(after)));
    }
    if changes.len() > CHANGES_MAX {
        let more = changes.split_off(CHANGES_MAX).len();
        changes.push(format!("… and {more} more fields"));
    }
    changes
}

/// `None` is an entry that a map lacks.
fn compare(path: &str, old: Option<&Value>, new: Option<&Value>, changes: &mut Vec<String>) {
    let mut add = |path: &str, old: String, new: String| {
        let colon = if path.is_empty() { "" } else { ": " };
        changes.push(format!("{path}{colon}{} → {}", cut(old), cut(new)));
    };
    match (old, new) {
        _ if old == new => {}
        (Some(Value::Object(old)), Some(Value::Object(new))) => {
            for key in old.keys().chain(new.keys()).collect::<BTreeSet<_>>() {
                let path = if path.is_empty() { key.clone() } else { format!("{path}.{key}") };
                compare(&path, old.get(key), new.get(key), changes);
            }
        }
        // A list mostly grows at its end, which a cut would hide.
        (Some(Value::Array(old)), Some(Value::Array(new))) if old.len() > SHORT_LIST => {
            let same = old.iter().zip(new).take_while(|(old, new)| old == new).count();
            let rest = |list: &[Value]| Value::from(&list[same..]).to_string();
            add(&format!("{path}[{same}..]"), rest(old), rest(new));
        }
        _ => {
            let shown = |value: Option<&Value>| value.map_or_else(|| "absent".to_owned(), Value::to_string);
            add(path, shown(old), shown(new));
        }
    }
}

/// Serde writes a variant with content as a map with one entry.
fn variant(value: &Value) -> String {
    cut(match only_entry(value) {
        Some((name, Value::Null)) => name.clone(),
        Some((name, content)) => format!("{name} {content}"),
        None => value.to_string(),
    })
}

fn only_entry(value: &Value) -> Option<(&String, &Value)> {
    value.as_object().filter(|entries| entries.len() == 1)?.iter().next()
}

fn tree(payload: &Payload) -> Option<Value> {
    match payload {
        Payload::Cbor(cbor) => Some(cbor_as_json(cbor).1),
        Payload::Large { .. } => None,
    }
}

fn whole(payload: &Payload) -> String {
    match payload {
        Payload::Cbor(cbor) => cbor_as_json(cbor).0,
        Payload::Large { bytes, .. } => format!("({bytes} bytes)"),
    }
}

fn cut(mut text: String) -> String {
    if text.len() > VALUE_BYTES_MAX {
        text.truncate(text.floor_char_boundary(VALUE_BYTES_MAX));
        text.push('…');
    }
    text
}

/// A few lines of a terminal.
const VALUE_BYTES_MAX: usize = 400;
/// Changed fields that one event lists.
const CHANGES_MAX: usize = 20;
/// A list of up to so many elements is shown whole when it changes.
const SHORT_LIST: usize = 4;
