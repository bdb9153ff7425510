//! Variables as env files, templates and copied text leave them.

use std::ffi::OsString;

use regatta_text::copied::is_blank;
use regatta_text::diagnostic::nearest;

use super::key::{Key, PREFIX};

/// A value without the blanks, invisible characters and quotes around it. Docker's env files keep quotes.
pub(super) fn bare(value: OsString) -> OsString {
    value.to_str().map(|text| unquoted(text).into()).unwrap_or(value)
}

/// The items of a list.
pub(super) fn items(text: &str) -> impl Iterator<Item = &str> {
    let items = text.split(|letter| matches!(letter, ',' | ';') || is_blank(letter));
    items.map(|item| item.trim_matches(is_quote)).filter(|item| !item.is_empty())
}

/// The setting that a variable which is none was probably meant to be.
pub(super) fn meant(variable: &str) -> Option<Key> {
    let variable = variable.to_lowercase();
    let name = variable.strip_prefix(&PREFIX.to_lowercase())?;
    // Kubernetes sets such variables for each service, and one may be called `regatta-http`.
    if ["service_host", "service_port", "_tcp", "_udp"].iter().any(|part| name.contains(part)) {
        return None;
    }

    let words: Vec<&str> = name.split('_').collect();
    let is_within = |key: &Key| key.name().split('_').all(|word| words.contains(&word));
    nearest(name, Key::ALL.map(Key::name))
        .and_then(Key::named)
        .or_else(|| Key::ALL.into_iter().find(is_within))
}

fn unquoted(text: &str) -> &str {
    let text = text.trim_matches(is_blank);
    let inner = text.strip_prefix(is_quote).and_then(|rest| rest.strip_suffix(is_quote));
    inner.unwrap_or(text).trim_matches(is_blank)
}

const fn is_quote(letter: char) -> bool {
    matches!(letter, '"' | '\'' | '“' | '”' | '‘' | '’')
}
