//! Decodes frames.

use std::time::Duration;

use bytes::{Buf, Bytes};

use super::content::{BulkKind, Frame, FrameBody, FrameError};
use super::kind::{self, GROUP, NAMED, OPTIONAL, target_flags};
use crate::id::{Incarnation, Name, Pid, Reference, name_text};
use crate::reason::ExitReason;
use crate::signal::{Delivery, ReplyError, Signal, TargetRef};
use crate::spawn::{ChildStart, SpawnRefusal, SpawnRequest};
use crate::wire::mark::{CAUSE_BYTES_MAX, Encoding, Mark};
use crate::wire::varint;

/// Whether this is the kind of a message.
pub(crate) fn is_message(kind: u8) -> bool {
    kind & !(NAMED | GROUP) == kind::MESSAGE
}

/// Whether this is the kind of a stub, whose body is sent on a stream of its own.
pub(crate) fn is_bulk(kind: u8) -> bool {
    kind & !(OPTIONAL | NAMED | GROUP) == kind::BULK
}

/// Whether this is the kind of a typed request or reply.
#[inline]
fn is_typed(kind: u8) -> bool {
    matches!(kind & !NAMED, kind::REQUEST | kind::MARKED_REQUEST | kind::REPLY)
}

/// Whether the frame is a fence: the rest of the lane waits until all lanes have reached their fences.
pub(crate) fn is_fence(frame: &[u8]) -> bool {
    matches!(frame, [kind, 0, 0] if kind & !OPTIONAL == kind::FENCE)
}

/// Decodes a frame, as returned by [`Deframer`](crate::wire::codec::Deframer).
///
/// # Errors
/// [`FrameError`] if the frame is invalid.
pub fn read(frame: &Bytes) -> Result<Frame<'_>, FrameError> {
    read_from(frame, 0)
}

/// The sender and the target of a message, and the offset of its body in the frame; `None` if the frame is
/// not a valid message.
#[inline(always)]
pub(crate) fn read_message(frame: &[u8]) -> Option<(u64, TargetRef<'_>, usize)> {
    let mut data = frame;
    let (kind, from, to) = take_head(&mut data).ok()?;
    let is_message = kind & !(OPTIONAL | target_flags(to)) == kind::MESSAGE;
    is_message.then_some((from, to, frame.len() - data.len()))
}

/// What comes before the body of a typed request or reply.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TypedHead<'a> {
    pub(crate) from: u64,
    pub(crate) to: TargetRef<'a>,
    pub(crate) encoding: Option<Encoding>,
    reference: Reference,
    is_reply: bool,
}

impl TypedHead<'_> {
    /// The signal with this head and body.
    #[inline(always)]
    pub(crate) fn with(&self, body: Bytes) -> Signal {
        if self.is_reply {
            Signal::Reply { reference: self.reference, result: Ok(body) }
        } else {
            Signal::Request { reference: non_zero(self.reference), body }
        }
    }
}

/// The head of a request or of a reply with a body, and the offset of that body in the frame. With `None`, [`read`] tells
/// what the frame is.
#[inline(always)]
pub(crate) fn read_typed(frame: &[u8]) -> Option<(TypedHead<'_>, usize)> {
    if !is_typed(*frame.first()?) {
        return None;
    }

    let mut data = frame;
    let (kind, from, to) = take_head(&mut data).ok()?;
    let reference = Reference::from_raw(varint::take(&mut data)?);

    let is_reply = kind == kind::REPLY;
    let (encoding, body) = match (kind & !NAMED, data) {
        (kind::REQUEST, body) => (None, body),
        (kind::MARKED_REQUEST, [encoding, body @ ..]) => (Some(Encoding::from_byte(*encoding)?), body),
        (_, [0, body @ ..]) if is_reply => (None, body),
        (_, [9, encoding, body @ ..]) if is_reply => (Some(Encoding::from_byte(*encoding)?), body),
        _ => return None,
    };
    Some((TypedHead { from, to, encoding, reference, is_reply }, frame.len() - body.len()))
}

