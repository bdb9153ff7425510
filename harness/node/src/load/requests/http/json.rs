//! Reads the JSON of a response or of a row, and writes its values again, so that no number loses a digit.
//!
//! Conditions have floats, and integers of 64 bits with a sign. A larger integer is an id, and would be another id as a float, so
//! they see a text.
//!
//! serde_json splits one list or map at a time into raw parts, and only the parts that are needed are read further. Its feature
//! `arbitrary_precision` would change that crate for the user's code too.

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use regatta_scenario::condition::Needs;
use regatta_scenario::condition::value::{self, Value, WrittenNumber};
use serde::de::{Deserialize, Deserializer, IgnoredAny, MapAccess, Visitor};
use serde_json::Value as Json;
use serde_json::value::RawValue;

/// The deepest level that can be read. A part that is not needed may have any depth.
pub(super) const DEPTH_MAX: usize = 200;

/// `None` if the text is no JSON, or a needed part is too deep.
pub(super) fn parse(text: &str, needs: &Needs) -> Option<Value> {
    // RFC 8259, section 8.1, lets a parser ignore a byte order mark, as browsers do.
    let text = text.trim_start_matches('\u{feff}').trim_ascii();
    // Splitting a list or a map checks all of it.
    if !(text.starts_with(['[', '{']) && needs.has_parts()) {
        serde_json::from_str::<IgnoredAny>(text).ok()?;
    }
    read(text, needs, DEPTH_MAX)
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

/// A text from CSV or the environment, which have no types. If it spells a number, `true` or `false`, it is written without quotes.
pub(super) fn untyped(text: &str) -> Value {
    let is_bare = text.starts_with(|first: char| first.is_ascii_digit() || "-tf".contains(first))
        && text.trim_ascii_end() == text
        && serde_json::from_str::<IgnoredAny>(text).is_ok();
    if is_bare { written(text, value::text(text)) } else { value::text(text) }
}

fn read(raw: &str, needs: &Needs, depth: usize) -> Option<Value> {
    Some(match raw.as_bytes().first()? {
        b'[' if !needs.has_parts() => value::list([]),
        b'{' if !needs.has_parts() => value::record([]),
        b'[' => {
            let elements: Vec<&RawValue> = serde_json::from_str(raw).ok()?;
            let (inner, depth) = (needs.of_each(), depth.checked_sub(1)?);
            let element =
                |raw: &RawValue| inner.map_or(Some(Value::Null), |needs| read(raw.get(), needs, depth));
            Value::List(elements.into_iter().map(element).collect::<Option<_>>()?)
        }
        b'{' => {
            let mut reader = serde_json::Deserializer::from_str(raw);
            let map = reader.deserialize_map(Entries { needs, depth: depth.checked_sub(1)? }).ok()?;
            reader.end().ok().and(map)?
        }
        b'"' => value::text(&serde_json::from_str::<Text<'_>>(raw).ok()?.0),
        b't' => Value::Bool(true),
        b'f' => Value::Bool(false),
        b'n' => Value::Null,
        _ => match raw.parse() {
            // An integer would lose this sign.
            Ok(0) if raw.starts_with('-') => written(raw, Value::Int(0)),
            Ok(integer) => Value::Int(integer),
            Err(_) if raw.contains(['.', 'e', 'E']) => written(raw, Value::Float(raw.parse().ok()?)),
            Err(_) => written(raw, value::text(raw)),
        },
    })
}

fn written(digits: &str, value: Value) -> Value {
    Value::Written(Arc::new(WrittenNumber { digits: digits.into(), value }))
}

/// Reads the needed entries of a map.
struct Entries<'a> {
    needs: &'a Needs,
    depth: usize,
}

impl<'de> Visitor<'de> for Entries<'_> {
    type Value = Option<Value>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Option<Value>, A::Error> {
        let mut entries: Vec<(Cow<'static, str>, Value)> = Vec::new();
        while let Some((Text(name), raw)) = map.next_entry::<Text<'de>, &RawValue>()? {
            if let Some(needs) = self.needs.of_entry(&name) {
                let Some(value) = read(raw.get(), needs, self.depth) else { return Ok(None) };
                entries.push((Cow::Owned(name.into_owned()), value));
            }
        }

        // Of equal names the last counts, as in JavaScript.
        entries.reverse();
        entries.sort_by(|one, other| one.0.cmp(&other.0));
        entries.dedup_by(|one, other| one.0 == other.0);
        Ok(Some(Value::Map(entries.into())))
    }
}

/// A string in which half of a surrogate pair is replaced. RFC 8259, section 8.2, allows that half, and a text that was cut
/// within an emoji has it. serde_json accepts it only in bytes.
struct Text<'a>(Cow<'a, str>);

impl<'de> Deserialize<'de> for Text<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_bytes(TextVisitor)
    }
}

