//! The reader's way through the messages of one entity, which gives each sender its turn.
//!
//! A pass goes from pair to pair in the order of their keys, and leaves a pair with a flood after one turn. New senders can
//! keep it from ever reaching the end, as numbered orders do. So a long pass gives every other turn to the pairs behind it.

use std::ops::Range;

use crate::outbox::Pair;

pub(crate) struct Position {
    inbox: Range<Vec<u8>>,
    /// Where the next read begins.
    next: Vec<u8>,
    deliveries: u32,
    turn: Turn,
}

/// Each has the place where the other goes on.
enum Turn {
    Forward { behind: Vec<u8> },
    Behind { forward: Vec<u8> },
}

impl Position {
    pub(crate) fn new(receiver: &str) -> Self {
        let inbox = Pair::inbox(receiver);
        Self {
            next: inbox.start.clone(),
            deliveries: 0,
            turn: Turn::Forward { behind: inbox.start.clone() },
            inbox,
        }
    }

    /// What to read next.
    pub(crate) fn keys(&self) -> Range<Vec<u8>> {
        self.next.clone()..self.inbox.end.clone()
    }

    /// Whether it may have left messages that are due, so that another pass must follow.
    pub(crate) const fn has_left_some(&self) -> bool {
        self.deliveries >= TURN_DELIVERIES
    }

    /// Goes on behind messages that are held back.
    pub(crate) fn skip_to(&mut self, next: Vec<u8>) {
        self.next = next;
    }

    /// Goes on behind a delivery, or where the next turn begins.
    pub(crate) fn delivered_to(&mut self, next: Vec<u8>) {
        self.deliveries = self.deliveries.wrapping_add(1);
        if !self.deliveries.is_multiple_of(TURN_DELIVERIES) {
            return self.skip_to(next);
        }

        let reached = Pair::end_of(&next);
        if self.deliveries == TURN_DELIVERIES {
            return self.skip_to(reached);
        }
        (self.next, self.turn) = match &self.turn {
            Turn::Forward { behind } => (behind.clone(), Turn::Behind { forward: reached }),
            Turn::Behind { forward } if reached < *forward => {
                (forward.clone(), Turn::Forward { behind: reached })
            }
            Turn::Behind { .. } => (reached, Turn::Forward { behind: self.inbox.start.clone() }),
        };
    }
}

/// A pair is not left sooner, because a database may have to pass over all its deleted rows to find the first again.
const TURN_DELIVERIES: u32 = 32;
