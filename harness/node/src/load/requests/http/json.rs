//! Parses the JSON of a response or of a row, so that no integer loses a digit.
//!
//! Conditions have integers of 64 bits with a sign. A larger integer is an id, and would be another id as a float, so it becomes a
//! text. serde_json keeps such digits only with a feature that would change that crate for the user's own code too.

use serde_json::Value as Json;

pub(super) fn parse(bytes: &[u8]) -> Option<Json> {
    // RFC 8259, section 8.1, lets a parser ignore a byte order mark, as browsers do.
    let mut rest = str::from_utf8(bytes).ok()?.trim_start_matches('\u{feff}');
    let mut exact = String::with_capacity(rest.len());
    while let Some(start) = rest.find(|it: char| it == '"' || it == '-' || it.is_ascii_digit()) {
        let end = start + token_length(&rest[start..])?;
        let token = &rest[start..end];
        let quote = if is_large_integer(token) { "\"" } else { "" };
        exact.extend([&rest[..start], quote, token, quote]);
        rest = &rest[end..];
    }
    serde_json::from_str(&(exact + rest)).ok()
}

/// The length of the string or the number with which a text begins; `None` if the string has no end.
fn token_length(text: &str) -> Option<usize> {
    let Some(inner) = text.strip_prefix('"') else {
        return Some(text.bytes().take_while(|byte| b"0123456789+-.eE".contains(byte)).count());
    };
    let mut is_escaped = false;
    let length = inner.bytes().position(|byte| {
        let is_end = byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        is_end
    })?;
    Some(length + "\"\"".len())
}

fn is_large_integer(token: &str) -> bool {
    let digits = token.strip_prefix('-').unwrap_or(token);
    !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit()) && token.parse::<i64>().is_err()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_an_integer_that_would_lose_digits_becomes_a_text() {
        for (text, expected) in [
            ("[9223372036854775807,9223372036854775808]", Some(json!([i64::MAX, "9223372036854775808"]))),
            ("-9223372036854775809", Some(json!("-9223372036854775809"))),
            (r#"["é\" 99999999999999999999 \\", true]"#, Some(json!(["é\" 99999999999999999999 \\", true]))),
            ("\u{feff}[0.50000000000000000000, 1e-2]", Some(json!([0.5, 0.01]))),
            ("[-]", None),
            ("\"open", None),
        ] {
            assert_eq!(parse(text.as_bytes()), expected, "{text}");
        }
    }
}
