//! `request` and `http` of a `[[load]]`, with the keys that go with them.

use std::time::Duration;

use serde_json::json;

use super::fields::Fields;
use super::limits::{CONNECTIONS_MAX, KEYS_MAX};
use super::schema;
use super::template::placeholders;
use crate::model::{HttpRequests, KEY_PLACEHOLDER, Keys, NUMBER_PLACEHOLDER, RequestClient, Requests, Round};
use crate::tree::Value;

/// As long as a load waits for the reply to a message.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(10);
/// Histograms record no longer time.
const TIMEOUT_MAX: Duration = Duration::from_secs(60);
/// With this skew, the first key gets 999 of 1,000 requests.
const SKEW_MAX: f64 = 10.0;

/// Reads a load whose requests a function of the suite makes.
pub(super) fn by_function(f: &Fields<'_>, key: &'static str) -> Round {
    let known = f.context.vocabulary.requests();
    let name = f.value(key, "checkout", &schema::text, |given| given.known("request", known.clone()));
    let name = name.required();
    let args = f.json("args", "{ item = \"tea\" }").or_default();
    requests(f, RequestClient::Function { name, args })
}

/// Reads a load of plain HTTP.
pub(super) fn by_http(f: &Fields<'_>, key: &'static str) -> Round {
    let given = f.table(key, http).optional();
    let given = given.unwrap_or_else(|| super::fields::describe(http).0);

    let has_key = texts(&given).any(|(_, text)| text.contains(KEY_PLACEHOLDER));
    if f.is_right() && !has_key {
        f.ignores("keys", "neither the path, the body nor a header has `{key}`");
    }
    requests(f, RequestClient::Http(given))
}

fn requests(f: &Fields<'_>, client: RequestClient) -> Round {
    let keys = f.table("keys", keys).or_default();
    let timeout = f.time("timeout").or(TIMEOUT_DEFAULT);
    if timeout > TIMEOUT_MAX {
        f.report(
            "timeout",
            format!("`timeout` of a request must be at most {}s", TIMEOUT_MAX.as_secs()),
            None,
        );
    }
    Round::Requests(Box::new(Requests { client, keys, timeout }))
}

fn keys(f: &Fields<'_>) -> Keys {
    Keys {
        count: f.integer("count", 1..=KEYS_MAX).required(),
        skew: f.number("skew", "1.0", 0.0..=SKEW_MAX).or_default(),
    }
}

fn http(f: &Fields<'_>) -> HttpRequests {
    let http = HttpRequests {
        to: f.nodes("to").not_empty().required(),
        port: f.integer("port", 1..=u16::MAX.into()).required() as u16,
        method: f.text("method", "POST").map(method).or("GET".to_owned()),
        path: f.text("path", "/carts/{key}").map(single_braces).required(),
        headers: headers(f),
        body: f.text("body", r#"'{"item": "tea"}'"#).map(single_braces).or_default(),
        statuses: f.integers("status", 200..=599).or_default().into_iter().map(|it| it as u16).collect(),
        connections: f.integer("connections", 1..=CONNECTIONS_MAX).optional(),
        variables: Vec::new(),
    };
    if !f.is_right() || !f.has("path") {
        return http;
    }

    if !is_token(&http.method) {
        f.report("method", "`method` must be one word", "for example \"POST\"");
    }
    if !http.path.starts_with('/') {
        f.report("path", "`path` must begin with `/`", "name the nodes in `to`, and the port in `port`");
    }
    if http.path.contains('#') {
        f.warn("path", "`#` and what follows it are not sent", "write `%23` to send a `#`");
    }

    let help =
        format!("the placeholders are `{KEY_PLACEHOLDER}`, `{NUMBER_PLACEHOLDER}` and `{{{{env.NAME}}}}`");
    let mut variables = Vec::new();
    for (key, text) in texts(&http) {
        let mut unknown = None;
        for (_, name) in placeholders(text) {
            match name.strip_prefix("env.") {
                Some(variable) => variables.push(variable.to_owned()),
                None => unknown = Some(name),
            }
        }

        if let Some(name) = unknown {
            f.flaw(key, format!("a request has no placeholder `{{{{{name}}}}}`"), &help);
        } else if let Some(word) = unknown_placeholder(text) {
            // Single braces also occur in real requests, as in GraphQL.
            f.warn(key, format!("`{word}` is sent as it stands"), &help);
        }
    }
    variables.sort_unstable();
    variables.dedup();
    HttpRequests { variables, ..http }
}

/// Reads `{{ name }}`, the notation of many other tools, as `{{name}}`, and `{{key}}` as `{key}`.
fn single_braces(mut text: String) -> String {
    let tight = text.replace("{{ ", "{{").replace(" }}", "}}");
    for (_, name) in placeholders(&tight) {
        text = text.replace(&["{{ ", name, " }}"].concat(), &["{{", name, "}}"].concat());
    }
    for placeholder in [KEY_PLACEHOLDER, NUMBER_PLACEHOLDER] {
        text = text.replace(&["{", placeholder, "}"].concat(), placeholder);
    }
    text
}

/// Servers tell `post` from `POST`, and know only the latter. A method of the service's own keeps its spelling.
fn method(given: String) -> String {
    let capitals = given.to_ascii_uppercase();
    if METHODS.contains(&capitals.as_str()) { capitals } else { given }
}

/// The texts that may have placeholders, each with its key in the file.
fn texts(http: &HttpRequests) -> impl Iterator<Item = (&'static str, &String)> {
    let values = http.headers.iter().map(|(_, value)| ("headers", value));
    [("path", &http.path), ("body", &http.body)].into_iter().chain(values)
}

fn headers(f: &Fields<'_>) -> Vec<(String, String)> {
    let schema = &|| json!({ "type": "object", "additionalProperties": { "type": "string" } });
    let headers = f.value("headers", "{ Idempotency-Key = \"{number}\" }", schema, |given| {
        let table = given.node.as_table().or_else(|| given.wrong_type("a table of texts"))?;
        let mut headers = Vec::new();
        for entry in &table.entries {
            let name = &entry.key;
            let value = entry.node.as_text().filter(|value| !value.contains(char::is_control));
            let is_framing = FRAMING.iter().any(|framing| framing.eq_ignore_ascii_case(name));
            match value {
                _ if !is_token(name) => given.report(format!("`{name}` is not the name of a header"), None),
                _ if is_framing => given.report(format!("the client sets `{name}` itself"), "remove it"),
                Some(value) => headers.push((name.clone(), single_braces(value.to_owned()))),
                // It has been reported.
                None if matches!(entry.node.value, Value::Bad) => {}
                None => given.report(format!("the header `{name}` must be a text of one line"), None),
            }
        }
        Some(headers)
    });
    headers.or_default()
}

/// Those of RFC 9110, section 9, and of RFC 5789.
const METHODS: [&str; 9] = ["GET", "HEAD", "POST", "PUT", "DELETE", "CONNECT", "OPTIONS", "TRACE", "PATCH"];
/// The headers that say where a body ends.
const FRAMING: [&str; 2] = ["Content-Length", "Transfer-Encoding"];

/// As RFC 9110 defines it, in section 5.6.2.
fn is_token(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|it| it.is_ascii_alphanumeric() || "!#$%&'*+-.^_`|~".contains(it))
}

