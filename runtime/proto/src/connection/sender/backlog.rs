//! Decides whose signals are sent next.
//!
//! Each flow has its own queue, which is in one [`Place`] at a time. Flows with little queued go first, in the order of
//! their arrival. The others take turns of equal size (deficit round robin), and together get at least half of the path.
//! A large body takes the turns of its flow until it is written.

use std::collections::VecDeque;

use quinn_proto::StreamId;
use rustc_hash::FxHashMap;

use super::flow_state::{FlowState, Place, Round, Unfinished};
use super::outlets::Outlets;
use super::queue::Item;
use crate::connection::flow::Flow;
use crate::connection::reserve::Loan;
use crate::constants::drawn;
use crate::limits::{BULK_BYTES_MIN, FLOWS_MAX};
use crate::wire::frame;

/// The signals of a connection that wait for their turn.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    flows: FxHashMap<Flow, FlowState>,
    small: VecDeque<Flow>,
    turns: VecDeque<Turn>,
    /// Bytes that `small` has sent since `turns` last had as many.
    lead: usize,
    blocked: Vec<Flow>,
    /// Flows whose next item is a body without a stream, the one that has waited longest first.
    waiting: VecDeque<Flow>,
    /// The bytes of the bodies that have begun while the first of `waiting` could not.
    overtaken: usize,
    /// Something has happened that `blocked` and `waiting` may have waited for.
    may_resume: bool,
    /// The sum of [`FlowState::behind`].
    behind: usize,
    /// Bytes for the reserve, by flow; emptied when they are repaid.
    pub(super) repayments: Vec<(Flow, usize)>,
}

/// A place in the round robin.
#[derive(Debug, Clone, Copy)]
struct Turn {
    owner: Owner,
    /// What it may still send in this round. A frame is sent whole, so it may be negative.
    credit: isize,
}

#[derive(Debug, Clone, Copy)]
enum Owner {
    Flow(Flow),
    Body(StreamId),
}