/// [`read`] for a frame that begins at offset `start`.
pub(crate) fn read_from(frame: &Bytes, start: usize) -> Result<Frame<'_>, FrameError> {
    let mut data = &frame[start..];
    let (kind, from, to) = take_head(&mut data)?;
    let signal = |signal| FrameBody::Signal { to, signal };
    let body = match kind & !(OPTIONAL | target_flags(to)) {
        kind::MESSAGE => {
            let body = frame.slice(frame.len() - data.len()..);
            data = &[];
            signal(Signal::Message(body))
        }
        kind::BULK => {
            let (bulk, len) = (take_number(&mut data, "stream")?, take_number(&mut data, "length")?);
            FrameBody::Bulk { to, bulk, len, bulk_kind: take_bulk_kind(&mut data)? }
        }
        kind::REQUEST => {
            let reference = take_reference(&mut data)?;
            let body = frame.slice(frame.len() - data.len()..);
            data = &[];
            signal(Signal::Request { reference: non_zero(reference), body })
        }
        kind::MARKED_REQUEST => {
            let reference = non_zero(take_reference(&mut data)?);
            let mark = Mark::Encoding(take_encoding(&mut data)?);
            let body = take_rest(&mut data, frame);
            FrameBody::Marked { to, signal: Signal::Request { reference, body }, mark }
        }
        kind::REPLY => match take_reply(&mut data, frame)? {
            (reply, None) => signal(reply),
            (signal, Some(mark)) => FrameBody::Marked { to, signal, mark },
        },
        kind::TRACE_MARK => {
            let trace = take_number(&mut data, "trace")?;
            signal(Signal::TraceMark { trace, number: take_number(&mut data, "number")? })
        }
        kind::LINK => signal(Signal::Link),
        kind::UNLINK => signal(Signal::Unlink { id: take_number(&mut data, "number")? }),
        kind::UNLINK_ACK => signal(Signal::UnlinkAck { id: take_number(&mut data, "number")? }),
        kind::MONITOR => signal(Signal::Monitor { reference: take_reference(&mut data)? }),
        kind::DEMONITOR => signal(Signal::Demonitor { reference: take_reference(&mut data)? }),
        kind::LINK_EXIT => signal(Signal::LinkExit(take_reason(&mut data)?)),
        kind::EXIT => signal(Signal::Exit(take_reason(&mut data)?)),
        kind::DOWN => {
            let reference = take_reference(&mut data)?;
            signal(Signal::Down { reference, reason: take_reason(&mut data)? })
        }
        kind::SPAWN => {
            let request = take_spawn(&mut data, frame)?;
            data = &[];
            FrameBody::Spawn { request, start: None }
        }
        kind::CHILD_SPAWN => {
            let start = take_child_start(&mut data)?;
            let request = take_spawn(&mut data, frame)?;
            data = &[];
            FrameBody::Spawn { request, start: Some(start) }
        }
        kind::LEAVING => FrameBody::Leaving,
        kind::SPAWN_REPLY => {
            let call = take_number(&mut data, "call")?;
            let status = take_u8(&mut data, "status")?;
            let text = || String::from_utf8_lossy(data).into_owned();
            let result = match status {
                0 => Ok(()),
                1 => Err(SpawnRefusal::NoFactory),
                2 => Err(SpawnRefusal::Limited),
                3 => Err(SpawnRefusal::BadArgs(text())),
                4 => Err(SpawnRefusal::Panicked(text())),
                5 => Err(SpawnRefusal::NameTaken),
                6 => Err(SpawnRefusal::Denied),
                other => return Err(FrameError::Status(other)),
            };
            data = &[];
            FrameBody::SpawnReply { call, result }
        }
        kind::ACK_REQUEST => FrameBody::AckRequest { call: take_number(&mut data, "call")? },
        kind::ACK => {
            let call = take_number(&mut data, "call")?;
            let delivery = match take_u8(&mut data, "status")? {
                0 => Delivery::Delivered,
                1 => Delivery::NoProc,
                2 => Delivery::MailboxFull,
                3 => Delivery::Denied,
                other => return Err(FrameError::Status(other)),
            };
            FrameBody::Ack { call, delivery }
        }
        // Complete fences are handled before frames are decoded, so this one is malformed.
        kind::FENCE => return Err(FrameError::Fence),
        _ if kind & OPTIONAL != 0 => {
            data = &[];
            FrameBody::Skipped
        }
        _ => return Err(FrameError::Unknown(kind)),
    };
    if !matches!(to, TargetRef::Serial(_)) && !may_go_to_name(&body, matches!(to, TargetRef::Group(_))) {
        return Err(FrameError::Unknown(kind));
    }
    if data.is_empty() { Ok(Frame { from, body }) } else { Err(FrameError::Long(data.len())) }
}

