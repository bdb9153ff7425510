//! Finds the text of `contains` in an answer, but not inside a longer word or number.
//!
//! Unicode's rules for word boundaries do not fit the output of programs: they take `role:master` for one word.

/// Whether `wanted` occurs in `text` without going on at either end.
pub(super) fn has_words(text: &str, wanted: &str) -> bool {
    // Occurrences may overlap, so `match_indices` would miss some.
    let mut starts =
        text.char_indices().map(|(start, _)| start).filter(|start| text[*start..].starts_with(wanted));
    starts.any(|start| !splits_word(text, start) && !splits_word(text, start + wanted.len()))
}

fn splits_word(text: &str, at: usize) -> bool {
    let mut earlier = text[..at].chars().rev();
    let mut later = text[at..].chars();
    let [before, second_before, after, second_after] =
        [earlier.next(), earlier.next(), later.next(), later.next()].map(|it| it.unwrap_or(' '));

    let begins_number = matches!(before, '-' | '−' | '.') && after.is_ascii_digit();
    is_in_word(before) && is_in_word(after) && !ends_with_escape(&text[..at])
        || begins_number
        || joins(second_before, before, after)
        || joins(before, after, second_after)
}

/// A terminal's colour, or a line break in a string of JSON.
fn ends_with_escape(text: &str) -> bool {
    let is_parameter = |char: char| char.is_ascii_digit() || char == ';';
    text.strip_suffix('m').is_some_and(|rest| rest.trim_end_matches(is_parameter).ends_with("\x1b["))
        || text.strip_suffix(['n', 'r', 't']).is_some_and(|rest| rest.ends_with('\\'))
}

/// As in `non-leader`, `0.5` and `1,000`. The comma could also separate two numbers, but a wrong failure is the lesser harm.
fn joins(left: char, mark: char, right: char) -> bool {
    match mark {
        '-' => is_in_word(left) && is_in_word(right),
        '.' | ',' => left.is_ascii_digit() && right.is_ascii_digit(),
        _ => false,
    }
}

/// Letters without a case do not count, because many of their scripts put no space between words.
fn is_in_word(char: char) -> bool {
    char.is_lowercase() || char.is_uppercase() || char.is_ascii_digit() || char == '_'
}

#[cfg(test)]
mod tests {
    use super::has_words;

    #[test]
    fn only_whole_words_and_numbers_match() {
        for (text, wanted) in [
            ("inconsistent", "consistent"),
            ("not_ready", "ready"),
            ("non-leader", "leader"),
            ("ungültig", "gültig"),
            ("10", "0"),
            ("lost=0.5", "lost=0"),
            ("1.5", "5"),
            ("-1", "1"),
            ("−1", "1"),
            (".5", "5"),
            ("lost=1,000", "lost=1"),
        ] {
            assert!(!has_words(text, wanted), "`{wanted}` in `{text}`");
        }

        for (text, wanted) in [
            ("inconsistent, then consistent.", "consistent"),
            ("role:master\r\n", "master"),
            (r#"{"state":"leader"}"#, r#"state":"leader""#),
            ("10 0.", "0"),
            ("lag=-1,ok", "-1"),
            ("ba a a", "a a"),
            ("\x1b[1;32mOK\x1b[0m", "OK"),
            (r"a\nok", "ok"),
            ("状态正常。", "正常"),
        ] {
            assert!(has_words(text, wanted), "`{wanted}` in `{text}`");
        }
    }
}
