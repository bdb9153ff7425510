//! Puts values into a request. Each value is escaped for its place, so it cannot add a segment, a header or a field.
//!
//! A part without placeholders is parsed once, and all requests share it.

use std::borrow::Cow;

use bytes::Bytes;
use http_body_util::Full;
use hyper::header::{CONTENT_LENGTH, CONTENT_TYPE, HeaderName, HeaderValue};
use hyper::{Method, Uri};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use regatta_scenario::condition::Value;
use regatta_scenario::model::{HttpRequest, RequestPiece, ValueSource};
use serde_json::Value as Json;

use super::json;
use crate::behaviour::{Failure, LoadRequest};
use crate::http::{Outgoing, encode_path};

/// What the requests of one operation can use. Each value is a map, or null if there is no such source.
pub(super) struct Values<'a> {
    pub(super) drawn: LoadRequest,
    pub(super) environment: &'a Value,
    pub(super) user: &'a Value,
    pub(super) row: &'a Value,
    pub(super) kept: Value,
}

pub(super) struct Template {
    method: Method,
    path: Part<Uri>,
    headers: Vec<(HeaderName, Part<HeaderValue>)>,
    body: Part<Bytes>,
}

enum Part<T> {
    Fixed(T),
    Filled { pieces: Vec<RequestPiece>, place: Place, parse: fn(String) -> Option<T> },
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    Path,
    Form,
    Json,
    /// A header, or a body of another type.
    Plain,
}

impl Template {
    pub(super) fn new(request: &HttpRequest) -> Self {
        let header = |(name, value): &(String, Vec<RequestPiece>)| {
            let name: HeaderName = name.parse().expect("the reader of files has checked the name");
            (name, Part::new(value, Place::Plain, |text| HeaderValue::try_from(text.into_bytes()).ok()))
        };
        let mut headers: Vec<_> = request.headers.iter().map(header).collect();
        if !request.body.is_empty() && headers.iter().all(|(name, _)| name != CONTENT_TYPE) {
            headers.push((CONTENT_TYPE, Part::Fixed(HeaderValue::from_static("application/json"))));
        }

        let content_type = match headers.iter().find(|(name, _)| name == CONTENT_TYPE) {
            Some((_, Part::Fixed(value))) => value.to_str().unwrap_or_default().to_ascii_lowercase(),
            _ => String::new(),
        };
        let types = [("json", Place::Json), ("x-www-form-urlencoded", Place::Form)];
        let place = types
            .iter()
            .find(|(word, _)| content_type.contains(word))
            .map_or(Place::Plain, |(_, place)| *place);
        Self {
            method: request.method.parse().expect("the reader of files has checked the method"),
            path: Part::new(&request.path, Place::Path, |text| text.try_into().ok()),
            headers,
            body: Part::new(&request.body, place, |text| Some(text.into())),
        }
    }

    pub(super) fn fill(&self, values: &Values<'_>) -> Result<Outgoing, Failure> {
        let body = self.body.fill(values)?;
        // hyper would leave out a length of 0, without which some servers refuse a POST.
        let length = if body.is_empty() { HeaderValue::from_static("0") } else { body.len().into() };

        let mut request = Outgoing::new(Full::new(body));
        *request.method_mut() = self.method.clone();
        *request.uri_mut() = self.path.fill(values)?;
        for (name, value) in &self.headers {
            request.headers_mut().append(name, value.fill(values)?);
        }
        request.headers_mut().insert(CONTENT_LENGTH, length);
        Ok(request)
    }
}

impl<T: Clone> Part<T> {
    fn new(pieces: &[RequestPiece], place: Place, parse: fn(String) -> Option<T>) -> Self {
        let encoded = pieces.iter().map(|piece| match piece {
            RequestPiece::Text(text) if place == Place::Path => RequestPiece::Text(encode_path(text)),
            other => other.clone(),
        });
        let pieces: Vec<_> = encoded.collect();

        let fixed = match &pieces[..] {
            [] => parse(String::new()),
            [RequestPiece::Text(text)] => parse(text.clone()),
            _ => None,
        };
        fixed.map_or(Self::Filled { pieces, place, parse }, Self::Fixed)
    }

    fn fill(&self, values: &Values<'_>) -> Result<T, Failure> {
        match self {
            Self::Fixed(fixed) => Ok(fixed.clone()),
            Self::Filled { pieces, place, parse } => {
                parse(place.fill(pieces, values)).ok_or_else(|| refusal(pieces, *place))
            }
        }
    }
}

impl Place {
    fn fill(self, pieces: &[RequestPiece], values: &Values<'_>) -> String {
        let mut text = String::new();
        let mut is_quoted = false;
        for piece in pieces {
            match piece {
                RequestPiece::Text(plain) => {
                    is_quoted ^= self == Self::Json && has_odd_quotes(plain);
                    text += plain;
                }
                RequestPiece::Key => text += &values.drawn.key.to_string(),
                RequestPiece::Number => text += &values.drawn.number.to_string(),
                RequestPiece::Value(source, name) => {
                    text += &self.escape(values.get(*source, name), is_quoted);
                }
            }
        }
        text
    }

    fn escape(self, value: &Value, is_quoted: bool) -> Cow<'_, str> {
        let text = text_of(value);
        match self {
            Self::Plain => text,
            // As a segment, `..` would lead to another path.
            Self::Path if matches!(&*text, "." | "..") => text.replace('.', "%2E").into(),
            Self::Path | Self::Form => utf8_percent_encode(&text, ENCODED_IN_VALUE).to_string().into(),
            Self::Json if is_quoted => {
                let quoted = Json::from(text).to_string();
                quoted[1..quoted.len() - 1].to_owned().into()
            }
            // CSV and the environment have only texts, also for numbers.
            Self::Json if matches!(serde_json::from_str(&text), Ok(Json::Number(_) | Json::Bool(_))) => text,
            Self::Json => json::write(value).into(),
        }
    }
}

impl Values<'_> {
    fn get(&self, source: ValueSource, name: &str) -> &Value {
        let all = match source {
            ValueSource::Environment => self.environment,
            ValueSource::User => self.user,
            ValueSource::Row => self.row,
            ValueSource::Kept => &self.kept,
        };
        all.get(name).expect("each placeholder was checked before the load began")
    }
}

/// A text as it is, and any other value as JSON.
pub(super) fn text_of(value: &Value) -> Cow<'_, str> {
    match value {
        Value::Text(text) => Cow::Borrowed(text),
        other => json::write(other).into(),
    }
}

/// Whether a stretch of JSON leads into a string, or out of one.
fn has_odd_quotes(json: &str) -> bool {
    let mut is_odd = false;
    let mut is_escaped = false;
    for byte in json.bytes() {
        is_odd ^= byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
    }
    is_odd
}

fn refusal(pieces: &[RequestPiece], place: Place) -> Failure {
    if place == Place::Path {
        return Failure::NoEffect(
            "the request is not sent, because its path is too long or not allowed".to_owned(),
        );
    }
    let names = pieces.iter().filter_map(|piece| match piece {
        RequestPiece::Value(_, name) => Some(name.as_str()),
        _ => None,
    });
    let names = Vec::from_iter(names).join("`, `");
    Failure::NoEffect(format!("the request is not sent with the value of `{names}`; look for a line break"))
}

/// All but the unreserved characters of RFC 3986, section 2.3.
const ENCODED_IN_VALUE: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
