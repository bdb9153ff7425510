//! Queries and replies. Each exchange has its own bidirectional stream, which matches a reply to its query.
//!
//! The stream also contains the damage: a query that cannot be decoded is refused, such a reply fails its call, and the
//! connection stays.

use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use prost::Message;
use quinn_proto::{Dir, ReadError, StreamId, VarInt};

use super::access::Authorizer;
use super::connection::{Exchange, PeerConnection, Phase, Stop, live};
use super::state::Engine;
use crate::access::{Rate, Request};
use crate::connection::close::{CloseCode, CloseReason};
use crate::connection::writer::Writer;
use crate::host::{CallError, CallOutcome, Event, Host, PeerConnectionId};
use crate::limits::{CONTROL_FRAME_BYTES_MAX, NEVER};
use crate::signal::TargetRef;
use crate::wire::codec::Deframer;
use crate::wire::control;
use crate::wire::query::{Query, QueryDenied, QueryReply, QueryReplyKind};

impl Engine {
    /// Sends a query to a peer. The result arrives as [`Event::CallEnded`] with the same `call`, at the
    /// latest when the timeout expires.
    pub fn query(
        &mut self,
        now: Instant,
        connection: PeerConnectionId,
        call: u64,
        query: &Query,
        timeout: Duration,
        host: &mut impl Host,
    ) {
        let error = match live(&mut self.connections, connection) {
            None => CallError::NotSent,
            Some(_) if self.calls.len() >= self.limits.calls_max => CallError::TooMany,
            Some(entry) => {
                // A peer that allows no stream must not let expired queries pile up.
                while entry.queued_queries.pop_front_if(|(call, _)| !self.calls.contains(*call)).is_some() {}

                self.calls.insert(call, connection.index, now + timeout.min(NEVER));
                entry.queued_queries.push_back((call, encode(query)));
                return self.mark_dirty(connection.index);
            }
        };
        host.event(Event::CallEnded { call, result: Err(error) });
    }

    /// Replies to a peer's query. Does nothing if the connection or the stream is closed.
    pub fn reply(&mut self, connection: PeerConnectionId, stream: u64, reply: &QueryReply) {
        let Some(entry) = live(&mut self.connections, connection) else { return };
        let id = StreamId::from(VarInt::from_u64(stream).expect("a stream id fits into a varint"));
        let Some(Exchange::Replying(writer)) = entry.exchanges.get_mut(&id) else { return };
        let mut bytes = encode(reply);
        if bytes.len() > CONTROL_FRAME_BYTES_MAX {
            let refused = QueryReplyKind::Refused("the reply exceeds the size limit of a frame".to_owned());
            bytes = encode(&QueryReply { kind: Some(refused) });
        }
        writer.push(bytes);
        entry.writing.insert(id);
        self.mark_dirty(connection.index);
    }

    /// A query stream has data.
    pub(super) fn read_query_stream(
        &mut self,
        now: Instant,
        connection: &mut PeerConnection,
        id: StreamId,
        host: &mut impl Host,
    ) -> Result<(), Stop> {
        let (asked, deframer) = match connection.exchanges.get_mut(&id) {
            Some(Exchange::Querying { call, answer, .. }) => (Some(*call), answer),
            Some(Exchange::Receiving(query)) => (None, query),
            // The query has overtaken the end of the handshake, and is read after it.
            None if connection.phase < Phase::Live => return Ok(()),
            Some(Exchange::Replying(_)) | None => return read_end(connection, id),
        };
        let mut receive = connection.quic.recv_stream(id);
        let Ok(mut chunks) = receive.read(true) else { return Ok(()) };
        let (mut frame, mut ended) = (None, false);
        while frame.is_none() {
            match chunks.next(usize::MAX) {
                Ok(Some(chunk)) => {
                    deframer.push(chunk.bytes);
                    let next = deframer.next(CONTROL_FRAME_BYTES_MAX);
                    frame = next.map_err(|error| CloseReason::new(CloseCode::Limit, error))?;
                }
                Ok(None) | Err(ReadError::Reset(_)) => {
                    ended = true;
                    break;
                }
                Err(ReadError::Blocked) => break,
            }
        }
        let _ = chunks.finalize();
        let Some(frame) = frame else {
            return if ended {
                Err(CloseReason::protocol("incomplete query or reply").into())
            } else {
                Ok(())
            };
        };
        if !deframer.is_empty() {
            return Err(further_frame());
        }
        read_end(connection, id)?;

        match asked {
            Some(call) => {
                connection.exchanges.remove(&id);
                // What cannot be decoded counts as a reply of an unknown kind.
                let reply = QueryReply::decode(&frame[..]).unwrap_or_default();
                if self.calls.complete(call, connection.id.index) {
                    host.event(Event::CallEnded { call, result: answered(reply) });
                }
            }
            None => match Query::decode(&frame[..]) {
                Ok(query) => self.handle_query(now, connection, id, query, host),
                Err(_) => {
                    self.stats.unknown_received += 1;
                    reply_at_once(connection, id, QueryReplyKind::Refused(NOT_UNDERSTOOD.to_owned()));
                }
            },
        }
        Ok(())
    }