impl Backlog {
    /// Whether nothing is queued, and no large body is in flight.
    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.flows.is_empty()
    }

    /// Whether anything waits only for its turn.
    pub(super) fn is_ready(&self) -> bool {
        !self.small.is_empty() || !self.turns.is_empty()
    }

    /// Whether a large body waits for room.
    pub(super) fn has_waiting_body(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Whether everything has left the queues and was written.
    pub(super) fn is_written(&self) -> bool {
        self.flows.values().all(|state| state.bytes == 0)
    }

    pub(super) fn signals(&self) -> u64 {
        self.flows.values().map(|state| state.queue.signals()).sum()
    }

    pub(super) fn held_bytes(&self) -> usize {
        self.flows.values().map(|state| state.queue.held_bytes()).sum()
    }

    /// The bytes that a flow has queued.
    pub(super) fn bytes_of(&self, flow: Flow) -> usize {
        self.flows.get(&self.queue_of(flow)).map_or(0, |state| state.bytes)
    }

    /// Appends to the queue of a flow. Its frames go on `lane` if it is ordered.
    pub(super) fn push(&mut self, flow: Flow, lane: usize, item: Item) {
        let flow = self.queue_of(flow);
        let state = self.flows.entry(flow).or_insert_with(|| FlowState { lane, ..FlowState::default() });
        let lacked_batch = state.place == Place::Blocked && state.behind > 0 && state.bytes < BULK_BYTES_MIN;
        state.bytes += item.len();
        self.may_resume |= lacked_batch && state.bytes >= BULK_BYTES_MIN;
        state.queue.push(item);

        // It moves on to `turns` if it turns out to have more.
        if state.place == Place::Idle {
            state.place = Place::Ready;
            self.small.push_back(flow);
        }
    }

    /// Notes that a flow has queued bytes from the reserve.
    pub(super) fn lent(&mut self, Loan { flow, bytes, wants_more }: Loan) {
        match self.flows.get_mut(&self.queue_of(flow)) {
            Some(state) if state.bytes > 0 => {
                state.loans.push_back((flow, bytes));
                state.lent += bytes;
                state.wants_more = wants_more;
            }
            _ => self.repayments.push((flow, bytes)),
        }
    }

    /// Notes that flow control or the limit of streams may allow more.
    pub(super) fn unblocked(&mut self) {
        self.may_resume = true;
    }

    /// Gives a body its turns back after it has waited for flow control.
    pub(super) fn body_unblocked(&mut self, stream: StreamId) {
        self.turns.push_back(Turn { owner: Owner::Body(stream), credit: 0 });
    }

    /// Notes that the peer has a body of this flow.
    pub(super) fn body_finished(&mut self, flow: Flow, stream: StreamId) {
        let state = self.flows.get_mut(&flow).expect("a flow stays while it has unfinished bodies");
        self.behind -= state.body_finished(stream);
        if state.unfinished.is_empty() && state.place == Place::Idle {
            self.flows.remove(&flow);
        }
        self.may_resume = true;
    }

    /// Passes signals to the outlets, as far as there is room. Returns the number of bytes.
    pub(super) fn send(&mut self, round: &mut Round<'_>) -> usize {
        let mut sent = 0;
        loop {
            if std::mem::take(&mut self.may_resume) {
                self.resume(round);
            }
            self.demote();

            // While small flows wait, the backlogs have their room too. Otherwise they would never get their half.
            let room = if self.small.is_empty() { round.room.backlogs } else { round.room.small };
            if sent >= room || !self.is_ready() {
                return sent;
            }

            if self.turns.is_empty() {
                self.lead = 0;
            }
            if self.lead < 2 * round.room.turn
                && let Some(flow) = self.small.pop_front()
            {
                let bytes = self.send_small(round, flow);
                self.lead += bytes;
                sent += bytes;
            } else {
                let bytes = self.take_turn(round, room - sent);
                self.lead = self.lead.saturating_sub(bytes);
                sent += bytes;
            }
        }
    }

    /// The flow whose queue takes the signals of `flow`: itself, unless there are too many. A peer can cause answers from any
    /// number of processes that do not exist.
    fn queue_of(&self, flow: Flow) -> Flow {
        if self.flows.contains_key(&flow) {
            return flow;
        }

        // While a shared queue exists, it may hold earlier signals of this flow.
        let shared = shared_flow(flow);
        if self.flows.len() >= drawn("flows", FLOWS_MAX) || self.flows.contains_key(&shared) {
            shared
        } else {
            flow
        }
    }

    /// Moves flows that have a backlog from the front of `small` to `turns`.
    fn demote(&mut self) {
        while let Some(flow) = self.small.pop_front_if(|flow| !self.flows[flow].is_small()) {
            self.turns.push_back(Turn { owner: Owner::Flow(flow), credit: 0 });
        }
    }

    /// Lets the flows try again that have waited for something other than their turn.
    fn resume(&mut self, round: &mut Round<'_>) {
        // At the front, where they were.
        let blocked = std::mem::take(&mut self.blocked);
        let is_still_blocked = |flow: &Flow| self.flows[flow].is_blocked(*flow, round.outlets, self.behind);
        let (blocked, free): (Vec<Flow>, Vec<Flow>) = blocked.into_iter().partition(is_still_blocked);
        self.blocked = blocked;
        for flow in free.into_iter().rev() {
            let state = self.state(flow);
            state.place = Place::Ready;
            if state.is_small() {
                self.small.push_front(flow);
            } else {
                self.turns.push_front(Turn { owner: Owner::Flow(flow), credit: round.room.turn as isize });
            }
        }

        let mut at = 0;
        while let Some(&flow) = self.waiting.get(at) {
            match self.open_body(round, flow, at == 0) {
                Some(stream) => {
                    self.waiting.remove(at);
                    self.turns.push_back(Turn { owner: Owner::Body(stream), credit: 0 });
                }
                None => at += 1,
            }
        }
    }

    fn send_small(&mut self, round: &mut Round<'_>, flow: Flow) -> usize {
        let (bytes, next) = self.send_flow(round, flow, usize::MAX);
        self.turns.extend(next.map(|owner| Turn { owner, credit: 0 }));
        bytes
    }

    /// Sends up to `room` bytes for the first of `turns`, or moves it to the end if its turn is over.
    fn take_turn(&mut self, round: &mut Round<'_>, room: usize) -> usize {
        let Turn { owner, credit } = self.turns.pop_front().expect("the caller has seen a turn");
        if credit <= 0 {
            // Bodies that wait for room lend their turns to those that have it.
            let shares = match owner {
                Owner::Body(_) => 1 + self.waiting.len() / round.outlets.bodies.active().max(1),
                Owner::Flow(_) => 1,
            };
            self.turns.push_back(Turn { owner, credit: credit + (shares * round.room.turn) as isize });
            return 0;
        }

        let max = room.min(credit.unsigned_abs());
        let (bytes, next) = match owner {
            Owner::Flow(flow) => self.send_flow(round, flow, max),
            Owner::Body(stream) => self.send_body(round, stream, max),
        };

        match next {
            Some(Owner::Flow(flow)) if self.flows[&flow].is_small() => self.small.push_back(flow),
            Some(owner) => self.turns.push_front(Turn { owner, credit: credit - bytes as isize }),
            None => {}
        }
        bytes
    }

    /// Sends about `max` bytes of a flow. Returns how many, and who goes on in its place.
    fn send_flow(&mut self, round: &mut Round<'_>, flow: Flow, max: usize) -> (usize, Option<Owner>) {
        let state = self.flows.get_mut(&flow).expect("a flow stays while it has a place");
        let mut sent = 0;
        state.place = loop {
            if round.outlets.is_batching
                && let Flow::Ordered(from @ ..SHARED) = flow
            {
                state.batch_front(round, from);
            }
            let is_blocked = state.is_blocked(flow, round.outlets, self.behind);
            match state.queue.front() {
                None => break Place::Idle,
                Some(_) if is_blocked => break Place::Blocked,
                Some(_) if sent >= max => break Place::Ready,
                Some(Item::Body { .. }) => break Place::Waiting,
                Some(Item::Frames(_) | Item::Datagram(_)) => {}
            }

            let bytes = state.send_front(round, flow, max - sent);
            if let Some(body) = state.unfinished.back_mut()
                && matches!(flow, Flow::Ordered(_))
            {
                body.behind += bytes;
                state.behind += bytes;
                self.behind += bytes;
            }
            sent += bytes;
        };

        let place = state.place;
        self.settle(flow, sent);
        let next = match place {
            Place::Ready => Some(Owner::Flow(flow)),
            Place::Waiting => {
                let stream = self.open_body(round, flow, self.waiting.is_empty());
                if stream.is_none() {
                    self.waiting.push_back(flow);
                }
                stream.map(Owner::Body)
            }
            Place::Blocked => {
                self.blocked.push(flow);
                None
            }
            Place::Idle | Place::BehindBody => None,
        };
        (sent, next)
    }

    /// Sends up to `max` bytes of a body. Returns how many, and who goes on in its place.
    fn send_body(&mut self, round: &mut Round<'_>, stream: StreamId, max: usize) -> (usize, Option<Owner>) {
        let progress = round.outlets.bodies.write(round.quic, stream, max);
        round.outlets.written += progress.bytes;
        self.settle(progress.flow, progress.bytes);

        let mut next = progress.goes_on.then_some(Owner::Body(stream));
        if progress.frees_flow {
            self.may_resume |= !self.waiting.is_empty();
            let state = self.state(progress.flow);
            state.place = if state.queue.is_empty() { Place::Idle } else { Place::Ready };
            next = (state.place == Place::Ready).then_some(Owner::Flow(progress.flow));
        }
        (progress.bytes, next)
    }

    /// Gives the body at the front of a flow a stream and sends its stub, if there is room for it.
    ///
    /// Smaller bodies may overtake the first in line until they have sent as much as it is long.
    fn open_body(&mut self, round: &mut Round<'_>, flow: Flow, is_first: bool) -> Option<StreamId> {
        let first = self.waiting.front().copied().filter(|_| !is_first);
        if first.is_some_and(|first| self.state(first).next_body().len() <= self.overtaken) {
            return None;
        }

        let state = self.state(flow);
        let len = state.next_body().len();
        let Outlets { lanes, bodies, .. } = round.outlets;
        // Without its stub, the peer would have to hold a body although it has acknowledged it.
        let stub_waits = matches!(flow, Flow::Ordered(_))
            && (lanes.is_blocked(state.lane) || !lanes.open(round.quic, state.lane));
        if stub_waits || !bodies.has_room(len) {
            return None;
        }
        let opened = bodies.open(round.quic, flow, state.next_body())?;

        if let Some(Item::Body { stub: Some(stub), .. }) = state.queue.pop() {
            let numbered = frame::with_number(&stub, opened.number);
            round.resize(stub.len(), numbered.len());
            round.outlets.lanes.push(state.lane, numbered);
            state.bytes -= stub.len();
        }
        state.unfinished.push_back(Unfinished { stream: opened.stream, behind: 0 });
        state.place = Place::BehindBody;
        self.overtaken = if is_first { 0 } else { self.overtaken + len };
        Some(opened.stream)
    }

    /// Counts sent bytes of a flow, and forgets it if nothing is left of it.
    fn settle(&mut self, flow: Flow, sent: usize) {
        let state = self.flows.get_mut(&flow).expect("a flow stays while it has bytes");
        state.bytes -= sent;

        // In halves, so that a sender wakes seldom, and has queued more before the rest is sent.
        if state.lent > 0 && state.bytes <= state.lent / 2 {
            state.repay(&mut self.repayments);
        }
        if state.place == Place::Idle && state.unfinished.is_empty() {
            self.flows.remove(&flow);
        }
    }

    fn state(&mut self, flow: Flow) -> &mut FlowState {
        self.flows.get_mut(&flow).expect("a flow stays while it has a place")
    }
}

/// The flow whose queue `flow` shares with others when there are too many. They all have the same lane.
fn shared_flow(flow: Flow) -> Flow {
    let shared = |serial: u64| SHARED | (serial % SHARED_QUEUES);
    match flow {
        Flow::Ordered(serial) => Flow::Ordered(shared(serial)),
        Flow::Unordered(serial) => Flow::Unordered(shared(serial)),
        Flow::Datagrams(serial) => Flow::Datagrams(shared(serial)),
        Flow::Acks => Flow::Acks,
    }
}

/// Marks the flow of a shared queue. No serial on the wire has this bit.
const SHARED: u64 = 1 << 63;
/// The queues of each kind that flows beyond [`FLOWS_MAX`] share. A multiple of the number of lanes.
const SHARED_QUEUES: u64 = 256;
