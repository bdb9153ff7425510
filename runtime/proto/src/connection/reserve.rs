//! Room for senders with little queued, while the queue of a connection is full.
//!
//! A flow may hold at most half of what is free, so each flooding sender leaves as much as it takes. Switches share their
//! buffers in the same way (Choudhury and Hahne, "Dynamic queue length thresholds for shared-memory packet switches", 1998).
//!
//! Enough senders would still use it up, one message each. So its last part, the *headroom*, is only for senders without a
//! backlog. When a flood begins, its senders look like those, so each kind of [`Claim`] leaves some of it to the others.
//!
//! If the reserve cannot hold four messages, and at least 16 KiB, for each sender, senders of large messages get less
//! bandwidth than senders of small messages.

use rustc_hash::{FxHashMap, FxHashSet};

use super::flow::{Flow, SMALL_FLOW_BYTES_MAX};
use crate::limits::SMALL_QUEUE_BYTES;

/// The reserve of one connection.
#[derive(Debug)]
pub(super) struct Reserve {
    total: usize,
    lent: usize,
    /// The sum of [`Holding::further`].
    further: usize,
    /// The sum of [`Holding::proven_further`].
    proven_further: usize,
    /// While floods begin: the bytes that must still be written before they count as begun.
    onset_bytes: usize,
    /// The most that `further` may reach until then.
    onset_further_max: usize,
    held: FxHashMap<Flow, Holding>,
    /// Flows whose last holding was repaid without a refusal or a wait. At most [`PROVEN_MAX`].
    proven: FxHashSet<Flow>,
    /// Flows with a loan that the engine does not know of yet.
    borrowers: Vec<Flow>,
    /// The message that has last ended its wait, and is about to borrow. If another thread replaces it first, it merely
    /// counts as one that has not waited.
    resumed: Option<Refusal>,
}

/// A message that was refused, and whether its sender had a backlog then. The backlog may be sent before the wait ends.
#[derive(Debug, Clone, Copy)]
pub struct Refusal {
    flow: Flow,
    len: usize,
    claim: Claim,
}

/// Why a message may use the headroom, or may not.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Claim {
    /// It is small, and its sender holds nothing.
    First,
    /// The same, but it waits. At the start of a flood, so do the first messages of many flooding senders.
    FirstWaiting,
    /// Its sender holds little. So do hundreds of flooding senders when the queue has just filled.
    Further,
    /// The same, but its sender has been small before, unlike one that has just begun to flood. Such senders have a part of the
    /// headroom to themselves, and it has room.
    ProvenFurther,
    /// Its sender has much queued, or wants more than the message that it has waited for.
    Backlog,
}

/// What a flow has queued from the reserve since the engine last looked.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Loan {
    pub(crate) flow: Flow,
    pub(crate) bytes: usize,
    /// Whether it was refused more. Its sender then has a backlog, however little of it is in the queue.
    pub(crate) wants_more: bool,
}

#[derive(Debug, Default)]
struct Holding {
    bytes: usize,
    /// The part of them that the engine does not know of yet.
    loan: usize,
    /// The part of them that the headroom has lent to [further](Claim::Further) messages.
    further: usize,
    /// The same for [those of a proven sender](Claim::ProvenFurther).
    proven_further: usize,
    /// Whether the last request of the flow was refused, or has waited behind its backlog.
    wants_more: bool,
    /// Whether one of its messages has waited for room.
    has_waited: bool,
}

impl Refusal {
    /// The flow of the message.
    #[must_use]
    pub fn flow(&self) -> Flow {
        self.flow
    }

    /// The length of its body.
    #[must_use]
    pub fn body_len(&self) -> usize {
        self.len
    }
}

impl Reserve {
    pub(super) fn new(total: usize) -> Self {
        Self {
            total,
            lent: 0,
            further: 0,
            proven_further: 0,
            onset_bytes: 0,
            onset_further_max: 0,
            held: FxHashMap::default(),
            proven: FxHashSet::default(),
            borrowers: Vec::new(),
            resumed: None,
        }
    }

    /// The bytes that all flows hold.
    pub(super) fn lent(&self) -> usize {
        self.lent
    }