/// Links, monitors and replies need a serial, by which the connection checks and counts them.
fn may_go_to_name(body: &FrameBody<'_>, is_group: bool) -> bool {
    match body {
        FrameBody::Signal { signal: Signal::Message(_), .. }
        | FrameBody::Bulk { bulk_kind: BulkKind::Message, .. }
        | FrameBody::Skipped => true,
        FrameBody::Signal { signal: Signal::Request { .. }, .. }
        | FrameBody::Marked { signal: Signal::Request { .. }, .. }
        | FrameBody::Bulk { bulk_kind: BulkKind::Request(_) | BulkKind::MarkedRequest(..), .. } => !is_group,
        _ => false,
    }
}

/// Decodes the kind, the sender and the target.
#[inline(always)]
fn take_head<'a>(data: &mut &'a [u8]) -> Result<(u8, u64, TargetRef<'a>), FrameError> {
    let kind = take_u8(data, "kind")?;
    let from = take_number(data, "sender")?;
    if kind & NAMED == 0 {
        return Ok((kind, from, TargetRef::Serial(take_number(data, "target")?)));
    }
    let len = take_u8(data, "target")? as usize;
    let (name, rest) = data.split_at_checked(len).ok_or(FrameError::Short("target"))?;
    *data = rest;
    let name = name_text(name).ok_or(FrameError::Name)?;
    Ok((kind, from, if kind & GROUP == 0 { TargetRef::Name(name) } else { TargetRef::Group(name) }))
}

fn take_bulk_kind(data: &mut &[u8]) -> Result<BulkKind, FrameError> {
    if data.is_empty() {
        return Ok(BulkKind::Message);
    }
    match take_u8(data, "kind of body")? {
        1 => Ok(BulkKind::Request(non_zero(take_reference(data)?))),
        2 => Ok(BulkKind::Reply(take_reference(data)?)),
        3 => Ok(BulkKind::MarkedRequest(non_zero(take_reference(data)?), take_encoding(data)?)),
        4 => Ok(BulkKind::MarkedReply(take_reference(data)?, take_encoding(data)?)),
        5 => take_reference(data).map(|_| BulkKind::Batch),
        other => Err(FrameError::BulkKind(other)),
    }
}

#[inline]
fn take_reply(data: &mut &[u8], frame: &Bytes) -> Result<(Signal, Option<Mark>), FrameError> {
    let reference = take_reference(data)?;
    let mut mark = None;
    let result = match take_u8(data, "status")? {
        0 => Ok(take_rest(data, frame)),
        1 => Err(ReplyError::NoReply),
        2 => Err(ReplyError::NoServer),
        3 => Err(ReplyError::MailboxFull),
        4 => Err(ReplyError::BadRequest),
        5 => Err(ReplyError::BadReply),
        6 => Err(ReplyError::NoProc),
        7 => Err(ReplyError::Denied),
        8 => Err(ReplyError::Limited),
        9 => {
            mark = Some(Mark::Encoding(take_encoding(data)?));
            Ok(take_rest(data, frame))
        }
        10 => {
            let cause = std::mem::take(data);
            let cause = String::from_utf8_lossy(&cause[..cause.len().min(CAUSE_BYTES_MAX)]);
            mark = Some(Mark::Cause(cause.into_owned()));
            Err(ReplyError::BadRequest)
        }
        other => return Err(FrameError::Status(other)),
    };
    Ok((Signal::Reply { reference, result }, mark))
}

