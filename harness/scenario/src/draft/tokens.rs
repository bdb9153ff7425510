//! Splits conditions into words.

use crate::condition;

/// Whether a condition has this word outside of quotes and comments.
pub(super) fn has_word(condition: &str, word: &str) -> bool {
    tokens(condition).any(|(token, quoted)| token == word && !quoted)
}

/// The words of a condition, also those in quotes, and each character between them.
pub(crate) fn words(condition: &str) -> impl Iterator<Item = &str> {
    tokens(condition).map(|(token, _)| token)
}

/// The words of a condition, and each character between them, with whether it is in quotes or in a comment.
pub(super) fn tokens(condition: &str) -> impl Iterator<Item = (&str, bool)> {
    let mut quoted = condition::quoted(condition).into_iter().peekable();
    let mut start = 0;
    std::iter::from_fn(move || {
        let rest = &condition[start..];
        let first = rest.chars().next()?;
        let is_word = |c: char| c.is_alphanumeric() || c == '_';
        let length =
            if is_word(first) { rest.find(|c| !is_word(c)).unwrap_or(rest.len()) } else { first.len_utf8() };

        quoted.next_if(|place| place.end <= start);
        let is_quoted = quoted.peek().is_some_and(|place| place.contains(&start));
        start += length;
        Some((&rest[..length], is_quoted))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_end_where_they_end_in_cel() {
        assert!(has_word("true // it's\n && faults.cut.active", "faults"));
        assert!(has_word(r"'it\'s' + r'\' + '''it's''' in faults", "faults"));
        assert!(!has_word("true // no faults", "faults"));
    }
}
