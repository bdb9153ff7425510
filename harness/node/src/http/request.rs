//! A request, and how it is sent.

use std::fmt::{self, Display};
use std::net::SocketAddr;
use std::str::FromStr;

use http_body_util::Full;
use hyper::body::Body as _;
use hyper::header::{CONNECTION, CONTENT_LENGTH, HeaderName, HeaderValue};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use regatta_os::allocation::uncounted_future;
use serde::Serialize;

use super::connection::{Connection, Outgoing};
use super::endpoint::Endpoint;
use super::response::Response;
use crate::behaviour::Failure;

/// A request. It can be sent any number of times, and to any node.
#[derive(Clone)]
#[must_use]
pub struct Request {
    method: String,
    path: String,
    headers: Vec<(String, String)>,
    body: Vec<u8>,
}

impl Request {
    /// A request without a body. In `path`, spaces, control characters, `"`, `<`, `>`, backticks and all that is not ASCII are
    /// percent-encoded. As in a browser, a `#` and what follows it are not sent.
    pub fn new(method: &str, path: impl Display) -> Self {
        let path = encode_path(&path.to_string());
        Self { method: method.to_owned(), path, headers: Vec::new(), body: Vec::new() }
    }

    /// Adds a header. Its name is sent in title case, such as `Last-Event-Id`.
    pub fn header(mut self, name: &str, value: impl Display) -> Self {
        self.headers.push((name.to_owned(), value.to_string()));
        self
    }

    /// Sets the body.
    pub fn body(self, body: impl Into<Vec<u8>>) -> Self {
        Self { body: body.into(), ..self }
    }

    /// Sets the body to a value as JSON, and adds its `Content-Type`.
    ///
    /// # Panics
    /// If the value cannot be written as JSON, like a map whose keys are lists.
    pub fn json(self, value: &impl Serialize) -> Self {
        let body = serde_json::to_vec(value).expect("the body can be written as JSON");
        self.header("Content-Type", "application/json").body(body)
    }

    /// Sends the request, and returns when the head of the response has arrived.
    ///
    /// # Errors
    /// [`Failure::NoEffect`] if no byte was sent: there was no connection, or HTTP does not allow the method, the path or a
    /// header. Otherwise [`Failure::Unknown`].
    pub async fn send(&self, to: SocketAddr) -> Result<Response, Failure> {
        uncounted_future(async {
            let mut request = self.outgoing()?;
            request.headers_mut().entry(CONNECTION).or_insert(HeaderValue::from_static("close"));

            let no_connection = |error| Failure::NoEffect(format!("no connection to {to}: {error}"));
            Response::fetch(Connection::open(Endpoint::plain(to)).await.map_err(no_connection)?, request)
                .await
        })
        .await
    }

    pub(super) fn outgoing(&self) -> Result<Outgoing, Failure> {
        let Self { method, path, headers, body } = self;
        let mut request = Outgoing::new(Full::from(body.clone()));
        *request.method_mut() = parse(method)?;
        *request.uri_mut() = parse(path)?;
        for (name, value) in headers {
            request.headers_mut().append(parse::<HeaderName>(name)?, parse(value)?);
        }

        set_length(&mut request);
        Ok(request)
    }
}

impl fmt::Debug for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { method, path, headers, body } = self;
        write!(f, "{} {path} {headers:?} {}", method.escape_debug(), body.escape_ascii())
    }
}

/// Percent-encodes what a path or a query cannot have. Its separators and its escapes stay.
pub(crate) fn encode_path(path: &str) -> String {
    const ENCODED: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'<').add(b'>').add(b'`');
    utf8_percent_encode(path, ENCODED).to_string()
}

/// hyper would leave out a length of 0, without which some servers refuse a POST. A GET should lack it (RFC 9110, section 8.6).
pub(crate) fn set_length(request: &mut Outgoing) {
    let length = request.body().size_hint().lower();
    if length > 0 || !request.method().is_safe() {
        request.headers_mut().entry(CONTENT_LENGTH).or_insert(length.into());
    }
}

/// Checks a part of a request.
fn parse<T: FromStr<Err: Display>>(text: &str) -> Result<T, Failure> {
    text.parse().map_err(|error| {
        let flaw = if text.contains(['\r', '\n']) {
            "has a line break".to_owned()
        } else {
            format!("is not allowed: {error}")
        };
        Failure::NoEffect(format!("the request is not sent, because {text:?} {flaw}"))
    })
}
