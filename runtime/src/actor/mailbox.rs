//! The senders' half of a mailbox: the inbox and its limits.
//!
//! The other half is the `Receiver`. It swaps the whole inbox for its own empty queue and works through that
//! without a lock, so that a flood of messages costs it one lock per batch. The entries in its queue still
//! count against the limits, because it publishes what it has handled in `Handled`.
//!
//! - The depth of the mailbox is always `pushed - handled`.
//! - The limits apply to messages. Exits and `Down`s are never refused.

use std::collections::VecDeque;

use bytes::Bytes;
use regatta_proto::limits::MTU_MAX;

#[cfg(doc)]
use super::error::SendError;
use super::message_kind::{MessageKind, Summary};
use super::received::Received;
use super::typed_message::PendingMessage;
use crate::sync::atomic::{AtomicU64, Ordering};

/// Entries of a mailbox that may be slices of received packets. Together they keep at most 16 MiB in memory, or 29 MiB over TCP.
const PACKET_SLICES_MAX: u64 = (16 << 20) / MTU_MAX as u64;
/// From this many entries in the inbox on, one in [`SAMPLE_EVERY`] arrivals is noted.
const BACKLOG_MIN: usize = 8;
const SAMPLE_EVERY: u64 = 128;

/// What happens to a message for a full mailbox.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub enum OverflowPolicy {
    /// The sender gets [`SendError::MailboxFull`].
    #[default]
    Reject,
    /// The message is dropped, and counted in
    /// [`RuntimeStats::dropped_overflow`](super::RuntimeStats::dropped_overflow). Its sender is not told, but
    /// a call fails, because its caller waits.
    DropNewest,
    /// The oldest messages are dropped until the new one fits, and counted in
    /// [`RuntimeStats::dropped_overflow`](super::RuntimeStats::dropped_overflow). Messages that a selective
    /// receive has skipped are not dropped: if only those are left, the new message is.
    ///
    /// With this policy, the receiver takes a lock for each message instead of each batch.
    DropOldest,
    /// The receiver ends with the custom reason `mailbox overflow`, even if it traps exits. The sender gets
    /// [`SendError::MailboxFull`].
    ExitReceiver,
}

/// The limits of a mailbox. Exits, `Down`s and notifications are accepted above them.
///
/// Other nodes can cause exits and notifications at will. If a process leaves 64 MiB of those unread, or `bytes_max` if
/// that is more, it ends with the custom reason `mailbox overflow`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MailboxLimits {
    /// The most entries that the mailbox holds. Default 1,000,000.
    pub messages_max: u64,
    /// The largest total size of the message bodies in the mailbox. Default 64 MiB.
    pub bytes_max: u64,
    /// The [`OverflowPolicy`] for a message that would exceed a limit. `Reject` refuses the message.
    /// Default `Reject`.
    pub policy: OverflowPolicy,
}

impl Default for MailboxLimits {
    fn default() -> Self {
        Self { messages_max: 1_000_000, bytes_max: 64 * 1024 * 1024, policy: OverflowPolicy::Reject }
    }
}

/// An entry. It is as large as a `Bytes`: rare kinds are boxed, so that a queue of messages stays dense.
#[derive(Debug)]
pub(crate) enum Envelope {
    Message(Bytes),
    /// Boxed, or a typed message.
    Other(Other),
}

/// An entry that is not a plain message.
#[derive(Debug)]
pub(crate) enum Other {
    /// An exit, a `Down`, or another notification.
    Signal(Box<Received>),
    /// A typed message for a server.
    Typed(PendingMessage),
}

impl Envelope {
    /// Bytes that count against [`MailboxLimits::bytes_max`].
    #[inline]
    pub(crate) fn bytes(&self) -> u64 {
        match self {
            Self::Message(payload) => payload.len() as u64,
            Self::Other(Other::Signal(_)) => 0,
            Self::Other(Other::Typed(message)) => message.bytes(),
        }
    }

    /// The entry as the body sees it. A typed message is an error.
    #[inline]
    pub(crate) fn received(self) -> Result<Received, PendingMessage> {
        match self {
            Self::Message(payload) => Ok(Received::Message(payload)),
            Self::Other(Other::Signal(signal)) => Ok(*signal),
            Self::Other(Other::Typed(message)) => Err(message),
        }
    }

