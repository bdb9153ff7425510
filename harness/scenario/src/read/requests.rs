//! `request` and `http` of a `[[load]]`, with the keys that go with them.

use std::time::Duration;

use serde_json::json;

use super::fields::Fields;
use super::limits::{CONNECTIONS_MAX, KEYS_MAX, USERS_MAX};
use super::request_text::{Written, check_placeholders, without_padding};
use super::schema;
use super::sequence::{self, Available};
use crate::model::{
    HttpRequest, HttpRequests, Keys, RequestClient, RequestPiece, Requests, Round, Sequence, Url, Users,
};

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
    let args = f
        .json("args", "{ item = \"tea\" }")
        .about("For `request`, the arguments in the `Setup` from which the client is created.")
        .or_default();
    requests(f, RequestClient::Function { name, args })
}

/// Reads an HTTP load.
pub(super) fn by_http(f: &Fields<'_>, key: &'static str) -> Round {
    let given = f.table(key, http).optional();
    let given = given.unwrap_or_else(|| super::fields::describe(http).0);

    let has_key = given.requests().flat_map(HttpRequest::pieces).any(|piece| *piece == RequestPiece::Key);
    if f.is_right() && !has_key {
        f.ignores("keys", "neither the path, the body nor a header has `{{key}}`");
    }
    requests(f, RequestClient::Http(given))
}

fn requests(f: &Fields<'_>, client: RequestClient) -> Round {
    let keys = f
        .table("keys", keys)
        .about(
            "For `http` and `request`, the keys from which each request draws one. By default, 1,000 keys \
             are equally likely.",
        )
        .or_default();
    let timeout = f
        .time("timeout")
        .about(format_args!(
            "For `http` and `request`, the time after which a request counts as lost, up to {TIMEOUT_MAX:?}."
        ))
        .or(TIMEOUT_DEFAULT);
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
        count: f.integer("count", 1..=KEYS_MAX).about("The number of keys, which count from 0.").required(),
        skew: f
            .number("skew", "1.0", 0.0..=SKEW_MAX)
            .about(
                "The exponent of their Zipf distribution. With the default, 0, all keys are equally likely.",
            )
            .or_default(),
    }
}

fn http(f: &Fields<'_>) -> HttpRequests {
    let to = f.nodes("to").about("The nodes that get the requests in turn.").not_empty();
    let port = f.integer("port", 1..=u16::MAX.into()).about("The port of the nodes in `to`.");
    let (to, port) = if f.has("url") || f.describing {
        (to.or_default(), port.optional().unwrap_or_default())
    } else {
        (to.required(), port.required())
    };
    if f.describing {
        let either = json!({ "oneOf": [{ "required": ["to", "port"] }, { "required": ["url"] }] });
        f.description.borrow_mut().rules.push(either);
    } else if !["url", "sequence", "path"].iter().any(|key| f.has(key)) {
        f.text("path", "/carts/{{key}}").required();
    }
    let url = url(f);
    let written = Written::read(f);

    let base_path = match &url {
        Some(url) if has_paths(f) => url.path.trim_end_matches('/'),
        Some(url) => &url.path,
        None => "",
    };
    let users = users(f);
    let has_file_of_users = matches!(users, Users::File(_));
    let available =
        Available { base_path, has_file_of_users, headers: &written.headers, ..Available::default() };
    let login = f
        .each("login", sequence::EXAMPLE, |f| available.named_request(f))
        .about("The requests that are sent once for each user, before the load begins.")
        .or_default();
    let sequences = sequences(f, &written, &Available { has_row: f.has("data"), ..available });

    let Written { method, path, headers, body, statuses } = written;
    HttpRequests {
        to,
        port: port as u16,
        method,
        path,
        headers,
        body,
        statuses,
        connections: f
            .integer("connections", 1..=CONNECTIONS_MAX)
            .about(
                "The most concurrent requests, to all nodes together. The default is 256, or all requests \
                 in flight of a closed load.",
            )
            .optional(),
        url,
        ca: f
            .text("ca", "certs/ca.pem")
            .about("A PEM file with the authorities to trust for `url`, in place of those of the system.")
            .map(Into::into)
            .optional(),
        users,
        data: f
            .text("data", "data/items.csv")
            .about("A file of CSV or JSON Lines, whose rows the sequences take in turn.")
            .map(Into::into)
            .optional(),
        login,
        sequences,
    }
}