    /// Passes a query to the host, or denies it.
    fn handle_query(
        &mut self,
        now: Instant,
        connection: &mut PeerConnection,
        id: StreamId,
        query: Query,
        host: &mut impl Host,
    ) {
        let (request, node) = (Request::of_query(query.kind()), TargetRef::Name(self.me.name.as_str()));
        let mut authorizer = Authorizer { now, node: &mut self.access, peer: &mut connection.access };
        let mut checked = authorizer.check_with_rate(request, Rate::Queries, node, host);
        if checked.is_ok() && query.payloads {
            checked = authorizer.check(Request::Payloads, node, host);
        }
        if let Err(reason) = checked {
            let denied = QueryDenied { limited: reason.is_limit() };
            return reply_at_once(connection, id, QueryReplyKind::Denied(denied));
        }

        let stream = VarInt::from(id).into_inner();
        let (peer, serial) = (connection.access.principal.clone(), connection.access.serial.clone());
        host.event(Event::QueryReceived { connection: connection.id, stream, query, peer, serial });
        connection.exchanges.insert(id, Exchange::Replying(Writer::new(id)));
    }
}

/// Replies to a query that does not reach the host.
fn reply_at_once(connection: &mut PeerConnection, id: StreamId, kind: QueryReplyKind) {
    let mut reply = Writer::new(id);
    reply.push(encode(&QueryReply { kind: Some(kind) }));
    connection.exchanges.insert(id, Exchange::Replying(reply));
    connection.writing.insert(id);
}

/// Reads to the end of the stream after its only frame. Until then QUIC keeps the stream, and the peer cannot
/// open another.
fn read_end(connection: &mut PeerConnection, id: StreamId) -> Result<(), Stop> {
    let mut receive = connection.quic.recv_stream(id);
    let Ok(mut chunks) = receive.read(true) else { return Ok(()) };
    let more = matches!(chunks.next(usize::MAX), Ok(Some(_)));
    let _ = chunks.finalize();
    if more { Err(further_frame()) } else { Ok(()) }
}

fn further_frame() -> Stop {
    CloseReason::protocol("more than one frame in a query or reply").into()
}

fn answered(reply: QueryReply) -> Result<CallOutcome, CallError> {
    match &reply.kind {
        Some(QueryReplyKind::Refused(reason)) => {
            Err(CallError::Refused(reason.chars().map(visible).collect()))
        }
        // A reply of an unknown kind is no refusal: the query may have been carried out.
        _ => Ok(CallOutcome::Queried(reply)),
    }
}

/// Escapes what a terminal would interpret.
fn visible(letter: char) -> String {
    if letter.is_ascii_graphic() { letter.to_string() } else { letter.escape_debug().to_string() }
}

/// Opens streams for waiting queries, and writes pending queries and replies.
pub(super) fn write(connection: &mut PeerConnection) {
    while !connection.queued_queries.is_empty()
        && let Some(id) = connection.quic.streams().open(Dir::Bi)
    {
        let (call, bytes) = connection.queued_queries.pop_front().expect("not empty");
        let mut query = Writer::new(id);
        query.push(bytes);
        connection.exchanges.insert(id, Exchange::Querying { call, query, answer: Deframer::default() });
        connection.writing.insert(id);
    }

    let PeerConnection { writing, exchanges, quic, .. } = connection;
    writing.retain(|id| {
        let (writer, last) = match exchanges.get_mut(id) {
            Some(Exchange::Querying { query, .. }) => (query, false),
            Some(Exchange::Replying(answer)) => (answer, true),
            _ => return false,
        };
        // Exchanges are few and small, so all blocked streams are simply tried again.
        writer.unblocked();
        writer.write(quic);
        if !writer.is_empty() {
            return true;
        }
        let _ = quic.send_stream(*id).finish();
        if last {
            exchanges.remove(id);
        }
        false
    });
}

fn encode(message: &impl Message) -> Bytes {
    let mut out = BytesMut::new();
    control::put(&mut out, message);
    out.freeze()
}

const NOT_UNDERSTOOD: &str = "this node cannot read the request; run the same release on both nodes";
