//! Texts with zero bytes, which PostgreSQL cannot store.
//!
//! Two texts never become one, and a text without a zero byte or U+FFFF stays as it is.

pub(super) fn text(text: String) -> String {
    if !text.contains(['\0', ESCAPE]) {
        return text;
    }
    let mut escaped = String::new();
    text.chars().for_each(|character| push(&mut escaped, character));
    escaped
}

/// The same for the strings within JSON, where both characters can be written with `\u`.
pub(super) fn json(json: &str) -> String {
    let mut escaped = String::new();
    let mut rest = json.chars();
    while let Some(character) = rest.next() {
        if character != '\\' {
            push(&mut escaped, character);
            continue;
        }

        match rest.as_str().split_at_checked("u0000".len()) {
            Some((code, after)) if code == "u0000" || code.eq_ignore_ascii_case("uffff") => {
                push(&mut escaped, if code == "u0000" { '\0' } else { ESCAPE });
                rest = after.chars();
            }
            // The next character may be a backslash, which begins nothing.
            _ => escaped.extend([character].into_iter().chain(rest.next())),
        }
    }
    escaped
}

/// A single U+FFFF stays, because another program may have written it.
pub(super) fn undo(escaped: String) -> String {
    if !escaped.contains(ESCAPE) {
        return escaped;
    }

    let mut text = String::new();
    let mut rest = escaped.chars().peekable();
    while let Some(character) = rest.next() {
        let second = rest.next_if(|next| character == ESCAPE && [ZERO, ESCAPE].contains(next));
        text.push(if second == Some(ZERO) { '\0' } else { character });
    }
    text
}

fn push(escaped: &mut String, character: char) {
    match character {
        '\0' => escaped.extend([ESCAPE, ZERO]),
        ESCAPE => escaped.extend([ESCAPE, ESCAPE]),
        _ => escaped.push(character),
    }
}

/// A noncharacter: Unicode keeps it for a program's own use, so ordinary texts lack it.
const ESCAPE: char = '\u{ffff}';
/// A noncharacter too, so that no search for an ordinary character finds it.
const ZERO: char = '\u{fffe}';
