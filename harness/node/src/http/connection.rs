//! One connection, on which hyper speaks HTTP/1.1.
//!
//! No task runs it: the future that waits for a response also polls the connection. So dropping a request closes its socket at
//! once, and the client adds no task to a node.

use std::error::Error;
use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Context, Poll, Waker, ready};

use bytes::Bytes;
use futures_util::FutureExt;
use http_body_util::Full;
use hyper::body::{Body, Incoming};
use hyper::client::conn::http1;
use hyper::header::{HOST, HeaderValue};
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::rt::TokioIo;
use tokio::task::unconstrained;
use tokio::time::Instant;

use super::endpoint::{Endpoint, Stream};
use super::response::unknown;
use crate::behaviour::Failure;

/// A request as hyper takes it.
pub(crate) type Outgoing = hyper::Request<Full<Bytes>>;

#[derive(Debug)]
pub(super) struct Connection {
    host: HeaderValue,
    sender: http1::SendRequest<Full<Bytes>>,
    /// Reads and writes the socket when it is polled. `None` when the connection has ended.
    driver: Option<Box<http1::Connection<Socket, Full<Bytes>>>>,
    /// Whether a part of the request waits for room in the socket.
    is_writing: Arc<AtomicBool>,
    /// When it was last put aside in a pool.
    pub(super) idle_since: Option<Instant>,
}

impl Connection {
    pub(super) async fn open(to: Endpoint) -> io::Result<Self> {
        let stream = to.connect().await?;
        let is_writing = Arc::new(AtomicBool::new(false));
        let socket = Socket { stream: TokioIo::new(stream), is_writing: is_writing.clone() };

        let (sender, driver) = http1::Builder::new()
            // A server that is written for a test may look for `Content-Length` in just this spelling.
            .title_case_headers(true)
            // RFC 9112, section 5.2, asks this of a client.
            .allow_obsolete_multiline_headers_in_responses(true)
            .handshake(socket)
            .await
            .map_err(io::Error::other)?;
        Ok(Self { host: to.host, sender, driver: Some(Box::new(driver)), is_writing, idle_since: None })
    }

    /// Sends a request, and returns when the head of the response has arrived.
    pub(super) async fn send(&mut self, mut request: Outgoing) -> Result<hyper::Response<Incoming>, Failure> {
        request.headers_mut().entry(HOST).or_insert_with(|| self.host.clone());

        let mut response = pin!(unconstrained(self.sender.try_send_request(request)));
        let mut has_waited = false;
        let response = poll_fn(|cx| {
            // This task holds both ends of hyper's channels. If they had its waker, each response would make it run once more.
            let without_waker = &mut Context::from_waker(Waker::noop());
            if std::mem::replace(&mut has_waited, true) {
                self.drive(without_waker);
                if let Poll::Ready(response) = response.as_mut().poll(without_waker) {
                    return Poll::Ready(response);
                }
            }

            // Only the driver completes the response, so only the driver needs the waker.
            self.drive(cx);
            response.as_mut().poll(without_waker)
        });
        // hyper hands a request back only if it has written no byte of it.
        response.await.map_err(|failed| match failed.message() {
            Some(_) => Failure::NoEffect(format!("the request is not sent: {}", cause(failed.error()))),
            None => unknown(cause(failed.error())),
        })
    }

    /// The next bytes of the body that arrives on this connection, or `None` at its end.
    pub(super) fn poll_part(
        &mut self,
        body: &mut Incoming,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Option<Bytes>, Failure>> {
        loop {
            // A short body has arrived with the head, and the driver has nothing more to do.
            let mut frame = Pin::new(&mut *body).poll_frame(&mut Context::from_waker(Waker::noop()));
            if frame.is_pending() {
                self.drive(cx);
                frame = Pin::new(&mut *body).poll_frame(cx);
            }
            let Some(frame) = ready!(frame) else { break };
            // Any other frame has trailers.
            if let Ok(part) = frame.map_err(|error| unknown(cause(&error)))?.into_data() {
                return Poll::Ready(Ok(Some(part)));
            }
        }

        // A server may answer first and read afterwards. Nothing would write the rest of the request later.
        if self.is_writing.load(Relaxed) {
            self.drive(cx);
        }
        if self.driver.is_some() && self.is_writing.load(Relaxed) {
            Poll::Pending
        } else {
            Poll::Ready(Ok(None))
        }
    }

    /// Whether the connection is worth keeping after a response. This costs less than the check before its next use.
    pub(super) fn has_stayed_open(&mut self) -> bool {
        self.sender.is_ready() || self.is_reusable()
    }

    /// Whether the connection can carry another request, as far as is known without waiting.
    pub(super) fn is_reusable(&mut self) -> bool {
        let check = poll_fn(|cx| {
            self.drive(cx);
            Poll::Ready(self.sender.is_ready())
        });
        // A task that has used up its budget would not see that the server has closed the socket.
        unconstrained(check).now_or_never() == Some(true)
    }

    fn drive(&mut self, cx: &mut Context<'_>) {
        // The driver passes an error on to the response or the body, at the latest when it is dropped.
        self.driver.take_if(|driver| driver.poll_unpin(cx).is_ready());
    }
}

/// The innermost cause, since hyper's own text is as general as "connection error".
fn cause(error: &hyper::Error) -> String {
    let mut cause: &(dyn Error + 'static) = error;
    while let Some(source) = cause.source() {
        cause = source;
    }

    let is_cut =
        cause.downcast_ref::<io::Error>().is_some_and(|it| it.kind() == io::ErrorKind::UnexpectedEof)
            || cause.downcast_ref().is_some_and(hyper::Error::is_incomplete_message);
    if is_cut { "the server has closed the connection".to_owned() } else { cause.to_string() }
}

/// A stream that discards writes once the server has closed it. A server may answer and close before it has read the
/// whole request, and that answer counts, but hyper gives up at the first failed write.
///
/// It offers no vectored writes, so hyper sends the head and the body in one write.
#[derive(Debug)]
struct Socket {
    stream: TokioIo<Box<dyn Stream>>,
    is_writing: Arc<AtomicBool>,
}

impl Socket {
    /// Notes whether a write has to wait. After the server's close, its result is `discarded`.
    fn handle_written<T>(&self, written: Poll<io::Result<T>>, discarded: T) -> Poll<io::Result<T>> {
        use io::ErrorKind::{BrokenPipe, ConnectionReset};

        self.is_writing.store(written.is_pending(), Relaxed);
        written.map(|written| match written {
            Err(error) if matches!(error.kind(), BrokenPipe | ConnectionReset) => Ok(discarded),
            other => other,
        })
    }
}

impl Read for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer).map(|read| match read {
            // Many servers close without the alert of TLS. hyper still notices a body that is shorter than it was announced.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(()),
            other => other,
        })
    }
}

impl Write for Socket {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(cx, bytes);
        self.handle_written(written, bytes.len())
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // TLS may still hold the end of the request.
        let flushed = Pin::new(&mut self.stream).poll_flush(cx);
        self.handle_written(flushed, ())
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        // The driver ends after this, and dropping it closes the socket.
        Poll::Ready(Ok(()))
    }
}
