//! Variables as env files, templates and copied text leave them.

use std::ffi::{OsStr, OsString};

use regatta_text::copied::is_blank;
use regatta_text::diagnostic::nearest;

use super::key::{FILE_VARIABLE, Key, PREFIX};

/// A value without the blanks, invisible characters and quotes around it. Docker's env files keep quotes.
pub(super) fn bare(value: OsString) -> OsString {
    value.to_str().map(|text| unquoted(text).into()).unwrap_or(value)
}

/// The items of a list.
pub(super) fn items(text: &str) -> impl Iterator<Item = &str> {
    let items = text.split(|letter| matches!(letter, ',' | ';') || is_blank(letter));
    items.map(|item| item.trim_matches(is_quote)).filter(|item| !item.is_empty())
}

/// The variable that an unknown one was probably meant to be.
pub(super) fn meant(variable: &str) -> Option<String> {
    let variable = variable.to_uppercase();
    let words: Vec<&str> = variable.split(['_', '-', '.']).filter(|word| !word.is_empty()).collect();
    let (first, words) = words.split_first()?;
    let name = words.join("_");

    let variables: Vec<String> =
        Key::ALL.into_iter().map(Key::variable).chain([FILE_VARIABLE.to_owned()]).collect();
    let known = || variables.iter().filter_map(|variable| variable.strip_prefix(PREFIX));
    let prefix = PREFIX.trim_end_matches('_');

    let found = if *first == prefix {
        let is_within = |known: &&str| known.split('_').all(|word| words.contains(&word));
        // As in `REGATTA_ACLFILE`. Other settings also begin unrelated words, such as `NAMESPACE`.
        let is_joined = |known: &&str| ["ACL", "AUDIT"].contains(known) && name.starts_with(known);
        // As in `REGATTA_ADDR`.
        let is_shortened = |known: &&str| name.len() >= 4 && known.starts_with(&name);
        nearest(&name, known())
            .or_else(|| known().find(|known| is_within(known) || is_joined(known) || is_shortened(known)))
    } else {
        // With a mistake in the prefix, only an exact name shows that the variable is meant for a node.
        nearest(first, [prefix]).and_then(|_| known().find(|known| *known == name))
    };
    found.map(|name| format!("{PREFIX}{name}"))
}

/// Whether Kubernetes has set a variable for a service, or Docker for a link. Its name then begins with the name of the
/// service, which may be `regatta` or `regatta-http`.
pub(super) fn is_of_platform(variable: &str, value: &OsStr) -> bool {
    let value = value.to_str().unwrap_or_default();
    let is_protocol =
        |word: &str| ["tcp", "udp", "sctp"].iter().any(|known| word.eq_ignore_ascii_case(known));
    let words: Vec<&str> = variable.split('_').collect();

    (1..words.len()).any(|start| match words[start..] {
        ["SERVICE", "HOST"] | ["SERVICE", "PORT", ..] => true,
        // The value tells this from an attempt to set a port, as in `REGATTA_HTTP_PORT=9370`.
        ["PORT"] => value.split_once("://").is_some_and(|(scheme, _)| is_protocol(scheme)),
        ["PORT", number, protocol, ..] => number.parse::<u16>().is_ok() && is_protocol(protocol),
        // Docker passes on the variables of a linked container, and names the link `/CONTAINER/ALIAS`.
        ["ENV", _, ..] => true,
        ["NAME"] => value.starts_with('/') && value.matches('/').count() == 2,
        _ => false,
    })
}

fn unquoted(text: &str) -> &str {
    let text = text.trim_matches(is_blank);
    let inner = text.strip_prefix(is_quote).and_then(|rest| rest.strip_suffix(is_quote));
    inner.unwrap_or(text).trim_matches(is_blank)
}

const fn is_quote(letter: char) -> bool {
    matches!(letter, '"' | '\'' | '“' | '”' | '‘' | '’')
}
