//! Tells where `{key}` or `{number}` was probably meant as GraphQL, in which `{user{key}}` selects the field `key`.
//!
//! This is a guess, so it only leads to a warning.

use super::{HttpRequest, RequestPiece};

impl HttpRequest {
    /// `key` or `number`, if that placeholder stands where GraphQL selects fields.
    #[must_use]
    pub fn replaced_graphql_field(&self) -> Option<&'static str> {
        replaced_field(&self.body).or_else(|| replaced_field(&self.path))
    }
}

fn replaced_field(pieces: &[RequestPiece]) -> Option<&'static str> {
    let mut place = Place::default();
    for (index, piece) in pieces.iter().enumerate() {
        let field = match piece {
            RequestPiece::Key => "key",
            RequestPiece::Number => "number",
            RequestPiece::Value(..) => continue,
            RequestPiece::Text(text) => {
                place.pass(text);
                continue;
            }
        };

        let is_alias =
            matches!(pieces.get(index + 1), Some(RequestPiece::Text(next)) if next.starts_with(':'));
        if place.is_in_query && place.parentheses == 0 && place.follows_field && !is_alias {
            return Some(field);
        }
    }
    None
}

#[derive(Default)]
struct Place {
    /// From a brace before a bare name, which JSON does not have, to the end of that string or parameter.
    is_in_query: bool,
    /// How many are open. They hold arguments, where a placeholder is a value.
    parentheses: usize,
    follows_field: bool,
}

impl Place {
    fn pass(&mut self, text: &str) {
        let text = text.replace("\\n", " ");
        for (index, char) in text.char_indices().filter(|(_, char)| !char.is_whitespace()) {
            match char {
                '{' => self.is_in_query |= text[index + 1..].trim_start().starts_with(char::is_alphabetic),
                '"' | '&' if self.parentheses == 0 => self.is_in_query = false,
                '(' => self.parentheses += 1,
                ')' => self.parentheses = self.parentheses.saturating_sub(1),
                _ => {}
            }
            self.follows_field = char.is_alphanumeric() || char == ')';
        }
    }
}
