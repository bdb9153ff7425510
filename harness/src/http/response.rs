//! A response: its head, and its body in any of the three framings of RFC 9112, section 6.

use std::fmt::Display;

use bytes::{Buf, Bytes, BytesMut};
use httparse::Status;
use serde::de::DeserializeOwned;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

use super::events::Events;
use crate::behaviour::Failure;

/// A response whose body is still to be read. Every error in reading it is [`Failure::Unknown`].
#[derive(Debug)]
pub struct Response {
    status: u16,
    /// Whether it is of HTTP/1.1, in which a connection stays open by default.
    is_version_1_1: bool,
    headers: Vec<(String, String)>,
    stream: TcpStream,
    /// What has arrived and was not returned yet.
    buffer: BytesMut,
    rest: Rest,
}

/// What is left of a body.
#[derive(Debug, Clone, Copy)]
enum Rest {
    Bytes(u64),
    /// With the bytes that are left of the current chunk. `None` before the size of a chunk.
    Chunks(Option<u64>),
    UntilClose,
}

impl Response {
    pub(super) async fn read(stream: TcpStream, is_head: bool) -> Result<Self, Failure> {
        let mut response = Self {
            status: 0,
            is_version_1_1: false,
            headers: Vec::new(),
            stream,
            buffer: BytesMut::new(),
            rest: Rest::UntilClose,
        };
        // Informational responses come before the real one.
        while response.status < 200 && response.status != 101 {
            if !response.take_head()? {
                response.expect_more().await?;
            }
        }

        response.rest = match response.header("Content-Length") {
            _ if is_head || [204, 304].contains(&response.status) => Rest::Bytes(0),
            _ if response.has("Transfer-Encoding", "chunked") => Rest::Chunks(None),
            Some(length) => Rest::Bytes(length.parse().map_err(unknown)?),
            None => Rest::UntilClose,
        };
        Ok(response)
    }

    /// The status code.
    #[must_use]
    pub const fn status(&self) -> u16 {
        self.status
    }

    /// The first header with this name, in any case.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers
            .iter()
            .find(|(other, _)| other.eq_ignore_ascii_case(name))
            .map(|(_, value)| value.as_str())
    }

    /// Reads the whole body as text. Bytes that are not UTF-8 are replaced.
    ///
    /// # Errors
    /// The connection ends before the body does, or the body has more than 64 MiB.
    pub async fn text(self) -> Result<String, Failure> {
        Ok(String::from_utf8_lossy(&self.bytes().await?).into_owned())
    }

    /// Reads the whole body as JSON.
    ///
    /// # Errors
    /// Like [`text`](Self::text), or the body is not such a value.
    pub async fn json<T: DeserializeOwned>(self) -> Result<T, Failure> {
        serde_json::from_slice(&self.bytes().await?).map_err(unknown)
    }

    /// Reads the whole body.
    ///
    /// # Errors
    /// Like [`text`](Self::text).
    pub async fn bytes(mut self) -> Result<Vec<u8>, Failure> {
        self.read_body().await
    }

    async fn read_body(&mut self) -> Result<Vec<u8>, Failure> {
        let mut body = Vec::new();
        while let Some(part) = self.next_part().await? {
            body.extend_from_slice(&part);
            within_bound(body.len())?;
        }
        Ok(body)
    }

    /// Reads the body as server-sent events.
    #[must_use]
    pub fn events(self) -> Events {
        Events::new(self)
    }

    /// Reads the whole body. Also returns the connection, if that can carry another request.
    pub(super) async fn finish(mut self) -> Result<(Vec<u8>, Option<TcpStream>), Failure> {
        let framing = self.rest;
        let body = self.read_body().await?;

        let has_ended = match framing {
            Rest::UntilClose => false,
            Rest::Bytes(_) => self.buffer.is_empty(),
            // The last chunk is still in the buffer. Trailers and an empty line follow it.
            Rest::Chunks(_) => {
                while !self.buffer.ends_with(b"\r\n\r\n") {
                    self.expect_more().await?;
                }
                true
            }
        };
        let stays_open = has_ended && self.is_version_1_1 && !self.has("Connection", "close");
        Ok((body, stays_open.then_some(self.stream)))
    }

    fn has(&self, header: &str, value: &str) -> bool {
        self.header(header).is_some_and(|given| given.eq_ignore_ascii_case(value))
    }

    /// The next bytes of the body, or `None` at its end. It is cancel safe.
    pub(super) async fn next_part(&mut self) -> Result<Option<Bytes>, Failure> {
        loop {
            match &mut self.rest {
                Rest::Bytes(0) => return Ok(None),
                Rest::UntilClose => {
                    let has_more = !self.buffer.is_empty() || self.read_more().await?;
                    return Ok(has_more.then(|| self.buffer.split().freeze()));
                }
                // A line break follows each chunk.
                Rest::Chunks(left @ Some(0)) if self.buffer.len() >= 2 => {
                    self.buffer.advance(2);
                    *left = None;
                }
                Rest::Bytes(left @ 1..) | Rest::Chunks(Some(left @ 1..)) if !self.buffer.is_empty() => {
                    let part = self.buffer.split_to((*left).min(self.buffer.len() as u64) as usize);
                    *left -= part.len() as u64;
                    return Ok(Some(part.freeze()));
                }
                Rest::Chunks(None) => match httparse::parse_chunk_size(&self.buffer).map_err(unknown)? {
                    Status::Complete((_, 0)) => self.rest = Rest::Bytes(0),
                    Status::Complete((taken, size)) => {
                        self.buffer.advance(taken);
                        self.rest = Rest::Chunks(Some(size));
                    }
                    Status::Partial => self.expect_more().await?,
                },
                Rest::Bytes(_) | Rest::Chunks(Some(_)) => self.expect_more().await?,
            }
        }
    }

    /// Returns whether the buffer had a whole head.
    fn take_head(&mut self) -> Result<bool, Failure> {
        let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
        let mut head = httparse::Response::new(&mut headers);
        let Status::Complete(length) = head.parse(&self.buffer).map_err(unknown)? else { return Ok(false) };

        self.status = head.code.unwrap_or_default();
        self.is_version_1_1 = head.version == Some(1);
        let owned =
            |it: &httparse::Header<'_>| (it.name.to_owned(), String::from_utf8_lossy(it.value).into_owned());
        self.headers = head.headers.iter().map(owned).collect();
        self.buffer.advance(length);
        Ok(true)
    }

    async fn expect_more(&mut self) -> Result<(), Failure> {
        if self.read_more().await? { Ok(()) } else { Err(unknown("the server has closed the connection")) }
    }

    /// Returns whether the stream has gone on.
    async fn read_more(&mut self) -> Result<bool, Failure> {
        within_bound(self.buffer.len())?;
        self.buffer.reserve(READ_BYTES);
        Ok(self.stream.read_buf(&mut self.buffer).await.map_err(unknown)? > 0)
    }
}

pub(super) fn unknown(cause: impl Display) -> Failure {
    Failure::Unknown(format!("no whole response: {cause}"))
}

pub(super) fn within_bound(bytes: usize) -> Result<(), Failure> {
    if bytes > BYTES_MAX {
        Err(unknown(format_args!("it has more than {} MiB", BYTES_MAX >> 20)))
    } else {
        Ok(())
    }
}

/// The most that is held of a response. A stream without an end must not take all memory.
const BYTES_MAX: usize = 64 << 20;
/// As many as hyper accepts.
const HEADERS_MAX: usize = 100;
/// Most responses arrive in one read.
const READ_BYTES: usize = 8 << 10;