    /// Whether a sender has just been refused for the first time. More flooding senders are probably about to look small.
    pub(super) fn is_onset(&self) -> bool {
        self.onset_bytes > 0
    }

    /// Counts written bytes towards the end of an onset.
    pub(super) fn written(&mut self, bytes: usize) {
        self.onset_bytes = self.onset_bytes.saturating_sub(bytes);
    }

    /// Whether `flow` can have room for a body of `len` bytes, after other flows have taken `ahead` bytes.
    pub(super) fn has_room(&self, flow: Flow, len: usize, ahead: usize) -> bool {
        self.fits(self.held_by(flow), len, ahead, self.claim(flow, len))
    }

    pub(super) fn refusal(&self, flow: Flow, len: usize) -> Refusal {
        let is_first = self.claim(flow, len) == Claim::First;
        Refusal { flow, len, claim: if is_first { Claim::FirstWaiting } else { Claim::Backlog } }
    }

    /// Whether a waiting message can have room, after other flows have taken `ahead` bytes.
    pub(super) fn has_room_after(&self, refusal: Refusal, ahead: usize) -> bool {
        let Refusal { flow, len, claim } = refusal;
        self.fits(self.held_by(flow), len, ahead, claim) && self.has_room(flow, len, ahead)
    }

    /// Ends the wait of a message, if it can have room.
    pub(super) fn resume(&mut self, refusal: Refusal) -> bool {
        let has_room = self.has_room_after(refusal, 0);
        if has_room {
            self.resumed = Some(refusal);
        }
        has_room
    }

    /// Ends the wait of a message because the queue has opened.
    ///
    /// A sender with a backlog now refills the queue without borrowing, and would then pass for a new one. So it borrows
    /// the room of a header, which the engine repays when that backlog is sent.
    pub(super) fn resume_in_open_queue(&mut self, refusal: Refusal) {
        if refusal.claim == Claim::Backlog {
            self.resumed = Some(refusal);
            self.lend(refusal.flow, 0);
            self.resumed = None;
        }
    }

    /// Takes room for a body of `len` bytes, if there is any for `flow`.
    pub(super) fn lend(&mut self, flow: Flow, len: usize) -> bool {
        if !self.has_room(flow, len, 0) {
            if let Some(holding) = self.held.get_mut(&flow)
                && !std::mem::replace(&mut holding.wants_more, true)
                && !holding.has_waited
            {
                self.note_onset();
            }
            return false;
        }

        let held = self.held_by(flow);
        let further = if held == 0 || self.fits(held, len, 0, Claim::Backlog) { 0 } else { cost(len) };
        let (further, proven_further) =
            if self.claim(flow, len) == Claim::ProvenFurther { (0, further) } else { (further, 0) };
        self.further += further;
        self.proven_further += proven_further;

        let holding = self.held.entry(flow).or_default();
        holding.further += further;
        holding.proven_further += proven_further;
        if holding.loan == 0 {
            self.borrowers.push(flow);
        }
        holding.bytes += cost(len);
        holding.loan += cost(len);
        let resumed = self.resumed.take_if(|resumed| resumed.flow == flow);
        holding.has_waited |= resumed.is_some();
        // When a flood ends, the last messages of its senders would otherwise all line up in front of a small sender.
        holding.wants_more = resumed.is_some_and(|resumed| resumed.claim == Claim::Backlog);
        self.lent += cost(len);
        true
    }

    pub(super) fn take_loans(&mut self) -> Vec<Loan> {
        let loan = |flow| {
            let holding = self.held.get_mut(&flow).expect("a loan is held until it is repaid");
            Loan { flow, bytes: std::mem::take(&mut holding.loan), wants_more: holding.wants_more }
        };
        self.borrowers.drain(..).map(loan).collect()
    }

    pub(super) fn repay(&mut self, flow: Flow, bytes: usize) {
        let holding = self.held.get_mut(&flow).expect("only loans are repaid");
        holding.bytes -= bytes;
        self.lent -= bytes;
        let further = holding.further.saturating_sub(holding.bytes);
        holding.further -= further;
        self.further -= further;
        let proven_further = holding.proven_further.saturating_sub(holding.bytes - holding.further);
        holding.proven_further -= proven_further;
        self.proven_further -= proven_further;
        if holding.bytes == 0 {
            let was_small = !holding.wants_more && !holding.has_waited;
            self.held.remove(&flow);
            self.note_repaid(flow, was_small);
        }
    }

