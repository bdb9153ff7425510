//! Characters that come with copied text, and that no one sees.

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

#[cfg(test)]
mod tests {
    use crate::{name_text, units};

    #[test]
    fn they_do_not_count_around_a_quantity_and_are_shown_in_a_name() {
        assert_eq!(units::size("\u{feff}1\u{a0}KiB\u{200b}"), Ok(1_024));
        assert_eq!(units::share("\u{202a}5%\u{202c}"), Ok(0.05));
        assert_eq!(name_text("a\u{200b}\u{202e}👩‍🚀"), "a\\u{200b}\\u{202e}👩‍🚀");
    }
}
