//! The header `Prefer: wait`.

use std::convert::Infallible;
use std::time::Duration;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;

/// An extractor for the time for which a client wants to wait for a result: `Prefer: wait=5`, in seconds (RFC 7240, section 4.3).
///
/// It is `None` without that preference, and for one that cannot be read, which the RFC has a server ignore. The client chooses the
/// time, so limit it before you give it to [`wait_until`](crate::typed::Client::wait_until).
///
/// ```
/// # use std::time::Duration;
/// use regatta_entities::http::PreferWait;
///
/// async fn route(PreferWait(wait): PreferWait) {
///     let wait = wait.unwrap_or_default().min(Duration::from_secs(10));
/// }
/// ```
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PreferWait(pub Option<Duration>);

impl<S: Sync> FromRequestParts<S> for PreferWait {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        let headers = parts.headers.get_all("prefer").into_iter().filter_map(|value| value.to_str().ok());
        // Of a preference that occurs twice, only the first counts.
        Ok(Self(headers.flat_map(preferences).find_map(value_of_wait).and_then(seconds)))
    }
}

/// Splits a header at the commas that are not in quotes.
fn preferences(header: &str) -> impl Iterator<Item = &str> {
    let mut is_quoted = false;
    let mut is_escaped = false;
    header.split(move |character| {
        match character {
            _ if is_escaped => is_escaped = false,
            '\\' => is_escaped = is_quoted,
            '"' => is_quoted = !is_quoted,
            _ => {}
        }
        character == ',' && !is_quoted
    })
}

/// The value without its parameters and quotes, if the preference is `wait`.
fn value_of_wait(preference: &str) -> Option<&str> {
    let (name, value) = preference.split(';').next()?.split_once('=')?;
    name.trim().eq_ignore_ascii_case("wait").then(|| value.trim().trim_matches('"'))
}

fn seconds(digits: &str) -> Option<Duration> {
    let is_number = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    // Such a number can only be too large.
    is_number.then(|| Duration::from_secs(digits.parse().unwrap_or(u64::MAX)))
}
