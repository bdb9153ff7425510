//! Puts values into a request. Each value is escaped for its place, so it cannot add a segment, a header or a field.
//!
//! A part without placeholders is parsed once, and all requests share it.

use std::borrow::Cow;
use std::ops::Range;

use bytes::Bytes;
use http_body_util::Full;
use hyper::header::{CONTENT_TYPE, COOKIE, HeaderName, HeaderValue};
use hyper::{Method, Uri};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use regatta_scenario::condition::Value;
use regatta_scenario::model::{HttpRequest, RequestPiece, ValueSource};
use serde::de::IgnoredAny;
use serde_json::Value as Json;

use super::cookies::Jar;
use super::json;
use super::site::Site;
use crate::behaviour::{Failure, LoadRequest};
use crate::http::{Outgoing, encode_path, set_length};

/// What the requests of one operation can use. Each value is a map, or null if there is no such source.
#[derive(Clone)]
pub(super) struct Values {
    pub(super) drawn: LoadRequest,
    pub(super) environment: Value,
    pub(super) user: Value,
    pub(super) row: Value,
    pub(super) kept: Value,
}

pub(super) struct Template {
    method: Method,
    /// The link with which the path begins, if it does.
    link: Option<(ValueSource, String)>,
    path: Part<Uri>,
    headers: Vec<(HeaderName, Part<HeaderValue>)>,
    body: Part<Bytes>,
}

enum Part<T> {
    Fixed(T),
    Filled { pieces: Vec<(RequestPiece, Place)>, parse: fn(String) -> Option<T> },
}

/// Where a value stands.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    /// It is a segment of a path, alone or with other values.
    Segment,
    /// Elsewhere in a path, or in a form.
    Encoded,
    Json,
    JsonString,
    /// It is the whole of a JSON body.
    JsonBody,
    /// A header, or a body of another type.
    Plain,
}

impl Template {
    pub(super) fn new(request: &HttpRequest) -> Self {
        let header = |(name, value): &(String, Vec<RequestPiece>)| {
            let name: HeaderName = name.parse().expect("the reader of files has checked the name");
            (
                name,
                Part::new(all_in(Place::Plain, value), |text| HeaderValue::try_from(text.into_bytes()).ok()),
            )
        };
        let mut headers: Vec<_> = request.headers.iter().map(header).collect();
        if !request.body.is_empty() && headers.iter().all(|(name, _)| name != CONTENT_TYPE) {
            headers.push((CONTENT_TYPE, Part::Fixed(HeaderValue::from_static("application/json"))));
        }

        let content_type = match headers.iter().find(|(name, _)| name == CONTENT_TYPE) {
            Some((_, Part::Fixed(value))) => value.to_str().unwrap_or_default().to_ascii_lowercase(),
            _ => String::new(),
        };
        let body = match &content_type {
            it if it.contains("json") => in_json(&request.body),
            it if it.contains("x-www-form-urlencoded") => all_in(Place::Encoded, &request.body),
            _ => all_in(Place::Plain, &request.body),
        };
        let link = match request.path.first() {
            Some(RequestPiece::Value(source, name)) => Some((*source, name.clone())),
            _ => None,
        };
        Self {
            method: request.method.parse().expect("the reader of files has checked the method"),
            link,
            path: Part::new(in_path(&request.path), |text| text.try_into().ok()),
            headers,
            body: Part::new(body, |text| Some(text.into())),
        }
    }

    /// Where the request goes. A kept link counts from the `previous` request, as it would in a browser.
    pub(super) fn target(
        &self,
        values: &Values,
        site: &Site,
        previous: Option<&Uri>,
    ) -> Result<Uri, Failure> {
        let (Some((source, name)), Part::Filled { pieces, .. }) = (&self.link, &self.path) else {
            return self.path.fill(values)?.ok_or_else(|| not_sent(BAD_PATH));
        };

        let link = fill(pieces, values)?;
        match previous.filter(|_| *source == ValueSource::Kept) {
            _ if !is_segment(values.get(*source, name)) => Err(not_sent(&format!("`{name}` is empty"))),
            Some(previous) => follow(site, &previous.to_string(), &link),
            // The URL of the load stands before the paths of a table too.
            None if *source != ValueSource::Kept && link.starts_with('/') => {
                follow(site, "/", &format!("{}{link}", site.base_path))
            }
            None => follow(site, &format!("{}/", site.base_path), &link),
        }
    }

    pub(super) fn fill(&self, values: &Values, target: &Uri, cookies: &Jar) -> Result<Outgoing, Failure> {
        let body = self.body.fill(values)?.expect("any text is a body");
        let mut request = Outgoing::new(Full::new(body));
        *request.method_mut() = self.method.clone();
        *request.uri_mut() = target.clone();
        set_length(&mut request);

        let headers = request.headers_mut();
        for (name, value) in &self.headers {
            let has_line_break = || not_sent(&format!("`{}` has a line break", value.names().join("` or `")));
            headers.append(name, value.fill(values)?.ok_or_else(has_line_break)?);
        }
        if let Some(cookies) = cookies.header(target.path()) {
            headers.entry(COOKIE).or_insert(cookies);
        }
        Ok(request)
    }
}

/// Where a link leads from the path `from`.
pub(super) fn follow(site: &Site, from: &str, link: &str) -> Result<Uri, Failure> {
    let path = site.resolve(from, link).ok_or_else(|| not_sent("its link leads to another server"))?;
    path.try_into().map_err(|_| not_sent(BAD_PATH))
}

/// The placeholders that are a whole segment of a path, or its link.
pub(super) fn segments(path: &[RequestPiece]) -> impl Iterator<Item = &RequestPiece> {
    value_segments(path).filter(|places| places.len() == 1).map(|places| &path[places.start])
}

