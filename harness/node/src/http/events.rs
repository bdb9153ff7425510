//! Server-sent events, read as the HTML standard tells a browser to.

use std::mem::take;

use bytes::{Buf, Bytes};

use super::response::{Response, within_bound};
use crate::behaviour::Failure;

/// The events of a [response](Response::events).
#[derive(Debug)]
pub struct Events {
    response: Response,
    lines: Lines,
    block: Block,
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
    pub(super) fn new(response: Response) -> Self {
        Self { response, lines: Lines::default(), block: Block::default(), last_id: None }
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
            while let Some(line) = self.lines.take_line() {
                if !line.is_empty() {
                    self.block.add(&line);
                } else if let Some(event) = self.end_block() {
                    return Ok(Some(event));
                }
            }
            within_bound(self.lines.line.len() + self.block.data.len())?;

            let Some(part) = self.response.next_part().await? else { return Ok(None) };
            self.lines.unread = part;
        }
    }

    /// A block without data is no event, but its id counts.
    fn end_block(&mut self) -> Option<Event> {
        let Block { name, mut data, id } = take(&mut self.block);
        if id.is_some() {
            self.last_id = id;
        }

        let _last_line_break = data.pop()?;
        Some(Event { name: if name.is_empty() { "message".to_owned() } else { name }, data })
    }
}

/// The fields since the last empty line.
#[derive(Debug, Default)]
struct Block {
    name: String,
    /// Each field `data`, followed by a line break.
    data: String,
    id: Option<String>,
}

impl Block {
    fn add(&mut self, line: &str) {
        let (field, value) = line.split_once(':').unwrap_or((line, ""));
        let value = value.strip_prefix(' ').unwrap_or(value);
        match field {
            "event" => value.clone_into(&mut self.name),
            "data" => self.data.extend([value, "\n"]),
            "id" if !value.contains('\0') => self.id = Some(value.to_owned()),
            _ => {}
        }
    }
}

/// Cuts a stream into lines, which end with CR, LF or CRLF.
#[derive(Debug, Default)]
struct Lines {
    unread: Bytes,
    /// The line that has not ended yet.
    line: Vec<u8>,
    /// The last byte that was read.
    previous: u8,
    is_past_first_line: bool,
}

impl Lines {
    fn take_line(&mut self) -> Option<String> {
        loop {
            let byte = self.unread.try_get_u8().ok()?;
            match (std::mem::replace(&mut self.previous, byte), byte) {
                // The CR has ended the line already.
                (b'\r', b'\n') => {}
                (_, b'\r' | b'\n') => break,
                _ => self.line.push(byte),
            }
        }

        let mut line = String::from_utf8_lossy(&take(&mut self.line)).into_owned();
        // Only the stream itself may begin with a byte order mark.
        if !self.is_past_first_line && line.starts_with('\u{feff}') {
            line.remove(0);
        }
        self.is_past_first_line = true;
        Some(line)
    }
}
