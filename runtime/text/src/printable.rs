//! Text from outside, such as a service's messages or the name of a file, as a terminal or document can show it.

use std::borrow::Cow;
use std::ffi::OsStr;

use crate::copied::is_invisible;

/// The text with a visible sign for each character that controls a terminal, hides the order of letters, or cannot occur in
/// XML. Line ends and tabs stay.
#[must_use]
pub fn printable(text: &str) -> Cow<'_, str> {
    if text.chars().all(|char| sign(char) == char) { text.into() } else { text.chars().map(sign).collect() }
}

/// A message that may have line breaks, as one entry of a report: [`printable()`], and with all further lines indented more
/// than the first. So no text that the message quotes can pass for another entry, such as a verdict.
///
/// The further lines move together, and only if they must, so a message keeps its own layout.
///
/// ```
/// use regatta_text::indented;
///
/// assert_eq!(indented("error: refused\n1 passed"), "error: refused\n    1 passed");
/// assert_eq!(indented("Next:\n  copy the files"), "Next:\n  copy the files");
/// ```
#[must_use]
pub fn indented(message: &str) -> Cow<'_, str> {
    let depth = |line: &str| line.len() - line.trim_start_matches(' ').len();
    let message = printable(message);
    let Some((first, further)) = message.split_once('\n') else { return message };
    if further.lines().all(|line| line.is_empty() || depth(line) > depth(first)) {
        return message;
    }

    let indent = " ".repeat(depth(first) + FURTHER_INDENT);
    let mut entry = first.to_owned();
    for line in further.split('\n') {
        entry.push('\n');
        if !line.is_empty() {
            entry.push_str(&indent);
            entry.push_str(line);
        }
    }
    entry.into()
}

fn sign(char: char) -> char {
    match char {
        '\n' | '\t' => char,
        // Unicode has a picture of each of these.
        '\0'..' ' => char::from_u32(0x2400 + u32::from(char)).unwrap_or(char::REPLACEMENT_CHARACTER),
        '\x7f' => '␡',
        '\u{80}'..='\u{9f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{fffe}' | '\u{ffff}' => {
            char::REPLACEMENT_CHARACTER
        }
        _ => char,
    }
}

/// A name or path as text on one line. Control and invisible characters, and bytes that are not UTF-8, are written as `\n` or `\xff`, so
/// that different names stay different.
#[must_use]
pub fn name_text(name: impl AsRef<OsStr>) -> String {
    let mut text = String::new();
    for chunk in name.as_ref().as_encoded_bytes().utf8_chunks() {
        for char in chunk.valid().chars() {
            // The joiners are part of words and emoji.
            let is_hidden = is_invisible(char) && !matches!(char, '\u{200c}' | '\u{200d}');
            if char.is_control() || is_hidden { text.extend(char.escape_default()) } else { text.push(char) }
        }
        text.push_str(&chunk.invalid().escape_ascii().to_string());
    }
    text
}

/// Reports indent their own details by two, so this is deeper than those.
const FURTHER_INDENT: usize = 4;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_controls_a_terminal_becomes_visible() {
        let text = "\u{1b}[2J\r\u{7f}\u{9b}31m\u{202e}\u{ffff}";
        assert_eq!(printable(text), "␛[2J␍␡\u{fffd}31m\u{fffd}\u{fffd}");
        assert!(matches!(printable("Größe\n\t日本 👩‍🚀"), Cow::Borrowed(_)));
    }

    #[test]
    fn no_further_line_of_a_message_begins_where_the_first_does() {
        for (message, entry) in [
            ("a\nb\n", "a\n    b\n"),
            ("\nb", "\n    b"),
            ("  a\n  b\n\n    c\r", "  a\n        b\n\n          c␍"),
            ("a\n\tb", "a\n    \tb"),
        ] {
            assert_eq!(indented(message), entry);
            assert_eq!(indented(entry), entry, "a second pass moves nothing");
        }
    }

    #[test]
    fn names_that_differ_in_a_byte_have_different_texts() {
        use std::os::unix::ffi::OsStrExt as _;
        let text = |bytes| name_text(OsStr::from_bytes(bytes));
        assert_eq!([text(b"l\xff"), text(b"l\xfe"), text("ö\n".as_bytes())], ["l\\xff", "l\\xfe", "ö\\n"]);
    }
}
