//! Received signals, from the bytes of their lanes to the host.

use std::time::{Duration, Instant};

use bytes::Bytes;
use quinn_proto::{ReadError, StreamId};
use rustc_hash::FxHashMap;

use super::access::Authorizer;
use super::connection::{PeerConnection, Stop};
use super::state::Engine;
use crate::access::{DenialReason, Principal, Rate, Request};
use crate::cluster::calls::PendingCalls;
use crate::cluster::names::Names;
use crate::cluster::watch::{PendingSpawns, SpawnWatch, Watches};
use crate::connection::close::{CloseCode, CloseReason};
use crate::connection::receiver::{Ready, ReceiveError, Stream};
use crate::host::{CallOutcome, Event, Host, PeerConnectionId};
use crate::id::{NodeId, Pid};
use crate::limits::{
    FORGERIES_MAX, PENDING_ACKS_MAX, SKIPPED_BYTES_MAX, SKIPPED_BYTES_PER_SIGNAL, TCP_DATAGRAM_BYTES_MAX,
};
use crate::reason::ExitReason;
use crate::signal::{Delivery, ReplyError, Signal, TargetRef};
use crate::spawn::{SpawnRefusal, SpawnRequest};
use crate::wire::frame::{self, Frame, FrameBody, TypedHead};
use crate::wire::mark::Mark;

impl Engine {
    /// A lane or the stream of a large body has data.
    pub(super) fn read_signals(
        &mut self,
        now: Instant,
        connection: &mut PeerConnection,
        id: StreamId,
        host: &mut impl Host,
    ) -> Result<(), Stop> {
        connection.streams_idle = Duration::ZERO;
        self.read_stream(now, connection, id, false, host)?;
        while connection.receiver.all_fences_reached() {
            // Streams that were blocked by a fence get no new `Readable` event.
            let lane = |(id, stream): (&StreamId, &Stream)| match stream {
                Stream::Lane { lane, .. } => Some((*lane, *id)),
                _ => None,
            };
            let mut lanes: Vec<(u8, StreamId)> = connection.streams.iter().filter_map(lane).collect();
            lanes.sort_unstable();
            for (_, id) in lanes {
                self.read_stream(now, connection, id, true, host)?;
            }
        }
        Ok(())
    }

    /// Reads a stream as far as possible; `resumes` if a fence had blocked it.
    fn read_stream(
        &mut self,
        now: Instant,
        connection: &mut PeerConnection,
        id: StreamId,
        resumes: bool,
        host: &mut impl Host,
    ) -> Result<(), Stop> {
        let Some(stream) = connection.streams.get_mut(&id) else { return Ok(()) };
        if connection.receiver.is_at_fence(stream) {
            return Ok(());
        }
        let peer = &connection.peer.as_ref().expect("streams are read on live connections only").id;
        let mut inbox = Inbox {
            host,
            peer,
            authorizer: Authorizer { now, node: &mut self.access, peer: &mut connection.access },
            connection: connection.id,
            watches: &mut connection.watches,
            is_peer_leaving: &mut connection.is_peer_leaving,
            names: &mut self.names,
            calls: &mut self.calls,
            pending_spawns: &mut self.pending_spawns,
            pending_acks: &mut connection.pending_acks,
            signals: 0,
            others: &self.connections,
            forged: 0,
            skipped_bytes: connection.skipped_bytes,
            unknown_received: &mut self.stats.unknown_received,
        };
        let mut receive = connection.quic.recv_stream(id);
        let Ok(mut chunks) = receive.read(true) else {
            connection.streams.remove(&id);
            return Ok(());
        };
        let mut deliver = |ready: Ready<'_>| inbox.ready(ready);
        let resumed = if resumes { connection.receiver.resume_lane(stream, &mut deliver) } else { Ok(()) };
        let result = loop {
            if let Err(error) = &resumed {
                break Err(refusal(error));
            }
            if connection.receiver.is_at_fence(stream) {
                break Ok(false);
            }
            match chunks.next(TCP_DATAGRAM_BYTES_MAX.into()) {
                Ok(Some(mut chunk)) => {
                    // QUIC merges data that had to wait into buffers as large as a window. A message must
                    // not be a slice of one.
                    if !self.packet.contains(&chunk.bytes.as_ptr().addr())
                        && !matches!(stream, Stream::Bulk { .. })
                    {
                        chunk.bytes = Bytes::copy_from_slice(&chunk.bytes);
                    }
                    if let Err(error) = connection.receiver.chunk(stream, chunk.bytes, &mut deliver) {
                        break Err(refusal(&error));
                    }
                }
                Ok(None) => break Ok(true),
                Err(ReadError::Blocked) => break Ok(false),
                Err(ReadError::Reset(_)) => {
                    break Err(CloseReason::protocol("the peer reset a stream of signals"));
                }
            }
        };
        // The connection is being serviced, so flow control updates are sent in any case.
        let _ = chunks.finalize();
        let goes_on = matches!(result, Ok(false));
        let ended = if goes_on { None } else { connection.streams.remove(&id) };
        let result = match (result, ended) {
            (Ok(_), Some(ended)) => {
                connection.receiver.end(ended, &mut deliver).map_err(|error| refusal(&error))
            }
            (result, _) => result.map(|_| ()),
        };
        let Inbox { signals, forged, skipped_bytes, .. } = inbox;
        self.stats.signals_received += signals;
        result?;
        if forged > 0 {
            self.count_forgeries(connection, forged, "a reply to another peer's call")?;
        }
        if skipped_bytes > 0 {
            connection.skipped_bytes = check_skipped(skipped_bytes, signals)?;
        }
        Ok(connection.check_watches(&self.limits)?)
    }