struct TextVisitor;

impl<'de> Visitor<'de> for TextVisitor {
    type Value = Text<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string")
    }

    fn visit_borrowed_bytes<E>(self, bytes: &'de [u8]) -> Result<Text<'de>, E> {
        Ok(Text(String::from_utf8_lossy(bytes)))
    }

    fn visit_bytes<E>(self, bytes: &[u8]) -> Result<Text<'de>, E> {
        Ok(Text(String::from_utf8_lossy(bytes).into_owned().into()))
    }
}

#[cfg(test)]
mod tests {
    use regatta_scenario::condition::Observation;
    use regatta_scenario::{Vocabulary, load_str};
    use serde_json::json;

    use super::*;

    fn whole(text: &str) -> Option<Value> {
        parse(text, &Needs::WHOLE)
    }

    #[test]
    fn only_an_integer_that_would_lose_digits_becomes_a_text() {
        for (text, expected) in [
            ("[9223372036854775807,9223372036854775808]", Some(json!([i64::MAX, "9223372036854775808"]))),
            ("-9223372036854775809", Some(json!("-9223372036854775809"))),
            (r#"["é\" 99999999999999999999 \\", true]"#, Some(json!(["é\" 99999999999999999999 \\", true]))),
            ("\u{feff}[0.50000000000000000000, 1e-2]", Some(json!([0.5, 0.01]))),
            (r#" {"a": 1, "b": {}, "a": 2} "#, Some(json!({ "a": 2, "b": {} }))),
            ("[-]", None),
            ("[01]", None),
            ("\"open", None),
            ("{} x", None),
            ("true story", None),
            ("", None),
        ] {
            assert_eq!(whole(text).as_ref().map(Json::from), expected, "{text}");
        }
    }

    #[test]
    fn a_number_keeps_its_digits_and_a_text_stays_a_text() {
        let text = r#"[972.3856542365431,-0,1E400,0.10,18446744073709551616,"12345","true"]"#;
        assert_eq!(write(&whole(text).expect("JSON")), text);

        let cells = ["12345", "01234", "-1.50", "true", "tea", "null", "1 ", "[1]"].map(untyped);
        assert_eq!(write(&value::list(cells)), r#"[12345,"01234",-1.50,true,"tea","null","1 ","[1]"]"#);
    }

    #[test]
    fn an_expression_gets_the_parts_that_it_needs_and_has_the_value_that_the_whole_gives() {
        let text = r#"{"ok":true,"all":[{"n":1,"tags":["a"]},{"n":2,"tags":[]}],"by":{"x":{"n":3,"m":4}}}"#;
        for (check, needed) in [
            ("body.ok && !has(body.error)", r#"{"ok":true}"#),
            ("has(body.by) && size(body.all) == 2", r#"{"all":[{},{}],"by":{}}"#),
            ("body.all.all(body, body.n > 0)", r#"{"all":[{"n":1},{"n":2}]}"#),
            (
                "body.all.filter(it, it.n == 1)[0].tags == ['a']",
                r#"{"all":[{"n":1,"tags":["a"]},{"n":2,"tags":[]}]}"#,
            ),
            ("body.by.all(key, body.by[key].n < body['by'].x.m)", r#"{"by":{"x":{"m":4,"n":3}}}"#),
            ("'x' in body.by", r#"{"by":{"x":{"m":4,"n":3}}}"#),
        ] {
            let file = format!(
                "about = 'x'\nnode = [{{ name = 'n' }}]\nstep = [{{ load = 'l' }}]
                load = [{{ id = 'l', from = 'n', model = 'closed', http = {{ to = 'n', port = 80, path = '/', check = {check:?} }} }}]"
            );
            let cells = load_str("f.toml", &file, &Vocabulary::default()).expect(check);
            let check = cells[0].loads[0]
                .http()
                .and_then(|http| http.sequences[0].requests[0].check.as_ref())
                .expect("a check");

            let body = parse(text, &Needs::of("body", [check])).expect("JSON");
            assert_eq!(write(&body), needed, "{check:?}");
            assert_eq!(check.evaluate(&Observation::of_response([("body", body)])), Ok(true), "{check:?}");
        }
    }

    #[test]
    fn half_an_emoji_and_a_deep_value_are_json() {
        let cut = whole(r#"{"\ud83d": "a\ud83d", "ok": "\ud83d\ude00"}"#).expect("JSON");
        assert_eq!(cut.get("ok"), Some(&value::text("😀")));

        let nested = |depth| format!("{}{}", "[".repeat(depth), "]".repeat(depth));
        assert!(whole(&nested(DEPTH_MAX)).is_some() && whole(&nested(DEPTH_MAX + 1)).is_none());
        assert!(parse(&nested(100_000), &Needs::default()).is_some(), "no part of it is needed");
    }
}