fn url(f: &Fields<'_>) -> Option<Url> {
    let url = f.value("url", "https://localhost:8443", &schema::text, |given| {
        let url = without_padding(given.text()?.text.clone()).parse::<Url>();
        url.map_err(|error| given.report(error.to_string(), None)).ok()
    });
    let url = url
        .about("A server outside the run, in place of `to` and `port`. It stands before each `path`.")
        .optional();
    if f.has("ca") && f.is_right() && !url.as_ref().is_some_and(|url| url.is_https) {
        f.report("ca", "`ca` needs a `url` that begins with `https://`", None);
    }
    let url = url?;

    f.needs("key", "url");
    check_placeholders(f, "url", &url.path);
    if f.has("to") || f.has("port") {
        f.report("url", "a load has either `url`, or `to` and `port`", None);
    } else if has_paths(f) && url.path.contains(['?', '#', '{']) {
        f.report(
            "url",
            "this URL stands before each path, so it has no query or placeholder",
            "move that to `path`",
        );
    } else if f.has("login") && !f.has("path") && !f.has("sequence") {
        f.report("login", "no request follows this login", "add `path` or a `sequence`");
    }
    Some(url)
}

/// Whether a URL is only the beginning of the requests' URLs.
fn has_paths(f: &Fields<'_>) -> bool {
    ["path", "login", "sequence"].iter().any(|key| f.has(key))
}

/// The tables of `sequence`, or else the one request that `http` itself describes.
fn sequences(f: &Fields<'_>, written: &Written, available: &Available<'_>) -> Vec<Sequence> {
    let example = "[{ request = [{ name = \"cart\", path = \"/cart\" }] }]";
    let sequences = f
        .each("sequence", example, |f| available.sequence(f))
        .about("The sequences of requests from which each operation draws one.");
    let Some(sequences) = sequences.not_empty().optional() else {
        available.check_text(f, "url", available.base_path);
        return vec![Sequence { weight: 1, requests: vec![available.request(f, written)] }];
    };

    f.allow(["name", "check", "next"]);
    for key in
        ["name", "method", "path", "body", "status", "check", "next"].into_iter().filter(|key| f.has(key))
    {
        f.report(
            key,
            format!("beside `sequence`, `{key}` belongs to no request"),
            "move it into a `request`",
        );
    }

    // A header of all requests may use what any of them keeps.
    let kept = sequences.iter().flat_map(|it| &it.requests).flat_map(|request| &request.keep);
    available.kept.borrow_mut().extend(kept.map(|(name, _)| name.clone()));
    written.headers.iter().for_each(|(_, value)| available.check_text(f, "headers", value));
    sequences
}

