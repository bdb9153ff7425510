//! A response, and the ways to read its body.

use std::fmt::Display;
use std::future::poll_fn;
use std::panic::{RefUnwindSafe, UnwindSafe};

use bytes::Bytes;
use hyper::HeaderMap;
use hyper::body::{Body as _, Incoming};
use regatta_os::allocation::uncounted;
use serde::de::DeserializeOwned;

use super::connection::{Connection, Outgoing};
use super::events::Events;
use crate::behaviour::Failure;

/// A response whose body is still to be read. Every error in reading it is [`Failure::Unknown`].
#[derive(Debug)]
pub struct Response {
    status: u16,
    /// Each value is UTF-8.
    pub(super) headers: HeaderMap,
    body: Incoming,
    /// Why the body broke off. hyper says that once, and then reports an ordinary end.
    failure: Option<Failure>,
    pub(super) connection: Connection,
}

impl Response {
    /// Sends a request, and waits for the head of its response.
    pub(super) async fn fetch(mut connection: Connection, request: Outgoing) -> Result<Self, Failure> {
        let (mut head, body) = connection.send(request).await?.into_parts();
        for value in head.headers.values_mut().filter(|value| !value.as_bytes().is_ascii()) {
            let text = String::from_utf8_lossy(value.as_bytes()).into_owned();
            *value = text.into_bytes().try_into().expect("a replacement is no control character");
        }
        Ok(Self { status: head.status.as_u16(), headers: head.headers, body, failure: None, connection })
    }

    /// The status code.
    #[must_use]
    pub const fn status(&self) -> u16 {
        self.status
    }

    /// The first header with this name, in any case.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        str::from_utf8(self.headers.get(name)?.as_bytes()).ok()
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

    pub(super) async fn read_body(&mut self) -> Result<Vec<u8>, Failure> {
        let announced = self.body.size_hint().lower().min(BODY_BYTES_MAX as u64);
        let mut body = uncounted(|| Vec::with_capacity(announced as usize));
        while let Some(part) = self.next_part().await? {
            uncounted(|| body.extend_from_slice(&part));
            within_bound(body.len())?;
        }
        Ok(body)
    }

    /// Reads the body as server-sent events.
    #[must_use]
    pub fn events(self) -> Events {
        Events::new(self)
    }

    /// The next bytes of the body, or `None` at its end. It is cancel safe.
    pub(super) async fn next_part(&mut self) -> Result<Option<Bytes>, Failure> {
        if let Some(failure) = &self.failure {
            return Err(failure.clone());
        }
        let part = poll_fn(|cx| uncounted(|| self.connection.poll_part(&mut self.body, cx))).await;
        part.inspect_err(|failure| self.failure = Some(failure.clone()))
    }
}

// hyper's channels lack these traits, but a response holds both of their ends.
impl UnwindSafe for Response {}
impl RefUnwindSafe for Response {}

pub(super) fn unknown(cause: impl Display) -> Failure {
    Failure::Unknown(format!("no whole response: {cause}"))
}

pub(super) fn within_bound(bytes: usize) -> Result<(), Failure> {
    if bytes > BODY_BYTES_MAX {
        Err(unknown(format_args!("it has more than {} MiB", BODY_BYTES_MAX >> 20)))
    } else {
        Ok(())
    }
}

/// The most that is held of a response. A stream without an end must not take all memory.
pub(crate) const BODY_BYTES_MAX: usize = 64 << 20;
