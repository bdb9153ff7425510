//! Encodes frames into a lane's buffer.

use bytes::{BufMut, BytesMut};

use super::content::BulkKind;
use super::kind::{self, target_flags};
use crate::id::Reference;
use crate::reason::ExitReason;
use crate::signal::{Delivery, ReplyError, Signal, TargetRef};
use crate::spawn::{ChildStart, SpawnRefusal, SpawnRequest};
use crate::wire::codec::LENGTH_BYTES;
use crate::wire::mark::{CAUSE_BYTES_MAX, Encoding};
use crate::wire::varint;

/// Appends a message. A name in `to` has at most `NAME_BYTES_MAX` bytes.
#[inline]
pub fn put_message(out: &mut BytesMut, from: u64, to: TargetRef<'_>, body: &[u8]) {
    let name = name_of(to);
    let mut head = Head::new(kind::MESSAGE, from, to);
    head.set_length(name.len() + body.len());
    out.reserve(head.bytes.len() + name.len() + body.len());
    head.put(out);
    out.put_slice(name);
    out.put_slice(body);
}

/// Appends the stub of a large body.
pub(crate) fn put_bulk(
    out: &mut BytesMut,
    from: u64,
    to: TargetRef<'_>,
    bulk: u64,
    len: u64,
    bulk_kind: BulkKind,
) {
    let start = begin(out, kind::BULK, from, to);
    varint::put(out, bulk);
    varint::put(out, len);
    let (what, reference) = match bulk_kind {
        BulkKind::Message => (0, 0),
        BulkKind::Request(reference) => (1, reference.map_or(0, Reference::raw)),
        BulkKind::Reply(reference) => (2, reference.raw()),
        BulkKind::MarkedRequest(reference, _) => (3, reference.map_or(0, Reference::raw)),
        BulkKind::MarkedReply(reference, _) => (4, reference.raw()),
        BulkKind::Batch => (5, 0),
    };
    if what != 0 {
        out.put_u8(what);
        varint::put(out, reference);
    }
    if let Some(encoding) = bulk_kind.encoding() {
        out.put_u8(encoding as u8);
    }
    end(out, start);
}

/// Appends a typed request. Without a reference, no reply is wanted.
pub(crate) fn put_request(
    out: &mut BytesMut,
    from: u64,
    to: TargetRef<'_>,
    reference: Option<Reference>,
    encoding: Option<Encoding>,
    body: &[u8],
) {
    let kind = if encoding.is_some() { kind::MARKED_REQUEST } else { kind::REQUEST };
    let name = name_of(to);
    let mut head = Head::new(kind, from, to);

    let mut rest = Head::EMPTY;
    rest.number(reference.map_or(0, Reference::raw));
    if let Some(encoding) = encoding {
        rest.byte(encoding as u8);
    }
    head.set_length(name.len() + rest.len + body.len());

    head.put(out);
    if !name.is_empty() {
        out.put_slice(name);
    }
    rest.put(out);
    out.put_slice(body);
}

/// Appends a reply with a body.
pub(crate) fn put_reply(
    out: &mut BytesMut,
    from: u64,
    to: u64,
    reference: Reference,
    encoding: Option<Encoding>,
    body: &[u8],
) {
    let mut head = Head::new(kind::REPLY, from, TargetRef::Serial(to));
    head.number(reference.raw());
    match encoding {
        Some(encoding) => {
            head.byte(9);
            head.byte(encoding as u8);
        }
        None => head.byte(0),
    }
    head.set_length(body.len());

    head.put(out);
    out.put_slice(body);
}

/// Appends the reply "bad request" with its cause.
pub(crate) fn put_refusal(out: &mut BytesMut, from: u64, to: u64, reference: Reference, cause: &str) {
    let start = put_number(out, kind::REPLY, from, TargetRef::Serial(to), reference.raw());
    out.put_u8(10);
    out.put_slice(cut(cause, CAUSE_BYTES_MAX).as_bytes());
    end(out, start);
}

