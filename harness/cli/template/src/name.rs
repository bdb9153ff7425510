//! The name of a customer or an item.

use serde::{Deserialize, Serialize};

/// A text that is valid as the key of an entity and as a part of a path. Two names can still
/// look alike, so a name does not prove who a customer is.
///
/// It is checked whenever it is decoded, so no request has a bad one. That includes stored carts
/// and orders: a stricter rule would make some of those unreadable.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct Name(String);

/// With at most four bytes for a character, this is half of what a key may have.
const CHARACTERS_MAX: usize = 64;

#[derive(Debug, PartialEq, thiserror::Error)]
#[error(
    "a name has 1 to {CHARACTERS_MAX} characters, no control character, and no space or dot at its ends"
)]
pub struct BadName;

impl Name {
    pub fn new(text: impl Into<String>) -> Result<Self, BadName> {
        let text = text.into();
        let has_length = (1..=CHARACTERS_MAX).contains(&text.chars().count());
        // `alice ` is most likely a mistake, and a browser takes `..` out of a path.
        let is_trimmed = text.trim().trim_matches('.') == text;
        if has_length && is_trimmed && !text.contains(char::is_control) {
            Ok(Self(text))
        } else {
            Err(BadName)
        }
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl TryFrom<String> for Name {
    type Error = BadName;

    fn try_from(text: String) -> Result<Self, BadName> {
        Self::new(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_short_and_trimmed() {
        assert!(Name::new("Earl Grey no. 5").is_ok());
        for text in ["", " ", "alice ", "..", "a\nb", &"x".repeat(65)] {
            assert_eq!(Name::new(text), Err(BadName), "{text:?}");
        }
    }
}