/// The places of the values that make up a segment of a path, or its link.
fn value_segments(path: &[RequestPiece]) -> impl Iterator<Item = Range<usize>> {
    let text = |at: usize| match path.get(at) {
        Some(RequestPiece::Text(text)) => &**text,
        _ => "",
    };
    let is_value = |at: usize| matches!(path.get(at), Some(RequestPiece::Value(..)));
    let before_query = (0..path.len()).take_while(move |at| !text(*at).contains(['?', '#']));

    before_query.filter(move |&at| is_value(at) && (at == 0 || text(at - 1).ends_with('/'))).filter_map(
        move |start| {
            let end = (start..).find(|at| !is_value(*at))?;
            (start == 0 || end == path.len() || text(end).starts_with(['/', '?', '#'])).then_some(start..end)
        },
    )
}

/// Any other value would lead to another path, also if it were percent-encoded (RFC 3986, section 6.2.2).
pub(super) fn is_segment(value: &Value) -> bool {
    *value != Value::Null && !matches!(text_of(value).trim(), "" | "." | "..")
}

fn all_in(place: Place, pieces: &[RequestPiece]) -> Vec<(RequestPiece, Place)> {
    pieces.iter().map(|piece| (piece.clone(), place)).collect()
}

fn in_path(path: &[RequestPiece]) -> Vec<(RequestPiece, Place)> {
    let placed = path.iter().enumerate().map(|(at, piece)| match piece {
        RequestPiece::Text(text) => (RequestPiece::Text(encode_path(text)), Place::Plain),
        _ if at == 0 => (piece.clone(), Place::Plain),
        _ if value_segments(path).any(|places| places.start > 0 && places.contains(&at)) => {
            (piece.clone(), Place::Segment)
        }
        _ => (piece.clone(), Place::Encoded),
    });
    placed.collect()
}

fn in_json(body: &[RequestPiece]) -> Vec<(RequestPiece, Place)> {
    let outside = if body.len() == 1 { Place::JsonBody } else { Place::Json };
    let placed = body.iter().scan(false, |is_quoted, piece| {
        *is_quoted ^= matches!(piece, RequestPiece::Text(text) if has_odd_quotes(text));
        Some((piece.clone(), if *is_quoted { Place::JsonString } else { outside }))
    });
    placed.collect()
}

impl<T: Clone> Part<T> {
    fn new(pieces: Vec<(RequestPiece, Place)>, parse: fn(String) -> Option<T>) -> Self {
        let fixed = match &pieces[..] {
            [] => parse(String::new()),
            [(RequestPiece::Text(text), _)] => parse(text.clone()),
            _ => None,
        };
        fixed.map_or(Self::Filled { pieces, parse }, Self::Fixed)
    }

    /// The names of its values.
    fn names(&self) -> Vec<&str> {
        let pieces = if let Self::Filled { pieces, .. } = self { &pieces[..] } else { &[] };
        let names = pieces.iter().filter_map(|(piece, _)| match piece {
            RequestPiece::Value(_, name) => Some(name.as_str()),
            _ => None,
        });
        names.collect()
    }

    /// `None` if HTTP does not allow the result.
    fn fill(&self, values: &Values) -> Result<Option<T>, Failure> {
        match self {
            Self::Fixed(fixed) => Ok(Some(fixed.clone())),
            Self::Filled { pieces, parse } => fill(pieces, values).map(parse),
        }
    }
}

fn fill(pieces: &[(RequestPiece, Place)], values: &Values) -> Result<String, Failure> {
    let mut text = String::new();
    for (at, (piece, place)) in pieces.iter().enumerate() {
        match piece {
            RequestPiece::Text(plain) => text += plain,
            RequestPiece::Key => text += &values.drawn.key.to_string(),
            RequestPiece::Number => text += &values.drawn.number.to_string(),
            RequestPiece::Value(source, name) => {
                let value = values.get(*source, name);
                text += &place.escape(value);

                let ends_segment =
                    *place == Place::Segment && pieces.get(at + 1).is_none_or(|next| next.1 != *place);
                if ends_segment
                    && (*value == Value::Null || matches!(text.rsplit('/').next(), Some("" | "." | "..")))
                {
                    return Err(not_sent(&format!("`{name}` is empty or only dots")));
                }
            }
        }
    }
    Ok(text)
}

impl Place {
    fn escape(self, value: &Value) -> Cow<'_, str> {
        let text = text_of(value);
        match self {
            Self::Plain => text,
            Self::Segment | Self::Encoded => utf8_percent_encode(&text, ENCODED_IN_VALUE).to_string().into(),
            Self::JsonString => {
                let quoted = Json::from(text).to_string();
                quoted[1..quoted.len() - 1].to_owned().into()
            }
            // A cell may hold a whole document.
            Self::JsonBody
                if text.starts_with(['{', '[']) && serde_json::from_str::<IgnoredAny>(&text).is_ok() =>
            {
                text
            }
            Self::Json | Self::JsonBody => json::write(value).into(),
        }
    }
}

impl Values {
    fn get(&self, source: ValueSource, name: &str) -> &Value {
        let all = match source {
            ValueSource::Environment => &self.environment,
            ValueSource::User => &self.user,
            ValueSource::Row => &self.row,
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

pub(super) fn not_sent(why: &str) -> Failure {
    Failure::NoEffect(format!("not sent, because {why}"))
}

const BAD_PATH: &str = "its path is too long or not allowed";
/// All but the unreserved characters of RFC 3986, section 2.3.
const ENCODED_IN_VALUE: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
