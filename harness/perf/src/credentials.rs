//! Hides what may be a credential in the options of `bench URL`, before they are stored.
//!
//! No rule tells a credential from any other value. So a value stays only where it is plainly none, as in `Accept` or `/items`.

use std::ffi::OsString;

use regatta_scenario::secrets::names_credential;

/// The words of a command line without those parts.
pub(crate) fn command_line(words: &[OsString]) -> Vec<OsString> {
    let previous = [None].into_iter().chain(words.iter().map(|word| word.to_str()));
    let hide = |(word, previous): (&OsString, Option<&str>)| {
        let text = word.to_string_lossy();
        match (previous, text.split_once('=')) {
            (Some("--header"), _) => header(&text).into(),
            (Some("--body"), _) => value(&text).into(),
            (Some("--check"), _) => condition(&text).into(),
            (_, Some(("--check", given))) => format!("--check={}", condition(given)).into(),
            (_, Some(("--header", given))) => format!("--header={}", header(given)).into(),
            (_, Some(("--body", given))) => format!("--body={}", value(given)).into(),
            _ if text.contains("://") => url(&text).into(),
            _ => word.clone(),
        }
    };
    words.iter().zip(previous).map(hide).collect()
}

/// `NAME: VALUE` without the value.
pub(crate) fn header(text: &str) -> String {
    let Some((name, given)) = text.split_once(':') else { return value(text) };
    let is_one_of = |names: &[&str]| names.iter().any(|it| name.eq_ignore_ascii_case(it));

    if is_one_of(&PLAIN_HEADERS) {
        text.to_owned()
    } else if is_one_of(&LOGIN_HEADERS) || names_credential(name) {
        // A renewed token makes no other load, so this has no checksum.
        format!("{name}: (hidden)")
    } else {
        format!("{name}: {}", value(given.trim()))
    }
}

/// A URL without its query, its fragment, and a token in its path, as a webhook has. One with a password is refused before.
pub(crate) fn url(text: &str) -> String {
    let (address, rest) = text.split_once(['?', '#']).map_or((text, None), |(it, rest)| (it, Some(rest)));
    let is_words = |segment: &str| segment.bytes().all(|it| it.is_ascii_lowercase() || b"-_.".contains(&it));

    let segments = address.split('/').enumerate().map(|(index, segment)| {
        let is_plain = index < SEGMENTS_BEFORE_PATH || segment.len() < TOKEN_BYTES_MIN || is_words(segment);
        if is_plain { segment.to_owned() } else { value(segment) }
    });
    Vec::from_iter(segments).join("/") + &rest.map(|rest| format!("?{}", value(rest))).unwrap_or_default()
}

/// A condition without the contents of its strings.
pub(crate) fn condition(text: &str) -> String {
    let mut hidden = String::new();
    let mut rest = text;
    while let Some(start) = rest.find(['"', '\'']) {
        let (code, string) = rest.split_at(start + 1);
        let mut is_escaped = false;
        let end = string.find(|it: char| {
            let is_end = code.ends_with(it) && !is_escaped;
            is_escaped = it == '\\' && !is_escaped;
            is_end
        });

        let (content, after) = string.split_at(end.unwrap_or(string.len()));
        let (quote, after) = after.split_at(after.len().min(1));
        hidden.extend([code, &if content.is_empty() { String::new() } else { value(content) }, quote]);
        rest = after;
    }
    hidden + rest
}

/// What stands for a value. One byte of a checksum lets a comparison notice another load, and is too little to find the value by.
pub(crate) fn value(text: &str) -> String {
    format!("(hidden-{:02x})", crc32fast::hash(text.as_bytes()) as u8)
}

const PLAIN_HEADERS: [&str; 6] =
    ["Accept", "Accept-Encoding", "Accept-Language", "Content-Type", "Host", "User-Agent"];
const LOGIN_HEADERS: [&str; 3] = ["Authorization", "Cookie", "Proxy-Authorization"];
/// Those of `http://host`.
const SEGMENTS_BEFORE_PATH: usize = 3;
/// A shorter segment, such as `v2` or `1042`, is too easy to guess for a token.
const TOKEN_BYTES_MIN: usize = 10;
