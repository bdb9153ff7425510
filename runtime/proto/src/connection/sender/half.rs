//! [`Sender`]: the sending half as the engine sees it.

use std::sync::Arc;

use bytes::{Buf, Bytes};
use quinn_proto::{Connection, Dir, StreamId};

use super::backlog::Backlog;
use super::flow_state::Round;
use super::outlets::Outlets;
use super::queue::Item;
use crate::connection::budget::SendBudget;
use crate::connection::close::{CloseCode, CloseReason};
use crate::connection::congestion::{Flight, PathObserver};
use crate::connection::flow::Flow;
use crate::connection::outgoing::Outgoing;
use crate::connection::streams::PRIORITY_CONTROL;
use crate::connection::writer::Writer;
use crate::limits::DATAGRAMS_QUEUED_BYTES_MAX;
use crate::wire::{codec, frame};

/// The sending half.
#[derive(Debug)]
pub(crate) struct Sender {
    pub(crate) budget: Arc<SendBudget>,
    control: Writer,
    backlog: Backlog,
    outlets: Outlets,
    flight: Flight,
    /// Senders that wait for room must be woken.
    has_made_room: bool,
}

impl Sender {
    pub(crate) fn new(budget: Arc<SendBudget>, path: Arc<PathObserver>) -> Self {
        Self {
            budget,
            control: Writer::default(),
            backlog: Backlog::default(),
            outlets: Outlets::default(),
            flight: Flight::new(path),
            has_made_room: false,
        }
    }

    /// Drops everything that is queued.
    pub(crate) fn clear(&mut self) {
        self.control = Writer::default();
        self.backlog = Backlog::default();
        self.outlets = Outlets::default();
    }

    /// Sets what both ends allow of large bodies at a time.
    pub(crate) fn set_bodies_bytes_max(&mut self, bytes: u64) {
        self.outlets.bodies.bytes_max = bytes;
    }

    pub(crate) fn set_peer_takes_batches(&mut self, takes_batches: bool) {
        self.outlets.bodies.peer_takes_batches = takes_batches;
    }

    /// Sets the control stream.
    pub(crate) fn control_opened(&mut self, quic: &mut Connection, stream: StreamId) {
        // Fails only on a closed stream, and this one cannot be closed yet.
        let _ = quic.send_stream(stream).set_priority(PRIORITY_CONTROL);
        self.control.opened(stream);
    }

    pub(crate) fn control_stream(&self) -> Option<StreamId> {
        self.control.stream()
    }

    /// Bytes of the budget that are here, summed over the buffers.
    pub(crate) fn held_bytes(&self) -> usize {
        self.backlog.held_bytes() + self.outlets.held_bytes()
    }

    /// The signals that still wait for their turn. Those that have had it may have arrived.
    pub(crate) fn waiting_signals(&self) -> u64 {
        self.backlog.signals()
    }

    /// Queues a control message.
    pub(crate) fn control(&mut self, message: Bytes) {
        self.control.push(message);
    }

    /// Queues a relayed datagram. All of them together take turns like one sender. Returns `false` if there is no room.
    pub(crate) fn relay(&mut self, datagram: Bytes) -> bool {
        let has_room = self.backlog.bytes_of(RELAYED) + datagram.len() <= DATAGRAMS_QUEUED_BYTES_MAX;
        if has_room {
            self.budget.add(datagram.len());
            self.backlog.push(RELAYED, 0, Item::Datagram(datagram));
        }
        has_room
    }

    pub(crate) fn control_waiting_bytes(&self) -> usize {
        self.control.waiting_bytes()
    }

    /// Whether QUIC has taken all signals, and no large body is in flight.
    #[inline]
    pub(crate) fn is_idle(&self) -> bool {
        self.backlog.is_empty() && self.outlets.lanes.is_empty()
    }