    pub(super) fn summary(&self) -> Summary<'_> {
        match self {
            Self::Message(payload) => Summary::new(MessageKind::Message, None, payload),
            Self::Other(Other::Typed(message)) => message.get().summary(),
            Self::Other(Other::Signal(signal)) => match **signal {
                Received::Exit { from, .. } => Summary::new(MessageKind::Exit, Some(from), &[]),
                Received::Down { pid, .. } => Summary::new(MessageKind::Down, Some(pid), &[]),
                _ => Summary::new(MessageKind::Notification, None, &[]),
            },
        }
    }

    /// The address of its content, which stays the same when the entry moves.
    pub(super) fn address(&self) -> usize {
        match self {
            Self::Message(payload) => payload.as_ptr().addr(),
            Self::Other(Other::Typed(message)) => std::ptr::from_ref(message.get()).addr(),
            Self::Other(Other::Signal(signal)) => (&raw const **signal).addr(),
        }
    }

    fn may_be_evicted(&self) -> bool {
        match self {
            Self::Message(_) => true,
            Self::Other(Other::Typed(message)) => message.get().may_be_evicted(),
            Self::Other(Other::Signal(_)) => planted!(DownEvicted),
        }
    }

    pub(crate) fn is_typed(&self) -> bool {
        matches!(self, Self::Other(Other::Typed(_)))
    }
}

/// What the receiver has handled so far. Only the receiver writes it.
#[derive(Debug, Default)]
pub(crate) struct Handled {
    count: AtomicU64,
    bytes: AtomicU64,
}

impl Handled {
    /// Adds entries that were received or dropped.
    #[inline]
    pub(crate) fn add(&self, count: u64, bytes: u64) {
        // There is one writer, so a load and a store suffice. They are cheaper than a read-modify-write.
        self.count.store(self.count.load(Ordering::Relaxed) + count, Ordering::Relaxed);
        self.bytes.store(self.bytes.load(Ordering::Relaxed) + bytes, Ordering::Relaxed);
    }

    /// Entries.
    #[inline]
    pub(crate) fn count(&self) -> u64 {
        self.count.load(Ordering::Relaxed)
    }

    fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }
}

/// The unread exits and notifications that peers have caused.
#[derive(Debug, Default)]
pub(super) struct PeerSignals {
    /// For each, the number of entries that were pushed before it, and its bytes.
    unread: VecDeque<(u64, u64)>,
    bytes: u64,
}

impl PeerSignals {
    /// Adds one after `pushed` entries. Returns the bytes of all.
    pub(super) fn add(&mut self, bytes: u64, pushed: u64, handled: &Handled) -> u64 {
        while let Some((_, read)) = self.unread.pop_front_if(|(before, _)| *before < handled.count()) {
            self.bytes -= read;
        }
        self.unread.push_back((pushed, bytes));
        self.bytes += bytes;
        self.bytes
    }
}

/// The inbox. It is under the cell's lock.
#[derive(Debug)]
pub(crate) struct Mailbox {
    inbox: VecDeque<Envelope>,
    limits: MailboxLimits,
    pushed: u64,
    pushed_bytes: u64,
    /// A copy of what the receiver has handled. A push reads it anew only when the mailbox seems full, so
    /// that a sender and a receiver on two cores do not contend for each message.
    handled: u64,
    handled_bytes: u64,
}

impl Mailbox {
    pub(crate) fn new(limits: MailboxLimits) -> Self {
        Self { inbox: VecDeque::new(), limits, pushed: 0, pushed_bytes: 0, handled: 0, handled_bytes: 0 }
    }

    /// Adds a message if it is within the limits. Returns it if not.
    #[inline(always)]
    pub(crate) fn push(&mut self, message: Envelope, handled: &Handled) -> Result<(), Envelope> {
        let bytes = message.bytes();
        if !self.has_room(bytes) {
            (self.handled, self.handled_bytes) = (handled.count(), handled.bytes());
            if !self.has_room(bytes) {
                return Err(message);
            }
        }
        self.pushed_bytes += bytes;
        self.pushed += 1;
        self.inbox.push_back(message);
        Ok(())
    }

    /// Whether a message from another node may stay a slice of its packet.
    #[inline]
    pub(crate) fn takes_slices(&mut self, handled: &Handled) -> bool {
        if self.pushed - self.handled >= PACKET_SLICES_MAX {
            self.handled = handled.count();
        }
        self.pushed - self.handled < PACKET_SLICES_MAX
    }

    pub(super) fn peer_signal_bytes_max(&self) -> u64 {
        self.limits.bytes_max.max(MailboxLimits::default().bytes_max)
    }

    pub(crate) fn policy(&self) -> OverflowPolicy {
        self.limits.policy
    }

