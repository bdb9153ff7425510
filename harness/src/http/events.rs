//! Server-sent events, read as the HTML standard tells a browser to.

use super::response::{Response, within_bound};
use crate::behaviour::Failure;

/// The events of a [response](Response::events). Lines end with LF or CRLF.
#[derive(Debug)]
pub struct Events {
    response: Response,
    /// What follows the last whole block.
    buffer: Vec<u8>,
    last_id: Option<String>,
}

/// A server-sent event.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Event {
    /// Its field `event`, or `message` if it has none.
    pub name: String,
    /// Its fields `data`, joined by line breaks.
    pub data: String,
}

impl Events {
    pub(super) const fn new(response: Response) -> Self {
        Self { response, buffer: Vec::new(), last_id: None }
    }

    /// The last id that this stream has given. A browser resumes with it, in the header `Last-Event-ID`.
    #[must_use]
    pub fn last_id(&self) -> Option<&str> {
        self.last_id.as_deref()
    }

    /// The next event, or `None` if the server has ended the stream. It is cancel safe.
    ///
    /// # Errors
    /// The connection breaks, or an event has more than 64 MiB.
    pub async fn next(&mut self) -> Result<Option<Event>, Failure> {
        loop {
            while let Some(block) = self.take_block() {
                if let Some(event) = self.read(&block) {
                    return Ok(Some(event));
                }
            }
            let Some(part) = self.response.next_part().await? else { return Ok(None) };
            self.buffer.extend_from_slice(&part);
            within_bound(self.buffer.len())?;
        }
    }

    /// The lines up to the first empty one.
    fn take_block(&mut self) -> Option<String> {
        let mut length = 0;
        self.buffer.split_inclusive(|byte| *byte == b'\n').find(|line| {
            length += line.len();
            matches!(line, [b'\n'] | [b'\r', b'\n'])
        })?;
        let block = String::from_utf8_lossy(&self.buffer[..length]).into_owned();
        self.buffer.drain(..length);
        Some(block)
    }

    /// A block without data is no event, but its id counts.
    fn read(&mut self, block: &str) -> Option<Event> {
        let mut name = "message";
        let mut data = Vec::new();
        for line in block.lines() {
            let (field, value) = line.split_once(':').unwrap_or((line, ""));
            let value = value.strip_prefix(' ').unwrap_or(value);
            match field {
                "event" => name = value,
                "data" => data.push(value),
                "id" => self.last_id = Some(value.to_owned()),
                _ => {}
            }
        }
        (!data.is_empty()).then(|| Event { name: name.to_owned(), data: data.join("\n") })
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use crate::behaviour::Failure;
    use crate::http::{Request, Response};

    /// The response of a server that writes this text byte by byte, and then closes.
    async fn response(text: &'static str) -> Result<Response, Failure> {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("it is bound");
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.expect("a client");
            let mut request = Vec::new();
            while !request.ends_with(b"\r\n\r\n") {
                request.push(stream.read_u8().await.expect("a whole request"));
            }
            assert!(request.starts_with(b"GET /t%C3%A9%20a HTTP/1.1\r\n"));
            for byte in text.bytes() {
                let _client_is_done = stream.write_u8(byte).await;
                tokio::task::yield_now().await;
            }
        });
        Request::new("GET", "/té a").send(address).await
    }

    #[tokio::test]
    async fn a_body_is_read_in_each_framing_and_one_that_is_cut_short_is_an_unknown_outcome() {
        for (text, body) in [
            ("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\ncontent-length: 3\r\n\r\nabcdef", Some("abc")),
            (
                "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n1\r\nc\r\n0\r\n\r\n",
                Some("abc"),
            ),
            ("HTTP/1.0 200 OK\r\n\r\nabc", Some("abc")),
            ("HTTP/1.1 204 No Content\r\n\r\n", Some("")),
            ("HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nabc", None),
            ("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n", None),
            ("HTTP/1.1 200", None),
            ("SSH-2.0\r\n", None),
        ] {
            match async { response(text).await?.text().await }.await {
                Ok(read) => assert_eq!(Some(read.as_str()), body, "{text}"),
                Err(failure) => assert!(body.is_none() && matches!(failure, Failure::Unknown(_)), "{text}"),
            }
        }
    }

    #[tokio::test]
    async fn only_whole_blocks_with_data_are_events_and_each_whole_block_moves_the_id() {
        let text = "HTTP/1.0 200 OK\r\n\r\n: hi\n\nid: 1\nevent: a\ndata: x\r\ndata:y\r\n\r\nid: 2\n\nid: 3\ndata: z\n";
        let mut events = response(text).await.expect("a head").events();
        let first = events.next().await.expect("it reads").expect("an event");
        assert_eq!((first.name.as_str(), first.data.as_str(), events.last_id()), ("a", "x\ny", Some("1")));
        assert_eq!((events.next().await, events.last_id()), (Ok(None), Some("2")));
    }

    #[tokio::test]
    async fn a_header_cannot_add_a_line() {
        let request = Request::new("GET", "/").header("Name", "a\r\nAdmin: yes");
        let failure = request.send(([127, 0, 0, 1], 0).into()).await.expect_err("it is refused");
        assert!(matches!(failure, Failure::NoEffect(reason) if reason.contains("line break")));
    }
}
