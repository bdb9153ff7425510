//! One request and its response, in HTTP/1.1 (RFC 9112). The connection is closed afterwards, so no body is parsed.

use std::future::poll_fn;
use std::io;
use std::pin::Pin;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

use super::pages::{Pages, Response, Status};

pub(super) async fn answer(stream: &mut TcpStream, pages: &Pages) -> io::Result<()> {
    let mut head = vec![0; HEAD_BYTES_MAX];
    let mut filled = 0;
    let response = loop {
        match read(stream, &mut head[filled..]).await? {
            0 => return Ok(()),
            more => filled += more,
        }
        if let Some(response) = respond(&head[..filled], pages) {
            break response;
        }
    };

    let mut rest = response.as_bytes();
    while !rest.is_empty() {
        rest = &rest[poll_fn(|cx| Pin::new(&mut *stream).poll_write(cx, rest)).await?..];
    }

    // Closing with unread bytes would reset the connection, and the client could lose the response.
    poll_fn(|cx| Pin::new(&mut *stream).poll_shutdown(cx)).await?;
    while read(stream, &mut head).await? > 0 {}
    Ok(())
}

/// The text of the response. `None` if the request is not complete yet.
fn respond(head: &[u8], pages: &Pages) -> Option<String> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut request = httparse::Request::new(&mut headers);
    let refuse = |status, why| {
        pages.count_refusal();
        Response::text(status, why)
    };

    let response = match request.parse(head) {
        Ok(httparse::Status::Partial) if head.len() < HEAD_BYTES_MAX => return None,
        Ok(httparse::Status::Partial) | Err(httparse::Error::TooManyHeaders) => {
            refuse(Status::TooLarge, "a request has at most 8 KiB and 100 headers")
        }
        Err(_) => refuse(Status::BadRequest, "this port speaks HTTP/1.1, without TLS"),
        Ok(httparse::Status::Complete(_)) => match (request.method, request.path) {
            (Some("GET" | "HEAD"), Some(target)) => pages.get(target.split('?').next().unwrap_or(target)),
            _ => refuse(Status::MethodNotAllowed, "use GET or HEAD"),
        },
    };

    let Response { status, content_type, body } = response;
    let length = body.len();
    let body = if request.method == Some("HEAD") { "" } else { &body };
    Some(format!(
        "HTTP/1.1 {}\r\nContent-Type: {content_type}\r\nContent-Length: {length}\r\nAllow: GET, HEAD\r\n\
         Cache-Control: no-store\r\nConnection: close\r\n\r\n{body}",
        status.line()
    ))
}

async fn read(stream: &mut TcpStream, into: &mut [u8]) -> io::Result<usize> {
    let mut buffer = ReadBuf::new(into);
    poll_fn(|cx| Pin::new(&mut *stream).poll_read(cx, &mut buffer)).await?;
    Ok(buffer.filled().len())
}

const HEAD_BYTES_MAX: usize = 8 * 1024;
const HEADERS_MAX: usize = 100;