    /// Counts what a peer has sent in another node's place.
    ///
    /// # Errors
    /// It has reached [`FORGERIES_MAX`].
    #[cold]
    pub(super) fn count_forgeries(
        &mut self,
        connection: &mut PeerConnection,
        count: u32,
        what: &str,
    ) -> Result<(), CloseReason> {
        self.stats.forgeries += u64::from(count);
        connection.forgeries += count;
        match connection.forgeries {
            ..FORGERIES_MAX => Ok(()),
            all => Err(CloseReason::protocol(format_args!("{all} forgeries; the last was {what}"))),
        }
    }
}

/// Returns the skipped bytes beyond the allowance of `signals`, if they are within their limit.
#[cold]
fn check_skipped(bytes: u64, signals: u64) -> Result<u64, CloseReason> {
    let excess = bytes.saturating_sub(signals * SKIPPED_BYTES_PER_SIGNAL);
    if excess > SKIPPED_BYTES_MAX {
        let detail = format!("{excess} bytes of padding exceed the limit of {SKIPPED_BYTES_MAX}");
        return Err(CloseReason::new(CloseCode::Limit, detail));
    }
    Ok(excess)
}

fn refusal(error: &ReceiveError) -> CloseReason {
    CloseReason::new(if error.is_limit() { CloseCode::Limit } else { CloseCode::Protocol }, error)
}

/// What a frame needs to reach the host.
struct Inbox<'a, H> {
    host: &'a mut H,
    peer: &'a NodeId,
    authorizer: Authorizer<'a>,
    connection: PeerConnectionId,
    watches: &'a mut Watches,
    is_peer_leaving: &'a mut bool,
    names: &'a mut Names,
    calls: &'a mut PendingCalls,
    pending_spawns: &'a mut PendingSpawns,
    pending_acks: &'a mut FxHashMap<u64, u64>,
    signals: u64,
    /// All connections but this one.
    others: &'a [Option<Box<PeerConnection>>],
    /// Replies that another peer owes. Late replies, which honest peers send too, are owed by none.
    forged: u32,
    skipped_bytes: u64,
    unknown_received: &'a mut u64,
}

