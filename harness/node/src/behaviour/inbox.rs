//! The mailbox of a process as behaviours see it: messages are verified, counted and recorded.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::ops::ControlFlow::{self, Break, Continue};
use std::sync::Arc;
use std::time::Duration;

use regatta::{Bytes, Context, ExitReason, Pid, Received, Reference};
use tokio::time::Instant;

use super::message::{self, Kind, Message};
use super::setup::Setup;
use super::shared::SharedState;
use super::tally::Tally;
use super::waiting_sends::Receiver;

/// Missing sequence numbers of one sender that are remembered.
const MISSING_MAX: usize = 65_536;
/// Longer than any run, and short enough to be added to the time.
const TIMEOUT_MAX: Duration = Duration::from_secs(1 << 30);
/// Ended monitors that are remembered.
const ENDED_MONITORS_MAX: usize = 256;

/// The mailbox of a process. It answers the harness's own requests, and notes exits, `Down`s and name
/// conflicts.
#[derive(Debug)]
pub struct Inbox {
    /// The process.
    pub context: Context,
    pub(super) shared: Arc<SharedState>,
    /// The counters of the process.
    pub(super) tally: Arc<Tally>,
    /// The entries that it has handled.
    entries: u64,
    /// What arrived from each sender.
    senders: HashMap<Pid, Sequence>,
    /// The next sequence number for each receiver.
    next_numbers: HashMap<Pid, u64>,
    /// Processes from which it has unlinked itself. An exit of theirs is an error of the runtime.
    unlinked: BTreeSet<Pid>,
    /// The last monitors that it has removed, or that have fired. Another `Down` is an error of the runtime.
    ended_monitors: VecDeque<Reference>,
}

/// The sequence numbers that arrived from one sender.
#[derive(Debug, Default)]
struct Sequence {
    /// The number after the highest that arrived.
    next: u64,
    /// Lower numbers that have not arrived. The lowest are dropped when there are too many.
    missing: BTreeSet<u64>,
    /// Whether the sender's `Down` has arrived, which follows all its messages.
    has_ended: bool,
}

/// No message arrived in time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReceiveTimeout;

impl Inbox {
    /// The mailbox of a process that gets the label of `setup`.
    #[must_use]
    pub fn new(context: Context, setup: &Setup) -> Self {
        context.set_label(&setup.label);
        Self {
            tally: setup.shared.enter(&setup.label, context.pid()),
            context,
            shared: setup.shared.clone(),
            entries: 0,
            senders: HashMap::new(),
            next_numbers: HashMap::new(),
            unlinked: BTreeSet::new(),
            ended_monitors: VecDeque::new(),
        }
    }

    /// The next message; `None` if the process traps exits and its runtime shuts down.
    pub async fn next(&mut self) -> Option<Message> {
        loop {
            let received = self.context.recv().await;
            if let Break(next) = self.handle(received).await {
                return next;
            }
        }
    }

    /// Like [`next`](Self::next), with a timeout.
    ///
    /// # Errors
    /// [`ReceiveTimeout`] if no message arrives in time.
    pub async fn next_within(&mut self, timeout: Duration) -> Result<Option<Message>, ReceiveTimeout> {
        self.next_until(Instant::now() + timeout.min(TIMEOUT_MAX)).await
    }

    /// Like [`next_within`](Self::next_within), with a deadline.
    pub(super) async fn next_until(&mut self, until: Instant) -> Result<Option<Message>, ReceiveTimeout> {
        loop {
            let left = until.saturating_duration_since(Instant::now());
            let received = self.context.recv_timeout(left).await.ok_or(ReceiveTimeout)?;
            if let Break(next) = self.handle(received).await {
                return Ok(next);
            }
        }
    }

    /// Ignores messages until then. Returns whether the process should go on.
    pub(super) async fn ignore_until(&mut self, until: Instant) -> bool {
        loop {
            match self.next_until(until).await {
                Ok(Some(_)) => {}
                Ok(None) => return false,
                Err(ReceiveTimeout) => return true,
            }
        }
    }

    /// Waits for the reply to a request, no longer than `until` and the end of the process that `monitor`
    /// watches. Returns whether it came; `None` if this process should end.
    pub(super) async fn reply_until(
        &mut self,
        number: u64,
        monitor: Reference,
        until: Instant,
    ) -> Option<bool> {
        loop {
            let left = until.saturating_duration_since(Instant::now());
            let Some(received) = self.context.recv_timeout(left).await else { return Some(false) };
            if matches!(&received, Received::Down { reference, .. } if *reference == monitor) {
                return Some(false);
            }
            match self.handle(received).await {
                Break(Some(reply)) if reply.kind == Kind::Reply && reply.number == number => {
                    return Some(true);
                }
                Break(None) => return None,
                _ => {}
            }
        }
    }

    /// Waits for the `Down` of a monitor. Returns whether it came in time; `None` if this process should end.
    pub(super) async fn down_until(&mut self, monitor: Reference, until: Instant) -> Option<bool> {
        loop {
            let left = until.saturating_duration_since(Instant::now());
            let Some(received) = self.context.recv_timeout(left).await else { return Some(false) };
            if matches!(&received, Received::Down { reference, .. } if *reference == monitor) {
                self.monitor_ended(monitor);
                return Some(true);
            }
            if let Break(None) = self.handle(received).await {
                return None;
            }
        }
    }

    /// Removes a monitor. It must not fire afterwards.
    pub(super) fn demonitor(&mut self, monitor: Reference) {
        self.context.demonitor(monitor);
        self.monitor_ended(monitor);
    }

    fn monitor_ended(&mut self, monitor: Reference) {
        if self.ended_monitors.len() == ENDED_MONITORS_MAX {
            self.ended_monitors.pop_front();
        }
        self.ended_monitors.push_back(monitor);
    }