/// Appends any signal.
pub(crate) fn put_signal(out: &mut BytesMut, from: u64, to: u64, signal: &Signal) {
    let to = TargetRef::Serial(to);
    let start = match signal {
        Signal::Message(body) => return put_message(out, from, to, body),
        Signal::Request { reference, body } => return put_request(out, from, to, *reference, None, body),
        Signal::Reply { reference, result } => {
            let start = put_number(out, kind::REPLY, from, to, reference.raw());
            out.put_u8(match result {
                Ok(_) => 0,
                Err(ReplyError::NoReply) => 1,
                Err(ReplyError::NoServer) => 2,
                Err(ReplyError::MailboxFull) => 3,
                Err(ReplyError::BadRequest) => 4,
                Err(ReplyError::BadReply) => 5,
                Err(ReplyError::NoProc) => 6,
                Err(ReplyError::Denied) => 7,
                Err(ReplyError::Limited) => 8,
            });
            out.put_slice(result.as_deref().unwrap_or_default());
            start
        }
        Signal::TraceMark { trace, number } => {
            let start = put_number(out, kind::TRACE_MARK | kind::OPTIONAL, from, to, *trace);
            varint::put(out, *number);
            start
        }
        Signal::Link => begin(out, kind::LINK, from, to),
        Signal::Unlink { id } => put_number(out, kind::UNLINK, from, to, *id),
        Signal::UnlinkAck { id } => put_number(out, kind::UNLINK_ACK, from, to, *id),
        Signal::Monitor { reference } => put_number(out, kind::MONITOR, from, to, reference.raw()),
        Signal::Demonitor { reference } => put_number(out, kind::DEMONITOR, from, to, reference.raw()),
        Signal::LinkExit(reason) => {
            let start = begin(out, kind::LINK_EXIT, from, to);
            put_reason(out, reason);
            start
        }
        Signal::Exit(reason) => {
            let start = begin(out, kind::EXIT, from, to);
            put_reason(out, reason);
            start
        }
        Signal::Down { reference, reason } => {
            let start = put_number(out, kind::DOWN, from, to, reference.raw());
            put_reason(out, reason);
            start
        }
    };
    end(out, start);
}

/// Appends a remote spawn by process `from`. With `child`, that process waits until the child has started.
pub(crate) fn put_spawn(out: &mut BytesMut, from: u64, request: &SpawnRequest, child: Option<&ChildStart>) {
    let start = match child {
        None => begin(out, kind::SPAWN, from, TargetRef::Serial(0)),
        Some(child) => {
            let start = put_number(out, kind::CHILD_SPAWN, from, TargetRef::Serial(0), child.report.raw());
            put_predecessors(out, child);
            start
        }
    };
    put_spawn_request(out, request, child.is_some());
    end(out, start);
}

/// Appends the notice that the node is leaving, in the order of the signals of `from`.
pub(crate) fn put_leaving(out: &mut BytesMut, from: u64) {
    let start = begin(out, kind::LEAVING, from, TargetRef::Serial(0));
    end(out, start);
}

fn put_predecessors(out: &mut BytesMut, child: &ChildStart) {
    let predecessors = child.predecessors.iter().take(ChildStart::PREDECESSORS_MAX);
    out.put_u8(predecessors.len() as u8);
    for predecessor in predecessors {
        out.put_u64_le(predecessor.incarnation().raw());
        varint::put(out, predecessor.serial());
    }
}

fn put_spawn_request(out: &mut BytesMut, request: &SpawnRequest, is_child_spawn: bool) {
    varint::put(out, request.call);
    let flags = u8::from(request.link)
        | u8::from(request.monitor.is_some()) << 1
        | u8::from(request.register.is_some()) << 2
        | u8::from(request.bound) << 3
        | u8::from(is_child_spawn) << 4;
    out.put_u8(flags);
    varint::put(out, u64::try_from(request.deadline.as_millis()).unwrap_or(varint::MAX).min(varint::MAX));
    if let Some(reference) = request.monitor {
        varint::put(out, reference.raw());
    }
    if let Some(name) = &request.register {
        put_text(out, name.as_str());
    }
    put_text(out, request.factory.as_str());
    out.put_slice(&request.args);
}

/// Appends the reply to a remote spawn. `from` is the child, or 0 if none was started.
pub(crate) fn put_spawn_reply(out: &mut BytesMut, from: u64, call: u64, result: &Result<(), SpawnRefusal>) {
    let start = put_number(out, kind::SPAWN_REPLY, from, TargetRef::Serial(0), call);
    let (status, text) = match result {
        Ok(()) => (0, ""),
        Err(SpawnRefusal::NoFactory) => (1, ""),
        Err(SpawnRefusal::Limited) => (2, ""),
        Err(SpawnRefusal::BadArgs(text)) => (3, text.as_str()),
        Err(SpawnRefusal::Panicked(text)) => (4, text.as_str()),
        Err(SpawnRefusal::NameTaken) => (5, ""),
        Err(SpawnRefusal::Denied) => (6, ""),
    };
    out.put_u8(status);
    out.put_slice(cut(text, ExitReason::PAYLOAD_BYTES_MAX).as_bytes());
    end(out, start);
}

/// Appends a request to acknowledge the next message of process `from`.
pub(crate) fn put_ack_request(out: &mut BytesMut, from: u64, call: u64) {
    let start = put_number(out, kind::ACK_REQUEST, from, TargetRef::Serial(0), call);
    end(out, start);
}