impl<H: Host> Inbox<'_, H> {
    #[inline(always)]
    fn ready(&mut self, ready: Ready<'_>) -> Result<(), ReceiveError> {
        match ready {
            Ready::Message { from, to, body, ordered } => {
                let from = Pid::new(self.peer.incarnation, from);
                self.message(from, to, body, ordered);
                Ok(())
            }
            Ready::Typed { head, body } => {
                self.typed(&head, body);
                Ok(())
            }
            Ready::Frame { frame, body } => self.frame(&frame, body),
        }
    }

    #[inline(never)]
    fn typed(&mut self, head: &TypedHead<'_>, body: Bytes) {
        let from = Pid::new(self.peer.incarnation, head.from);
        self.signal(from, head.to, head.with(body), head.encoding.map(Mark::Encoding));
    }

    #[inline(never)]
    fn frame(&mut self, frame: &Bytes, body: Option<Bytes>) -> Result<(), ReceiveError> {
        let Frame { from, body: content } = frame::read(frame)?;
        let from = Pid::new(self.peer.incarnation, from);
        let connection = self.connection;
        match content {
            FrameBody::Signal { to, signal } => {
                if let Signal::Down { reason, .. } | Signal::LinkExit(reason) = &signal {
                    self.note_end(from, reason);
                }
                self.signal(from, to, signal, None);
            }
            FrameBody::Marked { to, signal, mark } => self.signal(from, to, signal, Some(mark)),
            FrameBody::Bulk { to, bulk_kind, .. } => {
                let body: Bytes = body.expect("a stub is ready with its body");
                self.signal(from, to, bulk_kind.with(body), bulk_kind.encoding().map(Mark::Encoding));
            }
            FrameBody::Spawn { request, start } => {
                let admitted = self.admit_spawn(&request);
                self.host.event(Event::SpawnRequested { connection, caller: from, request, start, admitted });
            }
            FrameBody::Leaving => *self.is_peer_leaving = true,
            FrameBody::SpawnReply { call, result } => self.spawned(call, result.map(|()| from)),
            FrameBody::AckRequest { call } => self.ack_requested(from.serial(), call)?,
            FrameBody::Ack { call, delivery } => {
                // After the call's deadline the result is ignored.
                if self.calls.complete(call, self.connection.index) {
                    self.pending_spawns.take(call);
                    self.host.event(Event::CallEnded { call, result: Ok(CallOutcome::Delivery(delivery)) });
                } else {
                    self.forged += u32::from(self.calls.contains(call));
                }
            }
            FrameBody::Skipped => {
                self.skipped_bytes += frame.len() as u64;
                *self.unknown_received += 1;
            }
        }
        Ok(())
    }

    #[inline(always)]
    fn message(&mut self, from: Pid, to: TargetRef<'_>, body: Bytes, ordered: bool) {
        self.signals += 1;
        let delivery = match self.authorizer.check(Request::Message, to, self.host) {
            Ok(()) => self.host.deliver(from, to, Signal::Message(body), None),
            Err(_) => Delivery::Denied,
        };
        if (ordered || planted!(AckOfAnother))
            && !self.pending_acks.is_empty()
            && let Some(call) = self.pending_acks.remove(&from.serial())
        {
            self.host.event(Event::AckRequested { connection: self.connection, call, delivery });
        }
    }

    #[inline(always)]
    fn signal(&mut self, from: Pid, to: TargetRef<'_>, signal: Signal, mark: Option<Mark>) {
        if let Signal::Message(body) = signal {
            return self.message(from, to, body, true);
        }
        self.signals += 1;
        let checked = match Request::of_signal(&signal) {
            Request::Call => self.authorizer.check_with_rate(Request::Call, Rate::Calls, to, self.host),
            request => self.authorizer.check(request, to, self.host),
        };
        if let Err(reason) = checked {
            return self.denied(from, to, &signal, reason);
        }
        if let TargetRef::Serial(to) = to
            && !self.watches.received(from.serial(), to, &signal)
        {
            if let Signal::Reply { reference, .. } | Signal::Down { reference, .. } = signal {
                self.forged +=
                    u32::from(self.others.iter().flatten().any(|other| other.watches.awaits(reference)));
            }
            return;
        }
        self.host.deliver(from, to, signal, mark);
    }

    /// Frees the names of a process before any local process learns of its end. Their withdrawal takes another stream.
    fn note_end(&mut self, pid: Pid, reason: &ExitReason) {
        // A process that lives on causes these too.
        if matches!(reason, ExitReason::NoConnection | ExitReason::Denied) || planted!(DownBeforeWithdrawal) {
            return;
        }
        for (name, owner) in self.names.remote_process_ended(self.peer, pid.serial()) {
            self.host.event(Event::NameOwner { name, owner });
        }
    }

    fn admit_spawn(&mut self, request: &SpawnRequest) -> Result<Principal, SpawnRefusal> {
        self.authorizer.check_spawn(request, self.host)?;
        Ok(self.authorizer.peer.principal.clone())
    }

    /// Answers a denied signal whose sender would otherwise wait. The answer does not show whether the process exists.
    #[cold]
    fn denied(&mut self, sender: Pid, to: TargetRef<'_>, signal: &Signal, reason: DenialReason) {
        let answer = match *signal {
            Signal::Request { reference: Some(reference), .. } => {
                let error = if reason.is_limit() { ReplyError::Limited } else { ReplyError::Denied };
                Signal::Reply { reference, result: Err(error) }
            }
            Signal::Link => Signal::LinkExit(ExitReason::Denied),
            Signal::Monitor { reference } => Signal::Down { reference, reason: ExitReason::Denied },
            _ => return,
        };
        let target = if let TargetRef::Serial(serial) = to { serial } else { 0 };
        self.host.event(Event::SignalDenied { target, sender, answer });
    }

    /// The requested message follows directly, because both keep the sender's order; a large body takes
    /// longer.
    fn ack_requested(&mut self, from: u64, call: u64) -> Result<(), ReceiveError> {
        if self.pending_acks.insert(from, call).is_some() {
            return Err(ReceiveError::NoMessage);
        }
        let max = PENDING_ACKS_MAX;
        if self.pending_acks.len() > max { Err(ReceiveError::PendingAcks { max }) } else { Ok(()) }
    }

    fn spawned(&mut self, call: u64, result: Result<Pid, SpawnRefusal>) {
        if !self.calls.complete(call, self.connection.index) {
            self.forged += u32::from(self.calls.contains(call));
            // Ignored after the deadline, or if this peer was never asked.
            if let (Some(SpawnWatch { caller, link, monitor }), Ok(child)) =
                (self.watches.late_spawn(call), result)
            {
                self.host.event(Event::LateSpawn { caller, child, link, monitor });
            }
            return;
        }
        if let (Some(wanted), Ok(child)) = (self.pending_spawns.take(call), &result) {
            self.watches.spawned(wanted, *child);
        }
        self.host.event(Event::CallEnded { call, result: Ok(CallOutcome::Spawned(result)) });
    }
}
