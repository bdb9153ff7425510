//! Hides what may be a credential in the options of `bench URL`, before they are stored.
//!
//! No rule tells a credential from any other value. So all values of headers, the whole query and the whole body are hidden.

use std::ffi::OsString;

/// The words of a command line without those parts.
pub(crate) fn command_line(words: &[OsString]) -> Vec<OsString> {
    let previous = [None].into_iter().chain(words.iter().map(|word| word.to_str()));
    let hide = |(word, previous): (&OsString, Option<&str>)| {
        let text = word.to_string_lossy();
        match (previous, text.split_once('=')) {
            (Some("--header"), _) => header(&text).into(),
            (Some("--body"), _) => value(&text).into(),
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
    text.split_once(':')
        .map_or_else(|| value(text), |(name, given)| format!("{name}: {}", value(given.trim())))
}

/// A URL without its query and its fragment. One with a password is refused before.
pub(crate) fn url(text: &str) -> String {
    match text.split_once(['?', '#']) {
        Some((address, rest)) => format!("{address}?{}", value(rest)),
        None => text.to_owned(),
    }
}

/// What stands for a value. One byte of a checksum lets a comparison notice another load, and is too little to find the value by.
pub(crate) fn value(text: &str) -> String {
    format!("(hidden-{:02x})", crc32fast::hash(text.as_bytes()) as u8)
}
