//! A request, and how it is sent.

use std::fmt::{self, Display, Write as _};
use std::net::SocketAddr;

use serde::Serialize;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use super::response::{Response, unknown};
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
    /// A request without a body. Spaces, control characters and other letters than those of ASCII in `path` are percent-encoded.
    pub fn new(method: &str, path: impl Display) -> Self {
        let mut encoded = String::new();
        for byte in path.to_string().bytes() {
            if byte.is_ascii_graphic() {
                encoded.push(byte.into());
            } else {
                // Writing to a string does not fail.
                let _ = write!(encoded, "%{byte:02X}");
            }
        }
        Self { method: method.to_owned(), path: encoded, headers: Vec::new(), body: Vec::new() }
    }

    /// Adds a header.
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
    /// [`Failure::NoEffect`] if there was no connection, or if the method or a header has a line break. Otherwise
    /// [`Failure::Unknown`].
    pub async fn send(&self, to: SocketAddr) -> Result<Response, Failure> {
        let bytes = self.encode(to, "Connection: close\r\n")?;
        let connected = TcpStream::connect(to).await;
        let stream =
            connected.map_err(|error| Failure::NoEffect(format!("no connection to {to}: {error}")))?;
        self.exchange(stream, &bytes).await
    }

    /// Sends the request on a connection to `to` that may be [used again](Response::finish).
    pub(super) async fn send_on(&self, stream: TcpStream, to: SocketAddr) -> Result<Response, Failure> {
        self.exchange(stream, &self.encode(to, "")?).await
    }

    async fn exchange(&self, mut stream: TcpStream, bytes: &[u8]) -> Result<Response, Failure> {
        // A server may answer and close before it has read the whole body, and that answer counts.
        let written = stream.write_all(bytes).await;
        let response = Response::read(stream, self.method == "HEAD").await;
        response.map_err(|failure| written.map_or_else(unknown, |()| failure))
    }

    fn encode(&self, to: SocketAddr, closing: &str) -> Result<Vec<u8>, Failure> {
        let Self { method, path, headers, body } = self;
        let mut texts = headers.iter().flat_map(|(name, value)| [name, value]).chain([method]);
        if let Some(text) = texts.find(|text| text.contains(['\r', '\n'])) {
            return Err(Failure::NoEffect(format!(
                "the request is not sent, because {text:?} has a line break"
            )));
        }

        let mut head = format!("{method} {path} HTTP/1.1\r\n{closing}Content-Length: {}\r\n", body.len());
        // Writing to a string does not fail.
        if !headers.iter().any(|(name, _)| name.eq_ignore_ascii_case("Host")) {
            let _ = write!(head, "Host: {to}\r\n");
        }
        for (name, value) in headers {
            let _ = write!(head, "{name}: {value}\r\n");
        }
        Ok([head.as_bytes(), b"\r\n", body].concat())
    }
}

impl fmt::Debug for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { method, path, headers, body } = self;
        write!(f, "{} {path} {headers:?} {}", method.escape_debug(), body.escape_ascii())
    }
}
