//! Finds the credentials within a URL, a connection string or an argument. A program may print one by itself.

use std::ops::Range;

/// Where the text has a password before `@`, or the value of a pair such as `password=…`. The places are in order, and apart.
#[must_use]
pub fn passwords_in(text: &str) -> Vec<Range<usize>> {
    let pairs = text.match_indices('=').filter(|(at, _)| names_credential(text[..*at].trim_end()));
    let mut all = Vec::from_iter(pairs.map(|(at, _)| value_at(text, at + 1)).chain(after_user(text)));

    all.retain(|span| !span.is_empty());
    all.sort_by_key(|span| span.start);
    all.dedup_by(|next, span| next.start < span.end);
    all
}

/// Whether a text ends with the name of a credential, as `--requirepass` and `?api_key` do.
#[must_use]
pub fn names_credential(text: &str) -> bool {
    let name = text.rsplit(|it: char| !it.is_ascii_alphanumeric() && !"-_".contains(it)).next();
    let name = name.unwrap_or_default().to_ascii_lowercase().replace(['-', '_'], "");
    ENDINGS.iter().any(|ending| name.ends_with(ending)) && !name.ends_with("bypass")
}

/// The password of `scheme://user:password@host`, also without the scheme.
fn after_user(text: &str) -> Option<Range<usize>> {
    let start = text.find("://").map_or(0, |at| at + "://".len());
    let rest = &text[start..];
    // A later `@` may be a part of the password, unless the path or the query has begun.
    let first = rest.find('@')?;
    let host_end = rest[first..].find(['/', '?', ' ']).map_or(rest.len(), |at| first + at);
    let end = rest[..host_end].rfind('@')?;
    let colon = rest[..end].find(':').filter(|colon| !rest[..*colon].contains(['/', ' ']))?;

    let is_port = rest[colon + 1..end].split_once('/').is_some_and(|(port, _)| port.parse::<u16>().is_ok());
    (!is_port).then_some(start + colon + 1..start + end)
}

/// The value that begins at this offset, without its quotes.
fn value_at(text: &str, at: usize) -> Range<usize> {
    let rest = text[at..].trim_start();
    let start = text.len() - rest.len();
    let Some(quote) = rest.chars().next().filter(|it| "'\"".contains(*it)) else {
        // Each kind of string has one separator, and a value may contain the others.
        let separator = text[..at].chars().rfind(|it| "?&; ".contains(*it));
        let length = match separator {
            Some('?' | '&') => rest.find('&'),
            Some(';') => rest.find(';'),
            Some(_) => rest.find(' '),
            None if text.starts_with('-') => None,
            None => rest.find(['&', ';', ' ']),
        };
        return start..start + length.unwrap_or(rest.len());
    };

    let mut ends = rest.match_indices(quote).skip(1).map(|(end, _)| end);
    start + 1..start + ends.find(|end| !rest[..*end].ends_with('\\')).unwrap_or(rest.len())
}

/// In lowercase, and without `-` and `_`.
const ENDINGS: [&str; 12] = [
    "password",
    "passwd",
    "pass",
    "passphrase",
    "pwd",
    "secret",
    "token",
    "apikey",
    "accesskey",
    "accountkey",
    "secretkey",
    "masterauth",
];
