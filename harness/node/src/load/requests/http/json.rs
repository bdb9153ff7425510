//! Reads the JSON of a response or of a row, and writes its values again, so that no number loses a digit.
//!
//! Conditions have floats, and integers of 64 bits with a sign. A larger integer is an id, and would be another id as a float, so
//! they see a text.
//!
//! serde_json alone would round such a number. Its feature `arbitrary_precision` would change that crate for the user's code too.

use std::sync::Arc;

use regatta_scenario::condition::value::{self, Value, WrittenNumber};
use regatta_text::numbers::replace_in_json;
use serde::de::IgnoredAny;
use serde_json::Value as Json;

pub(super) fn parse(bytes: &[u8]) -> Option<Value> {
    // RFC 8259, section 8.1, lets a parser ignore a byte order mark, as browsers do.
    let text = str::from_utf8(bytes).ok()?.trim_start_matches('\u{feff}');

    // serde_json would round a long number, so it gets only the number's place in this list.
    let mut numbers = Vec::new();
    let with_places = replace_in_json(text, |number| {
        numbers.push(number);
        (numbers.len() - 1).to_string()
    });
    let numbers: Vec<Value> = numbers.into_iter().map(number).collect::<Option<_>>()?;
    Some(with_numbers(&serde_json::from_str(&with_places).ok()?, &numbers))
}

pub(super) fn write(value: &Value) -> String {
    match value {
        Value::Written(number) => number.digits.to_string(),
        Value::List(elements) => format!("[{}]", Vec::from_iter(elements.iter().map(write)).join(",")),
        Value::Map(entries) => {
            let entries =
                entries.iter().map(|(name, value)| format!("{}:{}", Json::from(&**name), write(value)));
            format!("{{{}}}", Vec::from_iter(entries).join(","))
        }
        other => Json::from(other).to_string(),
    }
}

/// `None` if JSON has no such number.
fn number(digits: &str) -> Option<Value> {
    serde_json::from_str::<IgnoredAny>(digits).ok()?;
    let value = match digits.parse() {
        Ok(integer) => return Some(Value::Int(integer)),
        Err(_) if digits.contains(['.', 'e', 'E']) => Value::Float(digits.parse().ok()?),
        Err(_) => value::text(digits),
    };
    Some(Value::Written(Arc::new(WrittenNumber { digits: digits.into(), value })))
}

fn with_numbers(json: &Json, numbers: &[Value]) -> Value {
    match json {
        Json::Number(place) => numbers[place.as_u64().expect("each number is a place") as usize].clone(),
        Json::Array(elements) => value::list(elements.iter().map(|element| with_numbers(element, numbers))),
        Json::Object(entries) => {
            value::map(entries.iter().map(|(name, entry)| (name.as_str(), with_numbers(entry, numbers))))
        }
        other => other.into(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_an_integer_that_would_lose_digits_becomes_a_text() {
        for (text, expected) in [
            ("[9223372036854775807,9223372036854775808]", Some(json!([i64::MAX, "9223372036854775808"]))),
            ("-9223372036854775809", Some(json!("-9223372036854775809"))),
            (r#"["é\" 99999999999999999999 \\", true]"#, Some(json!(["é\" 99999999999999999999 \\", true]))),
            ("\u{feff}[0.50000000000000000000, 1e-2]", Some(json!([0.5, 0.01]))),
            ("[-]", None),
            ("[01]", None),
            ("\"open", None),
        ] {
            assert_eq!(parse(text.as_bytes()).as_ref().map(Json::from), expected, "{text}");
        }
    }
}