    /// Takes everything from `outgoing`. The bytes stay in the budget until they are written.
    pub(crate) fn take(&mut self, outgoing: &mut Outgoing) {
        let lanes_changed = std::mem::take(&mut outgoing.lanes_changed);
        if lanes_changed && !planted!(Unfenced) {
            self.budget.add(self.outlets.lanes.fence());
        }

        // Frames need no turns if nothing is ahead of them, and the path takes them all.
        let is_at_once = !lanes_changed
            && self.is_idle()
            && outgoing.bulk.is_empty()
            && self.flight.takes_at_once(outgoing.lane_bytes());
        if is_at_once {
            self.flight.set_limited(false);
        }

        let mut occupied = std::mem::take(&mut outgoing.occupied);
        while occupied != 0 {
            let lane = occupied.trailing_zeros() as usize;
            occupied &= occupied - 1;

            let frames = outgoing.lanes[lane].split().freeze();
            if is_at_once {
                self.outlets.lanes.push(lane, frames);
            } else {
                self.sort_ordered(frames, outgoing);
            }
        }
        outgoing.bulk.clear();

        if !outgoing.unordered.is_empty() || !outgoing.datagrams.is_empty() {
            self.sort_unordered(outgoing);
        }
        for loan in self.budget.take_loans() {
            self.backlog.lent(loan);
        }
        self.count();
    }

    /// Writes control messages, and the frames that have had their turn, as far as flow control allows.
    pub(crate) fn write(&mut self, quic: &mut Connection) {
        self.control.write(quic);
        self.outlets.write(quic);
        self.count();
    }

    /// Gives QUIC as much of the backlogs as it can send now. Call it before each transmit.
    ///
    /// Returns whether the path stands still until senders learn that there is room.
    #[inline]
    pub(crate) fn feed(&mut self, quic: &mut Connection) -> bool {
        if self.backlog.is_empty() {
            return false;
        }

        self.send_backlog(quic);
        self.has_made_room && !self.backlog.is_ready()
    }

    /// Notes that QUIC has sent datagrams.
    #[inline]
    pub(crate) fn transmitted(&mut self, bytes: usize) {
        self.flight.transmitted(bytes);
    }

    /// Whether waiting senders must be woken, since the last call.
    pub(crate) fn take_room_made(&mut self) -> bool {
        std::mem::take(&mut self.has_made_room)
    }

    /// The datagrams that were dropped for lack of room, since the last call.
    pub(crate) fn take_datagrams_dropped(&mut self) -> u64 {
        std::mem::take(&mut self.outlets.datagrams_dropped)
    }

    /// Sends the ends of the lanes once the backlogs are written, since nothing more will be queued. Returns whether everything was
    /// written.
    pub(crate) fn end(&mut self, quic: &mut Connection) -> bool {
        // Within the limits, or the goodbye would meet a full queue on a narrow path.
        self.send_backlog(quic);

        let Outlets { lanes, unordered, .. } = &mut self.outlets;
        let is_written = self.backlog.is_written() && lanes.is_empty() && unordered.is_empty();
        if is_written {
            lanes.end(quic);
        }
        is_written
    }

    /// Handles QUIC's report that a stream accepts data again.
    pub(crate) fn writable(&mut self, stream: StreamId) {
        if self.control.stream() == Some(stream) {
            self.control.unblocked();
        } else if self.outlets.bodies.writable(stream) {
            self.backlog.body_unblocked(stream);
        } else {
            self.outlets.lanes.writable(stream);
            self.outlets.unordered.writable(stream);
            self.backlog.unblocked();
        }
    }

    /// Handles QUIC's report that more streams may be opened.
    pub(crate) fn streams_available(&mut self) {
        self.backlog.unblocked();
    }

    /// Handles the peer's request to stop a stream. An honest peer stops only large bodies that have timed out.
    ///
    /// # Errors
    /// The connection has to end, because data would be lost.
    pub(crate) fn stopped(&self, stream: StreamId, code: u64) -> Result<(), CloseReason> {
        let Outlets { lanes, bodies, unordered, .. } = &self.outlets;
        if code != CloseCode::Limit as u64
            || stream.dir() == Dir::Bi
            || lanes.has_stream(stream)
            || unordered.is_writing(stream)
        {
            return Err(CloseReason::protocol("the peer stopped a stream"));
        }
        if bodies.has_stream(stream) {
            return Err(CloseReason::new(CloseCode::Limit, "a large body did not reach the peer in time"));
        }
        Ok(())
    }