fn users(f: &Fields<'_>) -> Users {
    let range = 1..=USERS_MAX;
    let schema = &|| json!({ "anyOf": [schema::integer(&range), schema::text()] });
    let users = f.value("users", "10", schema, |given| match given.node.as_text() {
        Some(file) => Some(Users::File(file.into())),
        None => given.integer(&range).map(Users::Count),
    });
    users.about("The number of users, or a file with a row for each. The default is `1`.").or(Users::Count(1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Vocabulary;
    use crate::read::{check, load_stored, load_str};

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
                let shows_notation = matches!(&help[..], [only] if only.contains("`{{key}}`"));
                assert!(shows_notation, "{key}, {wrong}: {help:?}");
            }
        }
    }

    #[test]
    fn a_fragment_in_the_path_gets_a_warning() {
        assert_eq!(help("path = '/tags/#{{key}}'"), ["write `%23` to send a `#`"]);
    }

    fn read(keys: &str) -> HttpRequests {
        let cells = load_str("f.toml", &file(keys), &Vocabulary::default()).expect("a scenario");
        match &cells[0].loads[0].round.requests().expect("requests").client {
            RequestClient::Http(http) => http.clone(),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_placeholder_may_stand_among_other_braces() {
        let text = |text: &str| RequestPiece::Text(text.to_owned());
        for (body, pieces) in [
            ("{{ number }}", vec![RequestPiece::Number]),
            ("{issues{{key}}}", vec![text("{issues"), RequestPiece::Key, text("}")]),
            ("{{{key}}}", vec![text("{"), RequestPiece::Key, text("}")]),
            ("{issues{ key }}", vec![text("{issues{ key }}")]),
            ("{issues{{literal.key}}}", vec![text("{issues"), text("{key}"), text("}")]),
        ] {
            let keys = format!("path = '/', body = '{body}'");
            assert_eq!(help(&keys), [""; 0], "{body}");
            assert_eq!(read(&keys).sequences[0].requests[0].body, pieces, "{body}");
        }
    }

    #[test]
    fn single_braces_are_refused_with_the_remedy() {
        for (keys, remedy) in [
            ("path = '/{key}'", "write `{{key}}`"),
            ("path = '/', headers.Id = '{other}-{number}'", "write `{{number}}`"),
            ("path = '/', body = '{issues{key}}'", "write `{{literal.key}}` or `{ key }`"),
            ("sequence.request = { name = 'a', path = '/{{key}' }", "write `{{key}}`"),
        ] {
            load_str("f.toml", &file(keys), &Vocabulary::default()).expect_err(keys);
            assert!(help(keys)[0].contains(remedy), "{keys}: {:?}", help(keys));
        }
    }

    #[test]
    fn a_stored_run_with_single_braces_sends_what_it_sent() {
        let stored = load_stored("f.toml", &file("path = '/{key}/{number}/{id}'"), &Vocabulary::default());
        let stored = stored.expect("it can run");

        let sent = &stored.cells[0].loads[0].http().expect("an HTTP load").sequences;
        assert_eq!(*sent, read("path = '/{{key}}/{{number}}/{id}'").sequences);
        assert_eq!(stored.warnings.len(), 1);
    }

    #[test]
    fn a_variable_is_noted_once_and_any_other_placeholder_is_refused() {
        let http = read("path = '/{{env.A}}', headers.B = '{{ env.B }} {{env.A}}'");
        assert_eq!(
            (
                Vec::from_iter(http.names_in(crate::model::ValueSource::Environment)).join(" "),
                &*http.headers[0].1
            ),
            ("A B".to_owned(), "{{env.B}} {{env.A}}")
        );

        let refused =
            load_str("f.toml", &file("path = '/{{ip}}'"), &Vocabulary::default()).expect_err("refused");
        assert!(refused.to_string().contains("a request has no placeholder `{{ip}}`"), "{refused}");
    }

    #[test]
    fn a_request_that_could_not_be_sent_or_checked_is_a_mistake_in_the_file() {
        let keeps = "{ name = 'a', path = '/', keep.id = 'body.id' }";
        let uses = "{ name = 'b', path = '/{{kept.id}}' }";
        read(&format!("sequence.request = [{keeps}, {uses}]"));

        for (keys, message) in [
            (&*format!("sequence.request = [{uses}, {keeps}]"), "no earlier request keeps `id`"),
            (&format!("sequence = [{{ request = {keeps} }}, {{ request = {uses} }}]"), "keeps `id`"),
            (&format!("sequence.request = {keeps}, headers.A = '{{{{kept.di}}}}'"), "keeps `di`"),
            (&format!("sequence.request = {keeps}, check = 'true'"), "belongs to no request"),
            ("path = '/', check = 'body.id == kept.id'", "no earlier request keeps `id`"),
            ("path = '/', check = 'nodes.size() > 0'", "unknown variable `nodes`"),
            ("path = '/', check = 'status'", "must be true or false"),
            ("path = '/', check = 'has(headers.ETag)'", "lower case"),
            ("path = '/{{row.id}}'", "has no row"),
            ("path = '/{{row.First Name}}', data = 'a.csv'", "malformed"),
            ("path = '/', name = 'a.b'", "cannot be a name"),
            ("path = '/', ca = 'ca.pem'", "needs a `url`"),
            ("url = 'http://localhost'", "either `url`"),
            ("path = '/{{user.name}}'", "the users have no `name`"),
            ("users = 2", "needs `path`"),
        ] {
            let refused = load_str("f.toml", &file(keys), &Vocabulary::default()).expect_err(keys);
            assert!(refused.to_string().contains(message), "{keys}: {refused}");
        }
    }

    #[test]
    fn a_standard_method_is_read_in_any_case() {
        for (given, sent) in [("post", "POST"), ("Delete", "DELETE"), ("brew", "brew")] {
            assert_eq!(read(&format!("path = '/', method = '{given}'")).method, sent);
        }
    }
}