/// Appends an acknowledgement.
pub(crate) fn put_ack(out: &mut BytesMut, call: u64, delivery: Delivery) {
    let start = put_number(out, kind::ACK, 0, TargetRef::Serial(0), call);
    out.put_u8(match delivery {
        Delivery::Delivered => 0,
        Delivery::NoProc => 1,
        Delivery::MailboxFull => 2,
        Delivery::Denied => 3,
    });
    end(out, start);
}

/// Appends a fence.
pub(crate) fn put_fence(out: &mut BytesMut) {
    let start = begin(out, kind::FENCE, 0, TargetRef::Serial(0));
    end(out, start);
}

fn begin(out: &mut BytesMut, kind: u8, from: u64, to: TargetRef<'_>) -> usize {
    let start = out.len();
    Head::new(kind, from, to).put(out);
    out.put_slice(name_of(to));
    start
}

/// The numbers of a frame before or behind the target's name, collected so that they are appended at once.
struct Head {
    bytes: [u8; HEAD_BYTES],
    len: usize,
}

impl Head {
    const EMPTY: Self = Self { bytes: [0; HEAD_BYTES], len: 0 };

    #[inline(always)]
    fn new(kind: u8, from: u64, to: TargetRef<'_>) -> Self {
        let mut head = Self { len: LENGTH_BYTES + 1, ..Self::EMPTY };
        head.bytes[LENGTH_BYTES] = kind | target_flags(to);
        head.number(from);
        match to {
            TargetRef::Serial(serial) => head.number(serial),
            TargetRef::Name(name) | TargetRef::Group(name) => {
                debug_assert!(name.len() <= crate::id::NAME_BYTES_MAX, "names are bounded");
                head.byte(name.len() as u8);
            }
        }
        head
    }

    #[inline]
    fn number(&mut self, value: u64) {
        let (bytes, len) = varint::encode(value);
        self.bytes[self.len..self.len + 8].copy_from_slice(&bytes);
        self.len += len;
    }

    #[inline]
    fn byte(&mut self, value: u8) {
        self.bytes[self.len] = value;
        self.len += 1;
    }

    /// Sets the length of a frame with `behind` bytes after this head.
    #[inline]
    fn set_length(&mut self, behind: usize) {
        let len = u32::try_from(self.len - LENGTH_BYTES + behind).expect("bodies are bounded");
        self.bytes[..LENGTH_BYTES].copy_from_slice(&len.to_le_bytes());
    }

    #[inline]
    fn put(&self, out: &mut BytesMut) {
        // Copying a constant length and truncating is faster than copying a variable length.
        let end = out.len() + self.len;
        out.put_slice(&self.bytes);
        out.truncate(end);
    }
}

fn end(out: &mut BytesMut, start: usize) {
    let len = u32::try_from(out.len() - start - LENGTH_BYTES).expect("bodies are bounded");
    out[start..start + LENGTH_BYTES].copy_from_slice(&len.to_le_bytes());
}

fn put_number(out: &mut BytesMut, kind: u8, from: u64, to: TargetRef<'_>, number: u64) -> usize {
    let start = begin(out, kind, from, to);
    varint::put(out, number);
    start
}

fn put_text(out: &mut BytesMut, text: &str) {
    debug_assert!(text.len() <= crate::id::NAME_BYTES_MAX, "names are bounded");
    out.put_u8(text.len() as u8);
    out.put_slice(text.as_bytes());
}

fn put_reason(out: &mut BytesMut, reason: &ExitReason) {
    let payload: &[u8] = match reason {
        ExitReason::Panic(text) => cut(text, ExitReason::PAYLOAD_BYTES_MAX).as_bytes(),
        ExitReason::Custom(payload) => &payload[..payload.len().min(ExitReason::PAYLOAD_BYTES_MAX)],
        _ => &[],
    };
    out.put_u8(match reason {
        ExitReason::Normal => 0,
        ExitReason::Killed => 1,
        ExitReason::Shutdown => 2,
        ExitReason::NoConnection => 3,
        ExitReason::NoProc => 4,
        ExitReason::Panic(_) => 5,
        ExitReason::Custom(_) => 6,
        ExitReason::Denied => 7,
    });
    out.put_u16_le(payload.len() as u16);
    out.put_slice(payload);
}

/// Truncates `text` to at most `max` bytes.
fn cut(text: &str, max: usize) -> &str {
    &text[..text.floor_char_boundary(max)]
}

/// The bytes of the target's name; empty for a serial.
fn name_of(to: TargetRef<'_>) -> &[u8] {
    match to {
        TargetRef::Serial(_) => &[],
        TargetRef::Name(name) | TargetRef::Group(name) => name.as_bytes(),
    }
}

/// Enough for the longest head, that of a reply: the length, three numbers and three single bytes.
const HEAD_BYTES: usize = 32;