    /// Sends a message and records it. Returns whether it was accepted.
    pub async fn send(&self, to: Pid, bytes: Vec<u8>) -> bool {
        let copy = self.shared.recorder.messages.then(|| bytes.clone());
        let send = self.context.send(to, bytes);
        let accepted = self.shared.sends.track(self.context.pid(), Receiver::Process(to), send).await.is_ok();
        if accepted && let Some(bytes) = copy {
            self.shared.record_sent(&bytes, to);
        }
        accepted
    }

    /// Sends a message with the next sequence number for its receiver.
    pub(super) async fn send_data(&mut self, to: Pid, body: &[u8]) {
        let bytes = self.next_data(to, body);
        if !self.send(to, bytes).await {
            // A message that is not accepted does not use up its number.
            self.next_numbers.entry(to).and_modify(|next| *next -= 1);
        }
    }

    /// A message with the next sequence number for its receiver.
    pub(super) fn next_data(&mut self, to: Pid, body: &[u8]) -> Vec<u8> {
        let next = self.next_numbers.entry(to).or_default();
        let number = std::mem::replace(next, *next + 1);
        self.stamped(Kind::Data, number, body)
    }

    /// A message of this process that must arrive after all its earlier ones to the same node.
    pub(super) fn stamped(&self, kind: Kind, number: u64, body: &[u8]) -> Vec<u8> {
        let mut bytes = message::write(kind, self.context.pid(), number, body);
        self.shared.order.stamp(&mut bytes);
        bytes
    }

    /// Links the process to another.
    pub fn link(&mut self, other: Pid) {
        self.unlinked.remove(&other);
        self.context.link(other);
    }

    /// Unlinks the process from another, and empties the mailbox, which may contain an earlier exit of the
    /// other.
    pub async fn unlink(&mut self, other: Pid) {
        self.context.unlink(other);
        while let Some(received) = self.context.recv_timeout(Duration::ZERO).await {
            let _ignored = self.handle(received).await;
        }
        self.unlinked.insert(other);
    }

    /// Handles a mailbox entry. Breaks with a message for the behaviour, or with `None` if the process should end.
    async fn handle(&mut self, received: Received) -> ControlFlow<Option<Message>> {
        let me = self.context.pid();
        self.entries += 1;
        match received {
            Received::Message(bytes) => {
                if let Some(message) = self.verify(bytes).await {
                    return Break(Some(message));
                }
            }
            Received::Exit { from, reason: ExitReason::Shutdown }
                if from == self.context.runtime().node_pid() =>
            {
                return Break(None);
            }
            Received::Exit { from, reason }
                if reason.is_name_lost() && from == self.context.runtime().node_pid() =>
            {
                self.shared.lost_name(me);
            }
            Received::Exit { from, reason } => {
                if self.unlinked.contains(&from) {
                    self.tally.lock().uninvited += 1;
                }
                self.shared.notified(me, from, "link", &reason, None);
            }
            Received::Down { pid, reason, reference } => {
                if self.ended_monitors.contains(&reference) {
                    self.tally.lock().uninvited += 1;
                }
                if !matches!(reason, ExitReason::NoConnection | ExitReason::NoProc | ExitReason::Denied) {
                    self.senders.entry(pid).and_modify(|sequence| sequence.has_ended = true);
                }
                self.shared.notified(me, pid, "monitor", &reason, Some(reference));
            }
            _ => {}
        }
        Continue(())
    }

    /// Verifies, counts and records a message. Does a [job](Kind::Job) at once.
    async fn verify(&mut self, bytes: Bytes) -> Option<Message> {
        let is_hostile = bytes.starts_with(regatta::hostile::BODY_START);
        let Some(message) = Message::read(bytes) else {
            self.tally.lock().corrupt += u64::from(!is_hostile);
            return None;
        };
        match message.kind {
            Kind::Job => {
                if let Some(job) = self.shared.take_job(message.number) {
                    job.await;
                }
                return None;
            }
            Kind::Data => self.check_number(&message),
            Kind::Request | Kind::Reply => {}
        }
        if let Some(stamp) = message.stamp() {
            self.check_stamp(message.from, stamp);
        }
        self.shared.record_received(&message, self.context.pid());
        let mut counts = self.tally.lock();
        counts.messages += 1;
        counts.bytes += message.size() as u64;
        Some(message)
    }

    fn check_stamp(&self, from: Pid, stamp: u64) {
        let runtime = self.context.runtime();
        let entries = |pid| runtime.process_info(pid).map(|info| info.messages_handled + info.mailbox_depth);
        if self.shared.order.is_overtaken((from, self.context.pid()), stamp, self.entries, entries) {
            self.tally.lock().out_of_order += 1;
        }
    }

    fn check_number(&mut self, message: &Message) {
        let (mut counts, number) = (self.tally.lock(), message.number);
        let sequence = self.senders.entry(message.from).or_insert_with(|| {
            counts.senders += 1;
            Sequence::default()
        });
        counts.out_of_order += u64::from(sequence.has_ended && message.stamp().is_some());
        if number >= sequence.next {
            // Skipped numbers count as gaps until they arrive.
            counts.gaps += number - sequence.next;
            sequence.missing.extend(number.saturating_sub(MISSING_MAX as u64).max(sequence.next)..number);
            while sequence.missing.len() > MISSING_MAX {
                sequence.missing.pop_first();
            }
            sequence.next = number + 1;
        } else if sequence.missing.remove(&number) {
            counts.gaps -= 1;
            counts.out_of_order += 1;
        } else {
            counts.duplicates += 1;
        }
    }
}
