//! Numbers that are passed on with their digits.
//!
//! serde_json reads each number as an integer of 64 bits or as a float. It keeps further digits only with a feature that would
//! change that crate for the user's own code too.

/// Replaces each number of a JSON text with what `replacement` returns for it. Strings stay as they are.
///
/// It does not check the syntax, so `replacement` also gets a malformed number, such as `1.2.3`.
///
/// ```
/// use regatta_text::numbers::replace_in_json;
///
/// assert_eq!(replace_in_json(r#"{"1": -2.50}"#, |number| format!("[{number}]")), r#"{"1": [-2.50]}"#);
/// ```
pub fn replace_in_json<'a, T: AsRef<str>>(
    json: &'a str,
    mut replacement: impl FnMut(&'a str) -> T,
) -> String {
    let mut replaced = String::with_capacity(json.len());
    let mut rest = json;
    while let Some(start) = rest.find(|it: char| it == '"' || it == '-' || it.is_ascii_digit()) {
        let (before, from_token) = rest.split_at(start);
        replaced += before;

        let is_string = from_token.starts_with('"');
        let length = if is_string { string_length(from_token) } else { number_length(from_token) };
        let token = &from_token[..length];
        if is_string {
            replaced += token;
        } else {
            replaced += replacement(token).as_ref();
        }
        rest = &from_token[length..];
    }
    replaced + rest
}

/// The float for a decimal number, if that float is printed as the same number again.
///
/// ```
/// use regatta_text::numbers::exact_float;
///
/// assert_eq!(exact_float("0.10"), Some(0.1));
/// assert_eq!(exact_float("1.000000000000000001"), None);
/// ```
#[must_use]
pub fn exact_float(number: &str) -> Option<f64> {
    let float = number.parse::<f64>().ok().filter(|float| float.is_finite())?;
    // The nearest float cannot be off by a power of ten, so the exponents need no comparison.
    (significant_digits(number) == significant_digits(&format!("{float:e}"))).then_some(float)
}

fn significant_digits(number: &str) -> String {
    let mantissa = number.split(['e', 'E']).next().unwrap_or_default();
    mantissa.replace(['+', '-', '.'], "").trim_matches('0').to_owned()
}

/// With both quotes. A string without an end takes the whole text.
fn string_length(text: &str) -> usize {
    let mut is_escaped = false;
    let inner = text.bytes().skip(1).position(|byte| {
        let is_end = byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        is_end
    });
    inner.map_or(text.len(), |inner| inner + "\"\"".len())
}

fn number_length(text: &str) -> usize {
    text.bytes().take_while(|byte| b"0123456789+-.eE".contains(byte)).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_numbers_outside_of_strings_are_replaced() {
        for (json, expected) in [
            (r#"[1,-2.5E+3,true,"é\" 4 \\",5]"#, r#"[#,#,true,"é\" 4 \\",#]"#),
            (r#"[1, "open 2"#, r#"[#, "open 2"#),
        ] {
            assert_eq!(replace_in_json(json, |_| "#"), expected);
        }
    }

    #[test]
    fn a_float_is_exact_if_it_is_printed_as_the_same_number() {
        for number in ["0", "-0.00", "12.50", "1E2", "1767225624.4444265", "100000000000000000000", "5e-324"]
        {
            assert_eq!(exact_float(number), Some(number.parse().expect("a number")), "{number}");
        }
        for number in ["9007199254740993", "0.10000000000000001", "1e999", "1e-999", "NaN", "1.2.3", ""] {
            assert_eq!(exact_float(number), None, "{number}");
        }
    }
}
