//! Characters that come with copied text: those that no one sees, and those that look like a quote or a hyphen.
//!
//! A parser need not know them. [`Lines::diagnostic`](crate::diagnostic::Lines::diagnostic) names them for each mistake
//! in a file, and [`with_hint`] for a mistake in a value that has no file.
//!
//! The list is written by hand, because `escape_debug` leaves typographic quotes and dashes as they are, and names no remedy.

use std::fmt;

/// Whether a character has no width, such as a byte order mark or a zero-width space.
#[must_use]
pub const fn is_invisible(char: char) -> bool {
    matches!(char, '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}' | '\u{2066}'..='\u{2069}' | '\u{feff}')
}

/// Whether a character is white space or [invisible](is_invisible).
#[must_use]
pub const fn is_blank(char: char) -> bool {
    char.is_whitespace() || is_invisible(char)
}

/// Names the first character of a refused text that may have come with copying, and says what to do about it.
#[must_use]
pub fn hint(text: &str) -> Option<String> {
    find(text).next().map(|found| format!("it has {found}"))
}

/// The message that refuses a text, followed by its [`hint`] if there is one.
///
/// ```
/// use regatta_text::copied::with_hint;
///
/// assert!(with_hint("it is no number".into(), "1\u{a0}000").contains("a no-break space (U+00A0)"));
/// assert_eq!(with_hint("it is no number".into(), "1 000"), "it is no number");
/// ```
#[must_use]
pub fn with_hint(message: String, text: &str) -> String {
    match hint(text) {
        Some(hint) => format!("{message}; {hint}"),
        None => message,
    }
}

/// A character that may have come with copied text. It is displayed with its name, its code and the remedy.
pub(crate) struct Found {
    /// Counted in characters, from 1.
    pub(crate) column: usize,
    char: char,
    name: &'static str,
    /// The character of a keyboard that it looks like; `None` if it has no width.
    plain: Option<char>,
}

impl Found {
    fn new(column: usize, char: char) -> Option<Self> {
        let (name, plain) = match char {
            ' ' | '\t' | '\n' => return None,
            '\u{a0}' => ("a no-break space", Some(' ')),
            '\u{202f}' => ("a narrow no-break space", Some(' ')),
            '\u{3000}' => ("an ideographic space", Some(' ')),
            '\u{2028}' | '\u{2029}' => ("a line separator", None),
            '\u{200b}' => ("a zero-width space", None),
            '\u{feff}' => ("a byte order mark", None),
            '\u{ad}' => ("a soft hyphen", None),
            '\r' => ("a carriage return", None),
            '“' | '”' | '„' => ("a typographic quote", Some('"')),
            '‘' | '’' | '‚' => ("a typographic quote", Some('\'')),
            '\u{2010}'..='\u{2015}' | '\u{2212}' => ("a typographic dash", Some('-')),
            _ if char.is_control() => ("a control character", None),
            _ if char.is_whitespace() => ("a typographic space", Some(' ')),
            _ if is_invisible(char) => ("an invisible character", None),
            _ => return None,
        };
        Some(Self { column, char, name, plain })
    }

    /// Whether a reader of the text cannot tell that it is there.
    pub(crate) const fn is_unseen(&self) -> bool {
        matches!(self.plain, None | Some(' '))
    }
}

impl fmt::Display for Found {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (U+{:04X}); if it came with copied text, ", self.name, u32::from(self.char))?;
        match self.plain {
            None => write!(f, "delete it"),
            Some(' ') => write!(f, "replace it with a space"),
            Some(plain) => write!(f, "replace it with `{plain}`"),
        }
    }
}

/// The characters of a text that may have come with copying.
pub(crate) fn find(text: &str) -> impl Iterator<Item = Found> {
    let before = std::iter::once(' ').chain(text.chars());
    (1..).zip(text.chars().zip(before)).filter_map(|(column, (char, before))| {
        // The joiners are part of emoji, and of words in some scripts.
        let is_joining = matches!(char, '\u{200c}' | '\u{200d}') && !before.is_ascii();
        Found::new(column, char).filter(|_| !is_joining)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{name_text, units};

    #[test]
    fn each_is_named_with_its_remedy_and_ordinary_text_has_none() {
        for (text, name, remedy) in [
            ("a\u{2009}b", "a typographic space (U+2009)", "replace it with a space"),
            ("a\u{200d}", "an invisible character (U+200D)", "delete it"),
            ("\u{1b}", "a control character (U+001B)", "delete it"),
            ("–seed", "a typographic dash (U+2013)", "replace it with `-`"),
            ("“a”", "a typographic quote (U+201C)", "replace it with `\"`"),
        ] {
            assert_eq!(hint(text), Some(format!("it has {name}; if it came with copied text, {remedy}")));
        }
        assert_eq!(hint("Größe\t日本 👩‍🚀\n"), None);
    }

    #[test]
    fn they_do_not_count_around_a_quantity_and_are_shown_in_a_name() {
        assert_eq!(units::size("\u{feff}1\u{a0}KiB\u{200b}"), Ok(1_024));
        assert_eq!(units::share("\u{202a}5%\u{202c}"), Ok(0.05));
        assert_eq!(name_text("a\u{200b}\u{202e}👩‍🚀"), "a\\u{200b}\\u{202e}👩‍🚀");
    }
}
