//! The method, the path, the headers and the body of an HTTP request, and the placeholders in them.

use regatta_types::Words;
use serde_json::json;

use super::fields::Fields;
use super::template::placeholders;
use crate::model::{RequestPiece, ValueSource};
use crate::tree::Value;

/// A request as its table has it.
pub(super) struct Written {
    pub(super) method: String,
    pub(super) path: String,
    pub(super) headers: Vec<(String, String)>,
    pub(super) body: String,
    pub(super) statuses: Vec<u16>,
}

impl Written {
    pub(super) fn read(f: &Fields<'_>) -> Self {
        let written = Self {
            method: method(f.text("method", "POST").about("The HTTP method.").or("GET".to_owned())),
            path: f
                .text("path", "/carts/{{key}}")
                .about(
                    "The path with its query. A path that begins with a placeholder takes that value as a \
                     link.",
                )
                .map(without_padding)
                .or_default(),
            headers: headers(f),
            body: f
                .text("body", r#"'{"item": "tea"}'"#)
                .about("The body. It is sent as `application/json` unless a header sets `Content-Type`.")
                .map(without_padding)
                .or_default(),
            statuses: f
                .integers("status", 200..=599)
                .about(
                    "The status codes that count as an answer. The default is 200 to 299. A redirect is not \
                     followed.",
                )
                .or_default()
                .into_iter()
                .map(|it| it as u16)
                .collect(),
        };
        if !f.is_right() {
            return written;
        }

        if !is_token(&written.method) {
            f.report("method", "`method` must be one word", "for example \"POST\"");
        }
        if f.has("path") && !written.path.starts_with('/') && !begins_with_link(&written.path) {
            f.report(
                "path",
                "`path` must begin with `/`, or with a link such as `{{kept.place}}`",
                "name the server in `to` and `port`, or in `url`",
            );
        }
        if written.path.contains('#') {
            f.warn("path", "`#` and what follows it are not sent", "write `%23` to send a `#`");
        }
        written.texts().for_each(|(key, text)| check_placeholders(f, key, text));
        written
    }

    /// The texts that may have placeholders, each with its key in the file.
    pub(super) fn texts(&self) -> impl Iterator<Item = (&'static str, &String)> {
        let values = self.headers.iter().map(|(_, value)| ("headers", value));
        [("path", &self.path), ("body", &self.body)].into_iter().chain(values)
    }
}

/// Whether a path begins with a value, which then is a link.
pub(super) fn begins_with_link(path: &str) -> bool {
    matches!(pieces(path).first(), Some(RequestPiece::Value(..)))
}

/// Splits a text at its placeholders.
pub(super) fn pieces(text: &str) -> Vec<RequestPiece> {
    let values =
        placeholders(text).filter_map(|(start, name)| Some((start, name.len() + "{{}}".len(), value(name)?)));
    let mut found: Vec<_> = values.collect();
    // Only the scenario of a stored run can have single braces. It must repeat as it ran.
    let single = in_single_braces(text)
        .filter_map(|(start, name)| Some((start, name.len() + "{}".len(), value(name)?)));
    found.extend(single);
    found.sort_by_key(|(start, ..)| *start);

    let plain = |text: &str| (!text.is_empty()).then(|| RequestPiece::Text(text.to_owned()));
    let mut pieces = Vec::new();
    let mut done = 0;
    for (start, length, piece) in found {
        pieces.extend(plain(&text[done..start]));
        pieces.push(piece);
        done = start + length;
    }
    pieces.extend(plain(&text[done..]));
    pieces
}

/// Reports what looks like a placeholder, but is not one.
pub(super) fn check_placeholders(f: &Fields<'_>, key: &str, text: &str) {
    let help = "the placeholders are `{{key}}`, `{{number}}`, `{{env.NAME}}`, `{{user.NAME}}`, `{{row.NAME}}` and `{{kept.NAME}}`; \
                `{{literal.NAME}}` sends `{NAME}`";
    // A column of a spreadsheet may well have a space in its name.
    let is_malformed = |(start, _): (usize, &str)| placeholders(text).all(|(other, _)| other != start);

    if let Some((_, name)) = placeholders(text).find(|(_, name)| value(name).is_none()) {
        f.flaw(key, format!("a request has no placeholder `{{{{{name}}}}}`"), help);
    } else if ["{{row.", "{{user."].iter().any(|start| text.match_indices(start).any(is_malformed)) {
        let help = "write `_` for each character of a column's name that is no letter, digit or `-`";
        f.flaw(key, "the placeholder of a column is malformed", help);
    } else if let Some((_, name)) = in_single_braces(text).find(|(_, name)| value(name).is_some()) {
        // Files of 0.1.6 mean the placeholder, and GraphQL means a field. Nothing tells them apart for certain.
        let help = format!(
            "write `{{{{{name}}}}}` for the placeholder; to send the text, as in GraphQL, write `{{{{literal.{name}}}}}` or `{{ {name} }}`"
        );
        f.flaw(key, format!("`{{{name}}}` needs double braces"), &help);
    } else if let Some((_, name)) = in_single_braces(text).next() {
        // Single braces also occur in real requests, as in GraphQL.
        f.warn(key, format!("`{{{name}}}` is sent as it stands"), help);
    }
}

fn value(placeholder: &str) -> Option<RequestPiece> {
    match placeholder.split_once('.') {
        Some(("literal", name)) => Some(RequestPiece::Text(format!("{{{name}}}"))),
        Some((source, name)) => Some(RequestPiece::Value(ValueSource::from_name(source)?, name.to_owned())),
        None if placeholder == "key" => Some(RequestPiece::Key),
        None if placeholder == "number" => Some(RequestPiece::Number),
        None => None,
    }
}

/// Reads `{{ name }}`, the notation of many other tools, as `{{name}}`.
pub(super) fn without_padding(mut text: String) -> String {
    let tight = text.replace("{{ ", "{{").replace(" }}", "}}");
    for (_, name) in placeholders(&tight) {
        text = text.replace(&["{{ ", name, " }}"].concat(), &["{{", name, "}}"].concat());
    }
    text
}

/// Servers tell `post` from `POST`, and know only the latter. A method of the service's own keeps its spelling.
fn method(given: String) -> String {
    let capitals = given.to_ascii_uppercase();
    if METHODS.contains(&capitals.as_str()) { capitals } else { given }
}

fn headers(f: &Fields<'_>) -> Vec<(String, String)> {
    let schema = &|| json!({ "type": "object", "additionalProperties": { "type": "string" } });
    let headers = f.value("headers", "{ Idempotency-Key = \"{{number}}\" }", schema, |given| {
        let table = given.node.as_table().or_else(|| given.wrong_type("a table of texts"))?;
        let mut headers = Vec::new();
        for entry in &table.entries {
            let name = &entry.key;
            let value = entry.node.as_text().filter(|value| !value.contains(char::is_control));
            let is_framing = FRAMING.iter().any(|framing| framing.eq_ignore_ascii_case(name));
            match value {
                _ if !is_token(name) => given.report(format!("`{name}` is not the name of a header"), None),
                _ if is_framing => given.report(format!("the client sets `{name}` itself"), "remove it"),
                Some(value) => headers.push((name.clone(), without_padding(value.to_owned()))),
                // It has been reported.
                None if matches!(entry.node.value, Value::Bad) => {}
                None => given.report(format!("the header `{name}` must be a text of one line"), None),
            }
        }
        Some(headers)
    });
    headers
        .about(
            "The headers. Those of `http` go with every request, unless the request has a header with the \
             same name.",
        )
        .or_default()
}

/// Those of RFC 9110, section 9, and of RFC 5789.
const METHODS: [&str; 9] = ["GET", "HEAD", "POST", "PUT", "DELETE", "CONNECT", "OPTIONS", "TRACE", "PATCH"];
/// The headers that say where a body ends.
const FRAMING: [&str; 2] = ["Content-Length", "Transfer-Encoding"];

/// As RFC 9110 defines it, in section 5.6.2.
fn is_token(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|it| it.is_ascii_alphanumeric() || "!#$%&'*+-.^_`|~".contains(it))
}

/// Where each word in single braces begins, and the word. JSON has none, because it quotes its names.
fn in_single_braces(text: &str) -> impl Iterator<Item = (usize, &str)> {
    text.match_indices('{').filter_map(|(start, _)| {
        let rest = &text[start + 1..];
        let (word, after) = rest.split_at(rest.find(|it: char| !it.is_ascii_alphabetic() && it != '_')?);
        let is_double = text[..start].ends_with('{') && after.starts_with("}}");
        (!word.is_empty() && after.starts_with('}') && !is_double).then_some((start, word))
    })
}