    /// Remembers whether a flow that holds nothing any more was small.
    fn note_repaid(&mut self, flow: Flow, was_small: bool) {
        if !was_small {
            self.proven.remove(&flow);
            return;
        }
        // Most of a full set have probably ended. The others return with their next message.
        if self.proven.len() == PROVEN_MAX && !self.proven.contains(&flow) {
            self.proven.clear();
        }
        self.proven.insert(flow);
    }

    /// A crowd of flooding senders takes all the room that it can. So it gets half of what is left for further messages, and
    /// the rest stays for senders that come later.
    fn note_onset(&mut self) {
        if !self.is_onset() {
            self.onset_further_max = self.further.midpoint(self.further_max());
        }
        self.onset_bytes = ONSET_BYTES;
    }

    /// The most that `further` may reach now.
    fn further_max(&self) -> usize {
        if self.is_onset() { self.onset_further_max } else { self.total / HEADROOM_DIVISOR / 2 }
    }

    fn has_proven_room(&self, len: usize) -> bool {
        self.proven_further + cost(len) <= self.total / HEADROOM_DIVISOR / PROVEN_DIVISOR
    }

    fn claim(&self, flow: Flow, len: usize) -> Claim {
        match self.held.get(&flow) {
            _ if self.held_by(flow).saturating_add(cost(len)) > SMALL_FLOW_BYTES_MAX => Claim::Backlog,
            Some(holding) if holding.has_waited => Claim::Backlog,
            Some(_) if self.has_proven_room(len) && self.proven.contains(&flow) => Claim::ProvenFurther,
            Some(_) => Claim::Further,
            None => Claim::First,
        }
    }

    /// Whether a flow that holds `held` bytes may add a body, after other flows have taken `ahead` bytes.
    fn fits(&self, held: usize, len: usize, ahead: usize, claim: Claim) -> bool {
        let free = (self.total - self.lent).saturating_sub(ahead);
        let bytes = held.saturating_add(cost(len));
        if held > self.part() || bytes > free / 2 {
            return false;
        }

        let headroom = self.total / HEADROOM_DIVISOR;
        // Its holding does not count against a small sender, or it could never queue all that it has, and look small again.
        let needed = if bytes <= SMALL_FLOW_BYTES_MAX { cost(len) } else { bytes };
        if free - needed >= headroom {
            return true;
        }

        // First messages get most of the headroom, because there may be thousands.
        let quarter = headroom / 4;
        let room = match claim {
            Claim::First | Claim::ProvenFurther => free,
            Claim::FirstWaiting => free.saturating_sub(quarter),
            Claim::Further => free.min(self.further_max().saturating_sub(self.further)),
            Claim::Backlog => return false,
        };
        // A crowd of senders always leaves room for those that need less.
        let for_smaller = (quarter / 2).saturating_mul(bytes) / SMALL_QUEUE_BYTES;
        bytes.saturating_add(for_smaller) <= room
    }

    fn held_by(&self, flow: Flow) -> usize {
        self.held.get(&flow).map_or(0, |holding| holding.bytes)
    }

    /// A flow that holds more than this has a backlog, and gets no more.
    fn part(&self) -> usize {
        (self.total / PARTS).max(PART_BYTES_MIN)
    }
}

/// What a body takes from the reserve.
fn cost(len: usize) -> usize {
    len.saturating_add(HEADER_BYTES)
}

/// By default 512 KiB, which 100 senders of 4 KiB can use at once. It limits floods only when they hold three quarters of the total.
const HEADROOM_DIVISOR: usize = 8;
/// A tenth of a second at 10 Mbit/s, the narrowest path for which small round trips have a bound.
const ONSET_BYTES: usize = 128 * 1024;
/// The part of the headroom for further messages of proven senders. With the half for all others, it leaves first messages three eighths.
const PROVEN_DIVISOR: usize = 8;
/// With more small senders than this, each could keep only a few hundred bytes in the headroom anyway.
const PROVEN_MAX: usize = 1_024;
const PARTS: usize = 64;
/// Enough for several turns, so that a flow does not run empty before its sender is woken.
const PART_BYTES_MIN: usize = 16 * 1024;
/// About the header of a frame. Empty messages are not free.
const HEADER_BYTES: usize = 16;

