//! The header `Idempotency-Key`.

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::http::{HeaderValue, StatusCode};

use super::Problem;
use crate::typed::IdempotencyKey;

/// The IETF's draft puts the key in quotes, and most clients send it bare. Both are the same key. A header that cannot be read gets
/// status 400, because its client counts on a repeat being safe.
impl<S: Sync> FromRequestParts<S> for IdempotencyKey {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        let mut values = parts.headers.get_all("idempotency-key").into_iter();
        let Some(value) = values.next() else { return Ok(Self(None)) };

        let key = key_in(value).filter(|key| !key.is_empty() && values.next().is_none());
        key.map(Self::from).ok_or_else(|| {
            Problem::new(StatusCode::BAD_REQUEST, "send one Idempotency-Key, with 1 to 512 ASCII characters")
        })
    }
}

/// A bare text, or a string of RFC 8941, section 3.3.3.
fn key_in(value: &HeaderValue) -> Option<String> {
    let text = value.to_str().ok()?;
    let Some(quoted) = text.strip_prefix('"') else { return Some(text.to_owned()) };

    let mut characters = quoted.chars();
    let mut key = String::new();
    loop {
        match characters.next()? {
            '"' => return characters.next().is_none().then_some(key),
            '\\' => key.push(characters.next().filter(|escaped| matches!(escaped, '"' | '\\'))?),
            plain => key.push(plain),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_bare_or_quoted() {
        let key = |bytes: &[u8]| key_in(&HeaderValue::from_bytes(bytes).expect("a value"));
        assert_eq!(key(b"a-1").as_deref(), Some("a-1"));
        assert_eq!(key(br#""a-1""#).as_deref(), Some("a-1"));
        assert_eq!(key(br#""a\"\\""#).as_deref(), Some(r#"a"\"#));

        for wrong in [&br#""open"#[..], br#""a"b"#, br#""\n""#, "é".as_bytes()] {
            assert_eq!(key(wrong), None);
        }
    }
}