    /// Handles the end of a stream that the peer has received completely.
    pub(crate) fn finished(&mut self, stream: StreamId) {
        if let Some(flow) = self.outlets.bodies.finished(stream) {
            self.backlog.body_finished(flow, stream);
        }
    }

    /// Queues bytes on a lane without looking at them.
    #[cfg(feature = "hostile")]
    pub(crate) fn push_raw(&mut self, lane: usize, bytes: Bytes) {
        self.budget.add(bytes.len());
        self.outlets.lanes.push(lane, bytes);
    }

    /// Sorts the frames of a lane by flow. Their large bodies are still in `outgoing`.
    #[inline(never)]
    fn sort_ordered(&mut self, mut frames: Bytes, outgoing: &mut Outgoing) {
        while !frames.is_empty() {
            let flow = ordered_flow(&frames);
            let lane = outgoing.lane_of(frame::first_sender(&frames));
            let item = if frame::begins_with_stub(&frames) {
                let stub = frames.split_to(codec::first_len(&frames));
                let body = std::mem::take(&mut outgoing.bulk[frame::number_of(&stub) as usize]);
                Item::Body { stub: Some(stub), body }
            } else {
                let goes_on = |rest: &[u8]| ordered_flow(rest) == flow && !frame::begins_with_stub(rest);
                Item::Frames(take_run(&mut frames, goes_on))
            };
            self.backlog.push(flow, lane, item);
        }
    }

    #[inline(never)]
    fn sort_unordered(&mut self, outgoing: &mut Outgoing) {
        let mut frames = outgoing.unordered.split().freeze();
        while frames.has_remaining() {
            let from = frame::first_sender(&frames);
            let run = take_run(&mut frames, |rest| frame::first_sender(rest) == from);
            self.backlog.push(Flow::Unordered(from), 0, Item::Frames(run));
        }

        for (from, datagram) in outgoing.datagrams.drain(..) {
            let flow = Flow::Datagrams(from);
            if self.backlog.bytes_of(flow) + datagram.len() > DATAGRAMS_QUEUED_BYTES_MAX {
                self.outlets.drop_datagram(datagram.len());
            } else {
                self.backlog.push(flow, 0, Item::Datagram(datagram));
            }
        }
    }

    fn send_backlog(&mut self, quic: &mut Connection) {
        self.outlets.is_batching = self.outlets.bodies.peer_takes_batches && self.flight.outgrows_lane();
        let room = self.flight.room();
        let sent =
            self.backlog.send(&mut Round { quic, outlets: &mut self.outlets, budget: &self.budget, room });
        self.outlets.write(quic);

        let fills_limit = room.is_limited && (self.backlog.is_ready() || sent > room.backlogs);
        // The limit may have grown beyond what the peer takes. It has to learn of the queue all the same, or it would stay there.
        let fills_peer = self.outlets.is_batching && self.backlog.has_waiting_body();
        self.flight.set_limited(fills_limit || fills_peer);
        self.count();
    }

    /// Takes what has left the queues out of the budget.
    #[inline]
    fn count(&mut self) {
        let written = std::mem::take(&mut self.outlets.written);
        if written > 0 {
            self.flight.written(written);
        }

        let released = written + std::mem::take(&mut self.outlets.discarded);
        if released > 0 {
            self.has_made_room |= self.budget.release(released);
        }
        while let Some((flow, bytes)) = self.backlog.repayments.pop() {
            self.has_made_room |= self.budget.repay(flow, bytes);
        }
    }
}

/// The flow of the first of these frames of a lane.
#[inline]
fn ordered_flow(frames: &[u8]) -> Flow {
    if frame::begins_with_ack(frames) { Flow::Acks } else { Flow::Ordered(frame::first_sender(frames)) }
}

/// Removes the first frame, and those behind it as long as `goes_on` holds for the rest.
#[inline]
fn take_run(frames: &mut Bytes, goes_on: impl Fn(&[u8]) -> bool) -> Bytes {
    let mut rest = &frames[codec::first_len(frames)..];
    while !rest.is_empty() && goes_on(rest) {
        rest = &rest[codec::first_len(rest)..];
    }
    frames.split_to(frames.len() - rest.len())
}

/// The flow of relayed datagrams. No process has this serial.
const RELAYED: Flow = Flow::Datagrams(u64::MAX);
