//! One flow of a connection: what it waits for, and how its next signals leave.

use std::collections::VecDeque;

use bytes::Bytes;
use quinn_proto::{Connection, StreamId};

use super::outlets::Outlets;
use super::queue::{Item, Queue};
use crate::connection::budget::SendBudget;
use crate::connection::congestion::Room;
use crate::connection::flow::{Flow, SMALL_FLOW_BYTES_MAX};
use crate::limits::{BEHIND_BULK_BYTES_MAX, BULK_BYTES_MIN, LANES, STREAM_WINDOW_BYTES};
use crate::wire::{codec, frame};

/// One flow that has something queued or in flight.
#[derive(Debug, Default)]
pub(super) struct FlowState {
    pub(super) queue: Queue,
    pub(super) place: Place,
    pub(super) lane: usize,
    /// The bytes of `queue`, and the unwritten ones of the bodies that have a stream.
    pub(super) bytes: usize,
    /// What the senders of the queue hold of the reserve, oldest first, and its sum.
    pub(super) loans: VecDeque<(Flow, usize)>,
    pub(super) lent: usize,
    /// Whether its sender has more, for which the reserve had no room.
    pub(super) wants_more: bool,
    /// Its large bodies that the peer has not acknowledged, oldest first.
    pub(super) unfinished: VecDeque<Unfinished>,
    /// Bytes sent behind the first of them, which the peer may have to hold.
    pub(super) behind: usize,
}

/// A large body in flight.
#[derive(Debug)]
pub(super) struct Unfinished {
    pub(super) stream: StreamId,
    /// Bytes that its flow has sent between it and the next unfinished body.
    pub(super) behind: usize,
}

/// What a flow waits for.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Place {
    /// For signals: its queue is empty.
    #[default]
    Idle,
    /// For its turn, in `small` or `turns`.
    Ready,
    /// For flow control, for a full batch or for the acknowledgement of its bodies, in `blocked`.
    Blocked,
    /// For room for a body, in `waiting`.
    Waiting,
    /// For its body to be written.
    BehindBody,
}

/// What one round of sending works with.
pub(super) struct Round<'a> {
    pub(super) quic: &'a mut Connection,
    pub(super) outlets: &'a mut Outlets,
    pub(super) budget: &'a SendBudget,
    pub(super) room: Room,
}

impl FlowState {
    pub(super) fn is_small(&self) -> bool {
        self.bytes <= SMALL_FLOW_BYTES_MAX && !self.wants_more
    }

    /// Whether its outlet takes no more, or the peer may have to hold enough. `all_behind` is the sum of `behind` over all flows.
    pub(super) fn is_blocked(&self, flow: Flow, outlets: &Outlets, all_behind: usize) -> bool {
        let peer_holds_enough = !self.unfinished.is_empty()
            && (self.behind >= BEHIND_BULK_BYTES_MAX || all_behind >= LANES * BEHIND_BULK_BYTES_MAX);
        // A fast sender without a backlog would otherwise fill its lane, and then stand still for a round trip.
        let awaits_batch =
            outlets.is_batching && self.behind >= UNBATCHED_BYTES_MAX && self.bytes < BULK_BYTES_MIN;
        match flow {
            Flow::Unordered(_) => outlets.unordered.is_blocked(),
            Flow::Datagrams(_) => false,
            Flow::Ordered(_) | Flow::Acks => {
                peer_holds_enough || awaits_batch || outlets.lanes.is_blocked(self.lane)
            }
        }
    }

    /// Notes that the peer has a body. Returns the bytes behind it that the peer no longer has to hold.
    pub(super) fn body_finished(&mut self, stream: StreamId) -> usize {
        let at = self.unfinished.iter().position(|body| body.stream == stream).expect("a body finishes once");
        let behind = self.unfinished[at].behind;
        self.unfinished.remove(at);

        if at > 0 {
            self.unfinished[at - 1].behind += behind;
            return 0;
        }
        self.behind -= behind;
        behind
    }

    /// Makes a batch of the frames at the front, if there are enough. They must all be of the sender `from`.
    pub(super) fn batch_front(&mut self, round: &mut Round<'_>, from: u64) {
        let Some(body) = self.queue.take_batch() else { return };
        let stub = frame::batch_stub(from, body.len());
        round.resize(0, stub.len());
        self.bytes += stub.len();
        self.queue.put_back(Item::Body { stub: Some(stub), body });
    }

    /// Repays the oldest loans, until no more is lent than is queued.
    pub(super) fn repay(&mut self, repayments: &mut Vec<(Flow, usize)>) {
        while self.lent > self.bytes {
            let (flow, loan) = self.loans.front_mut().expect("`lent` is the sum of the loans");
            let bytes = (self.lent - self.bytes).min(*loan);
            repayments.push((*flow, bytes));
            *loan -= bytes;
            self.lent -= bytes;
            self.loans.pop_front_if(|(_, loan)| *loan == 0);
        }
        self.wants_more &= self.lent > 0;
    }

    pub(super) fn next_body(&mut self) -> &Bytes {
        match self.queue.front() {
            Some(Item::Body { body, .. }) => body,
            _ => unreachable!("a flow waits for room only with a body at its front"),
        }
    }

    /// Sends a datagram, or frames of about `max` bytes. Returns the number of bytes: none if the first frame is so long that it
    /// has become a body instead.
    pub(super) fn send_front(&mut self, round: &mut Round<'_>, flow: Flow, max: usize) -> usize {
        let Some(Item::Frames(frames)) = self.queue.front() else {
            let Some(Item::Datagram(datagram)) = self.queue.pop() else {
                unreachable!("the caller has seen it")
            };
            let bytes = datagram.len();
            round.outlets.send_datagram(round.quic, datagram);
            return bytes;
        };

        let frame_bytes_max = round.room.frame_bytes_max();
        let is_long = codec::first_len(frames) > frame_bytes_max;
        let frames = self.queue.take_frames(if is_long { 0 } else { max.min(frame_bytes_max) });
        let bytes = frames.len();

        if is_long && let Some(body) = as_body(round, flow, &frames) {
            round.resize(bytes, body.len());
            self.bytes = self.bytes + body.len() - bytes;
            self.queue.put_back(body);
            return 0;
        }

        match flow {
            Flow::Unordered(_) => round.outlets.unordered.push(frames),
            _ => round.outlets.lanes.push(self.lane, frames),
        }
        bytes
    }
}

impl Round<'_> {
    /// Corrects the budget when a frame is encoded anew.
    pub(super) fn resize(&mut self, before: usize, after: usize) {
        self.budget.add(after.saturating_sub(before));
        self.outlets.discarded += before.saturating_sub(after);
    }
}

/// A long frame as a body on a stream of its own, so that other senders can send between its parts.
///
/// `None` if it has no body, or if the peer can hold no more of them. Many wait for their acknowledgement then, so the frame is
/// short compared with the round trip.
fn as_body(round: &Round<'_>, flow: Flow, frame: &Bytes) -> Option<Item> {
    if matches!(flow, Flow::Unordered(_)) {
        return Some(Item::Body { stub: None, body: frame.clone() });
    }
    if !round.outlets.bodies.fits_at_peer(frame.len()) {
        return None;
    }

    let (stub, body) = frame::detach_body(frame)?;
    Some(Item::Body { stub: Some(stub), body })
}

/// What a flow sends on its lane in a round trip, between its batches. The rest of the window is for stubs and other senders.
const UNBATCHED_BYTES_MAX: usize = STREAM_WINDOW_BYTES as usize / 2;