    /// Removes the oldest messages until one of `bytes` bytes fits, or none is left. To be called after a
    /// push that failed.
    pub(crate) fn evict(&mut self, bytes: u64) -> Vec<Envelope> {
        let mut evicted = Vec::new();
        let mut at = 0;
        while !self.has_room(bytes) && at < self.inbox.len() {
            if !self.inbox[at].may_be_evicted() {
                at += 1;
                continue;
            }
            evicted.extend(self.inbox.remove(at).inspect(|message| {
                // The entry no longer counts as pushed: `pushed` is what was handled, what the receiver has,
                // and what is here.
                self.pushed -= 1;
                self.pushed_bytes -= message.bytes();
            }));
        }
        evicted
    }

    /// Whether a message of `bytes` bytes fits, according to the copies.
    #[inline]
    fn has_room(&self, bytes: u64) -> bool {
        self.pushed - self.handled < self.limits.messages_max
            && self.pushed_bytes - self.handled_bytes + bytes <= self.limits.bytes_max
    }

    /// The entries that the receiver has not taken yet.
    pub(super) fn inbox(&self) -> &VecDeque<Envelope> {
        &self.inbox
    }

    /// Whether the last entry is one of those in a backlog whose [arrival](super::arrivals) is noted.
    #[inline]
    pub(super) fn is_sampled(&self) -> bool {
        self.pushed.is_multiple_of(SAMPLE_EVERY) && self.inbox.len() >= BACKLOG_MIN
    }

    /// Entries pushed so far.
    pub(crate) fn pushed(&self) -> u64 {
        self.pushed
    }

    /// Adds an exit, a `Down` or a request to stop. None of them has bytes.
    pub(crate) fn push_beyond_limits(&mut self, entry: Other) {
        self.pushed += 1;
        self.inbox.push_back(Envelope::Other(entry));
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.inbox.is_empty()
    }

    /// Moves all entries to the end of the receiver's queue, or one entry with
    /// [`OverflowPolicy::DropOldest`]. Returns whether there was any.
    #[inline(always)]
    pub(crate) fn take(&mut self, queue: &mut VecDeque<Envelope>) -> bool {
        if self.inbox.is_empty() {
            return false;
        }
        if self.limits.policy == OverflowPolicy::DropOldest && !planted!(OldestKept) {
            queue.extend(self.inbox.pop_front());
            return true;
        }
        if queue.is_empty() {
            std::mem::swap(&mut self.inbox, queue);
        } else {
            queue.append(&mut self.inbox);
        }
        true
    }

    /// Moves the first entry that is `wanted` to the receiver's queue, wherever it is. All others go with it, unless they
    /// have to stay where [`OverflowPolicy::DropOldest`] can drop them.
    pub(super) fn take_at_least(
        &mut self,
        queue: &mut VecDeque<Envelope>,
        wanted: impl Fn(&Envelope) -> bool,
    ) {
        if self.limits.policy != OverflowPolicy::DropOldest {
            self.take(queue);
        } else if let Some(at) = self.inbox.iter().position(wanted) {
            queue.extend(self.inbox.remove(at));
        }
    }

    /// Returns the buffer of an empty inbox, to be dropped, if it has room for more than `kept` entries.
    pub(crate) fn shrink(&mut self, kept: usize) -> VecDeque<Envelope> {
        let large = self.inbox.is_empty() && self.inbox.capacity() > kept;
        if large { std::mem::take(&mut self.inbox) } else { VecDeque::new() }
    }

    /// Removes all entries, when the process ends.
    pub(crate) fn clear(&mut self) -> VecDeque<Envelope> {
        std::mem::take(&mut self.inbox)
    }

    /// The number of entries and the bytes of their bodies, with those in the receiver's queue.
    pub(crate) fn depth(&self, handled: &Handled) -> (u64, u64) {
        (self.pushed.saturating_sub(handled.count()), self.pushed_bytes.saturating_sub(handled.bytes()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_in_the_receivers_queue_count_against_the_limits() {
        let limits = MailboxLimits { messages_max: 2, ..MailboxLimits::default() };
        let (mut mailbox, handled, mut own) = (Mailbox::new(limits), Handled::default(), VecDeque::new());
        let push =
            |mailbox: &mut Mailbox| mailbox.push(Envelope::Message(Bytes::from_static(b"x")), &handled);
        assert!(push(&mut mailbox).is_ok());
        assert!(push(&mut mailbox).is_ok());
        assert!(mailbox.take(&mut own));
        assert!(push(&mut mailbox).is_err(), "two entries wait in the receiver's own queue");
        handled.add(1, 1);
        assert!(push(&mut mailbox).is_ok());
        assert_eq!(mailbox.depth(&handled), (2, 2));
    }

    #[test]
    fn an_entry_is_no_larger_than_a_message() {
        assert_eq!(size_of::<Envelope>(), size_of::<Bytes>());
    }
}