fn take_encoding(data: &mut &[u8]) -> Result<Encoding, FrameError> {
    let byte = take_u8(data, "encoding")?;
    Encoding::from_byte(byte).ok_or(FrameError::Encoding(byte))
}

/// Takes all that is left of the frame, without copying it.
fn take_rest(data: &mut &[u8], frame: &Bytes) -> Bytes {
    frame.slice(frame.len() - std::mem::take(data).len()..)
}

fn take_spawn(data: &mut &[u8], frame: &Bytes) -> Result<SpawnRequest, FrameError> {
    let call = take_number(data, "call")?;
    let flags = take_u8(data, "flags")?;
    let deadline = Duration::from_millis(take_number(data, "deadline")?);
    let monitor = if flags & 2 != 0 { Some(take_reference(data)?) } else { None };
    let register = if flags & 4 != 0 { Some(take_name(data)?) } else { None };
    let factory = take_name(data)?;
    let args = frame.slice(frame.len() - data.len()..);
    let (link, bound) = (flags & 1 != 0, flags & 8 != 0);
    Ok(SpawnRequest { call, factory, register, link, bound, monitor, deadline, args })
}

fn take_child_start(data: &mut &[u8]) -> Result<ChildStart, FrameError> {
    let report = take_reference(data)?;
    let mut predecessors = Vec::new();
    for _ in 0..take_u8(data, "predecessors")? {
        let incarnation = data.try_get_u64_le().map_err(|_| FrameError::Short("predecessors"))?;
        predecessors.push(Pid::new(Incarnation::from_raw(incarnation), take_number(data, "predecessors")?));
    }
    predecessors.truncate(ChildStart::PREDECESSORS_MAX);
    Ok(ChildStart { report, predecessors })
}

fn take_reason(data: &mut &[u8]) -> Result<ExitReason, FrameError> {
    let tag = take_u8(data, "reason")?;
    if data.len() < 2 {
        return Err(FrameError::Short("reason"));
    }
    let len = data.get_u16_le() as usize;
    let (payload, rest) = data.split_at_checked(len).ok_or(FrameError::Short("reason"))?;
    let payload = &payload[..len.min(ExitReason::PAYLOAD_BYTES_MAX)];
    *data = rest;
    Ok(match tag {
        0 => ExitReason::Normal,
        1 => ExitReason::Killed,
        2 => ExitReason::Shutdown,
        3 => ExitReason::NoConnection,
        4 => ExitReason::NoProc,
        5 => ExitReason::Panic(String::from_utf8_lossy(payload).into()),
        6 => ExitReason::Custom(payload.into()),
        7 => ExitReason::Denied,
        other => return Err(FrameError::Reason(other)),
    })
}

fn take_name(data: &mut &[u8]) -> Result<Name, FrameError> {
    let len = take_u8(data, "name")? as usize;
    let (name, rest) = data.split_at_checked(len).ok_or(FrameError::Short("name"))?;
    *data = rest;
    std::str::from_utf8(name).ok().and_then(|name| Name::new(name).ok()).ok_or(FrameError::Name)
}

fn take_reference(data: &mut &[u8]) -> Result<Reference, FrameError> {
    take_number(data, "reference").map(Reference::from_raw)
}

#[inline]
fn take_number(data: &mut &[u8], what: &'static str) -> Result<u64, FrameError> {
    varint::take(data).ok_or(FrameError::Short(what))
}

#[inline]
fn take_u8(data: &mut &[u8], what: &'static str) -> Result<u8, FrameError> {
    let (first, rest) = data.split_first().ok_or(FrameError::Short(what))?;
    *data = rest;
    Ok(*first)
}

/// 0 means no reference.
fn non_zero(reference: Reference) -> Option<Reference> {
    (reference.raw() != 0).then_some(reference)
}