/// The first word in braces that is no placeholder. JSON has none, because it quotes its names.
fn unknown_placeholder(text: &str) -> Option<&str> {
    text.match_indices('{').find_map(|(start, _)| {
        let letters = text[start + 1..].find(|it: char| !it.is_ascii_alphabetic() && it != '_')?;
        let word = text.get(start..start + letters + 2).filter(|word| letters > 0 && word.ends_with('}'))?;
        (![KEY_PLACEHOLDER, NUMBER_PLACEHOLDER].contains(&word)).then_some(word)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Vocabulary;
    use crate::read::{check, load_str};

    fn file(keys: &str) -> String {
        format!(
            "about = 'x'
            node = [{{ name = 'n' }}]
            step = [{{ load = 'l' }}]
            expect = [{{ id = 'e', finally = 'loads.l.errors == 0' }}]
            load = [{{ id = 'l', from = 'n', model = 'closed', http = {{ to = 'n', port = 80, {keys} }} }}]"
        )
    }

    /// The help of each mistake, or else of each warning.
    fn help(keys: &str) -> Vec<String> {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("f.toml");
        std::fs::write(&path, file(keys)).expect("written");

        let found = match check(&path, &Vocabulary::default()) {
            Ok(loaded) => loaded.warnings,
            Err(mistakes) => mistakes.iter().cloned().collect(),
        };
        found.into_iter().map(|it| it.help.unwrap_or_default()).collect()
    }

    #[test]
    fn the_example_for_a_value_of_the_wrong_type_is_accepted() {
        for wrong in [
            "body = { item = 'tea' }",
            "status = '200'",
            "status = ['200']",
            "connections = '8'",
            "headers = 'a'",
        ] {
            let advice = help(&format!("path = '/', {wrong}")).remove(0);
            let example = advice.split('`').nth(1).expect("an example");
            assert_eq!(help(&format!("path = '/', {example}")), [""; 0], "{advice}");
        }
    }

    #[test]
    fn a_mistyped_placeholder_gets_one_message_with_the_right_notation() {
        for wrong in ["${key}", "{Key}", "{{Key}}", "{{web.ip}}", "{{ project }}"] {
            for key in ["path", "path = '/', body", "path = '/', headers.Id"] {
                let help = help(&format!("{key} = '/{wrong}'"));
                assert!(matches!(&help[..], [only] if only.contains("`{key}`")), "{key}, {wrong}: {help:?}");
            }
        }
    }

    #[test]
    fn a_fragment_in_the_path_gets_a_warning() {
        assert_eq!(help("path = '/tags/#{key}'"), ["write `%23` to send a `#`"]);
    }

    fn read(keys: &str) -> HttpRequests {
        let cells = load_str("f.toml", &file(keys), &Vocabulary::default()).expect("a scenario");
        match &cells[0].loads[0].round.requests().expect("requests").client {
            RequestClient::Http(http) => http.clone(),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_placeholder_may_have_double_braces() {
        let http =
            read(r#"path = '/{{key}}', headers.Id = '{{ number }}', body = '{"a":{"b":{key}},"c":{{key}}}'"#);
        let read: Vec<_> = texts(&http).map(|(_, text)| text.as_str()).collect();
        assert_eq!(read, ["/{key}", r#"{"a":{"b":{key}},"c":{key}}"#, "{number}"]);
    }

    #[test]
    fn a_variable_is_noted_once_and_any_other_placeholder_is_refused() {
        let http = read("path = '/{{env.A}}', headers.B = '{{ env.B }} {{env.A}}'");
        assert_eq!(
            (http.variables.join(" "), &*http.headers[0].1),
            ("A B".to_owned(), "{{env.B}} {{env.A}}")
        );

        let refused =
            load_str("f.toml", &file("path = '/{{ip}}'"), &Vocabulary::default()).expect_err("refused");
        assert!(refused.to_string().contains("a request has no placeholder `{{ip}}`"), "{refused}");
    }

    #[test]
    fn a_standard_method_is_read_in_any_case() {
        for (given, sent) in [("post", "POST"), ("Delete", "DELETE"), ("brew", "brew")] {
            assert_eq!(read(&format!("path = '/', method = '{given}'")).method, sent);
        }
    }
}
