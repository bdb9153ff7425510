//! Compares messages of different runs, which differ in their numbers.

/// A text with `#` for each number.
pub fn masked(message: &str) -> String {
    let mut masked = String::new();
    for character in message.chars() {
        match character {
            '0'..='9' | '.' if masked.ends_with('#') => {}
            '0'..='9' => masked.push('#'),
            other => masked.push(other),
        }
    }
    masked
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_make_no_other_failure_and_words_do() {
        assert_eq!(masked("did not hold 3.03 s into the run"), masked("did not hold 12.5 s into the run"));
        assert_ne!(masked("held 3 s into the run"), masked("was never judged"));
    }
}