#[cfg(test)]
mod tests {
    use super::*;

    const TOTAL: usize = 4 << 20;

    /// The reserve after `senders` have taken turns to send bodies of `len` bytes until none gets any more.
    fn flooded(senders: u64, len: usize) -> Reserve {
        let mut reserve = Reserve::new(TOTAL);
        while (1..=senders).filter(|sender| reserve.lend(Flow::Ordered(*sender), len)).count() > 0 {}
        reserve
    }

    #[test]
    fn floods_stay_within_the_total_and_leave_room_for_a_small_message() {
        for senders in [1, 8, 64, 500] {
            for len in [0, 64, 1_024, 16 << 10, 64 << 10, 1 << 20] {
                let mut reserve = flooded(senders, len);
                assert!(reserve.lent() < TOTAL);
                assert!(reserve.lend(Flow::Ordered(0), 4_096), "{senders} senders of {len} bytes");
            }
        }
    }

    #[test]
    fn any_number_of_waiting_senders_leave_room_for_small_messages() {
        for len in [0, 64, 1_024, 4_096, 16 << 10] {
            let mut reserve = Reserve::new(TOTAL);
            for flow in (100..20_000).map(Flow::Ordered) {
                if reserve.resume(Refusal { flow, len, claim: Claim::Backlog }) {
                    while reserve.lend(flow, len) {}
                }
            }
            assert!((0..100).all(|small| reserve.lend(Flow::Ordered(small), 4_096)), "beside {len} bytes");
        }
    }

    #[test]
    fn senders_that_begin_to_flood_at_once_leave_room_for_a_first_message() {
        let mut reserve = Reserve::new(TOTAL);
        for flow in (1..2_000).map(Flow::Ordered) {
            while reserve.lend(flow, 64) {}
        }
        assert!(reserve.lend(Flow::Ordered(0), 4_096));
    }

    #[test]
    fn a_crowd_leaves_room_for_further_messages_once_it_has_begun() {
        let mut reserve = Reserve::new(TOTAL);
        for flow in (1..1_000).map(Flow::Ordered) {
            while reserve.lend(flow, 64) {}
        }
        reserve.written(ONSET_BYTES);
        assert!((0..16).all(|_| reserve.lend(Flow::Ordered(0), 64)));

        while reserve.lend(Flow::Ordered(1_000), 64) {}
        assert!(reserve.lend(Flow::Ordered(0), 64), "also when one more sender begins to flood");
    }

    #[test]
    fn a_sender_that_has_been_small_keeps_its_room_when_a_crowd_begins() {
        let [caller, newcomer] = [Flow::Ordered(0), Flow::Ordered(9_000)];
        let mut reserve = Reserve::new(TOTAL);
        assert!(reserve.lend(caller, 64));
        let loan = reserve.take_loans()[0];
        reserve.repay(loan.flow, loan.bytes);

        for flow in (1..2_000).map(Flow::Ordered) {
            while reserve.lend(flow, 64) {}
        }
        assert!(!(0..16).all(|_| reserve.lend(newcomer, 64)));
        assert!((0..16).all(|_| reserve.lend(caller, 64)));
    }

    #[test]
    fn senders_that_have_been_small_leave_room_for_new_ones() {
        // Only the headroom is left.
        let mut reserve = Reserve { lent: TOTAL - TOTAL / HEADROOM_DIVISOR, ..Reserve::new(TOTAL) };
        reserve.proven.extend((0..100).map(Flow::Ordered));

        for sender in 0..130 {
            assert!((0..3).all(|_| reserve.lend(Flow::Ordered(sender), 1_000)), "sender {sender}");
        }
    }

    #[test]
    fn few_small_senders_are_remembered() {
        let mut reserve = Reserve::new(TOTAL);
        for flow in (0..10_000).map(Flow::Ordered) {
            assert!(reserve.lend(flow, 64));
            let loan = reserve.take_loans()[0];
            reserve.repay(loan.flow, loan.bytes);
            assert!(reserve.proven.len() <= PROVEN_MAX && reserve.proven.contains(&flow));
        }
    }

    #[test]
    fn first_messages_of_a_crowd_leave_room_for_two_smaller_ones_of_each_caller() {
        let mut reserve = Reserve::new(TOTAL);
        for flow in (100..2_000).map(Flow::Ordered) {
            while reserve.lend(flow, 2_048) {}
        }
        assert!((0..20).all(|message| reserve.lend(Flow::Ordered(message % 10), 64)));
    }

    #[test]
    fn a_first_message_that_waits_goes_before_senders_with_a_backlog() {
        let mut reserve = flooded(8_000, 1_000);
        let flooding = reserve.refusal(Flow::Ordered(1), 1_000);
        let first = reserve.refusal(Flow::Ordered(0), 1_000);
        assert!(!reserve.resume(first));

        let mut loans = reserve.take_loans().into_iter();
        while !reserve.resume(first) {
            let loan = loans.next().expect("an empty reserve has room");
            reserve.repay(loan.flow, loan.bytes);
        }
        assert!(!reserve.resume(flooding), "although it holds nothing by now");
        assert!(reserve.lend(Flow::Ordered(0), 1_000));
    }

    #[test]
    fn a_message_that_has_waited_behind_a_backlog_counts_as_part_of_it() {
        let mut reserve = flooded(1, 1_000);
        let refusals = [1, 2].map(|sender| reserve.refusal(Flow::Ordered(sender), 1_000));
        for Loan { flow, bytes, .. } in reserve.take_loans() {
            reserve.repay(flow, bytes);
        }

        for refusal in refusals {
            assert!(reserve.resume(refusal) && reserve.lend(refusal.flow, refusal.len));
        }
        let wanting: Vec<_> = reserve.take_loans().iter().map(|loan| loan.wants_more).collect();
        assert_eq!(wanting, [true, false]);
    }

    #[test]
    fn a_sender_that_refills_the_open_queue_still_counts_as_a_backlog() {
        let mut reserve = Reserve::new(TOTAL);
        let [flooding, small] = [Flow::Ordered(1), Flow::Ordered(2)];
        reserve.resume_in_open_queue(Refusal { flow: flooding, len: 64, claim: Claim::Backlog });
        reserve.resume_in_open_queue(Refusal { flow: small, len: 64, claim: Claim::FirstWaiting });
        assert_eq!([flooding, small].map(|flow| reserve.claim(flow, 64)), [Claim::Backlog, Claim::First]);

        for Loan { flow, bytes, .. } in reserve.take_loans() {
            reserve.repay(flow, bytes);
        }
        assert_eq!(reserve.claim(flooding, 64), Claim::First, "its backlog is sent");
    }

    #[test]
    fn a_flow_gets_no_more_than_its_part_and_one_message() {
        assert!(flooded(1, 1_000).lent() <= TOTAL / PARTS + cost(1_000));
        assert_eq!(flooded(1, 1 << 20).lent(), cost(1 << 20));
        assert_eq!(flooded(1, usize::MAX).lent(), 0);
    }

    #[test]
    fn the_engine_learns_which_senders_were_refused() {
        let mut reserve = flooded(1, 1_000);
        assert!(reserve.lend(Flow::Ordered(2), 1_000));

        let wanting: Vec<_> = reserve.take_loans().iter().map(|loan| loan.wants_more).collect();
        assert_eq!(wanting, [true, false]);
    }

    #[test]
    fn nothing_is_left_when_all_loans_are_repaid() {
        let mut reserve = flooded(2_000, 1_000);
        assert!(reserve.further > 0);
        for Loan { flow, bytes, .. } in reserve.take_loans() {
            reserve.repay(flow, bytes);
        }
        assert!(reserve.lent() == 0 && reserve.further == 0);
        assert!(reserve.held.is_empty() && reserve.borrowers.is_empty());
    }
}
