//! A request on its way through a host, and the entity and the term that it belongs to.

use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use regatta::ReplyTo;
use tokio::sync::{Notify, mpsc, oneshot};
use tracing::Span;

use super::cycles::Listed;
use super::figures::Count;
use super::outbox::{Delivery, Once, Unpark};
use super::shard::Shard;
use super::shared::Host;
use super::spans;
use crate::entity::Event;
use crate::protocol::{Answer, Attempt};
use crate::store::{Change, Epoch, Write};

/// The time in which a shard is open on this node under one epoch.
pub(crate) struct Term {
    pub(super) host: Arc<Host>,
    pub(super) shard: u32,
    pub(super) epoch: Epoch,
    /// See [`encode_floor`](crate::record::encode_floor).
    pub(super) floor_us: AtomicU64,
    /// The number of the next event. Only the committer changes it.
    pub(super) head: AtomicU64,
    /// The number of the next message.
    pub(super) sent: AtomicU64,
    pub(super) outlets: Outlets,
    is_over: AtomicBool,
    ended: Notify,
}

/// Where the outcomes of jobs go. The jobs in them count against the host's limit of bytes.
#[derive(Clone)]
pub(crate) struct Outlets {
    pub(super) committer: mpsc::UnboundedSender<Outcome>,
    pub(super) announcer: mpsc::UnboundedSender<(Vec<Event>, Ticket)>,
}

/// What the store has of a shard when it is claimed.
pub(super) struct Claimed {
    pub(super) epoch: Epoch,
    pub(super) floor_us: u64,
    pub(super) head: u64,
}

impl Term {
    pub(super) fn new(host: Arc<Host>, outlets: Outlets, shard: u32, claimed: Claimed) -> Self {
        Self {
            host,
            shard,
            epoch: claimed.epoch,
            floor_us: claimed.floor_us.into(),
            head: claimed.head.into(),
            sent: 0.into(),
            outlets,
            is_over: false.into(),
            ended: Notify::new(),
        }
    }

    /// From now on, nothing of this term is sent to the store.
    pub(super) fn end(&self) {
        self.is_over.store(true, Ordering::SeqCst);
        self.ended.notify_one();
    }

    pub(super) fn is_over(&self) -> bool {
        self.is_over.load(Ordering::SeqCst)
    }

    /// Waits for the end. Only one task may.
    pub(super) async fn ended(&self) {
        self.ended.notified().await;
    }
}

/// What the shard, the process and the jobs of one entity share.
pub(crate) struct Resident {
    pub(super) term: Arc<Term>,
    pub(super) key: Arc<str>,
    /// Its tickets.
    jobs: AtomicU32,
    /// Their bytes.
    bytes: Count,
    /// Whether one of them is that of a wake-up.
    is_waking: AtomicBool,
    /// The time for which its alarm was last set.
    pub(super) alarm_us: AtomicU64,
    /// Its changes that are not committed yet.
    pub(super) uncommitted: AtomicU32,
    spoiled: OnceLock<Box<Spoiled>>,
}

/// The store has refused a change of an entity, so its state in memory counts for nothing.
pub(super) struct Spoiled {
    pub(super) reason: String,
    pub(super) at: Instant,
}

impl Resident {
    pub(super) fn new(term: Arc<Term>, key: Arc<str>) -> Self {
        Self {
            term,
            key,
            jobs: 0.into(),
            bytes: Count::default(),
            is_waking: false.into(),
            alarm_us: 0.into(),
            uncommitted: 0.into(),
            spoiled: OnceLock::new(),
        }
    }

    /// Commits these writes after all earlier outcomes of the entity. Returns whether the store has accepted all of that.
    pub(super) async fn commit(self: &Arc<Self>, writes: Vec<Write>) -> bool {
        let (responder, answer) = Responder::channel();
        let outcome = Outcome {
            ticket: Ticket::new(self, bytes_of(&writes)),
            responder,
            answer: Answer::Reply(Vec::new()),
            change: None,
            events: Vec::new(),
            writes,
        };
        self.term.outlets.committer.send(outcome).is_ok() && matches!(answer.await, Ok(Answer::Reply(_)))
    }

    pub(super) fn spoil(&self, reason: String, at: Instant) {
        self.spoiled.get_or_init(|| Box::new(Spoiled { reason, at }));
    }

    pub(super) fn spoiled(&self) -> Option<&Spoiled> {
        self.spoiled.get().map(|spoiled| &**spoiled)
    }

    pub(super) fn jobs(&self) -> u32 {
        self.jobs.load(Ordering::SeqCst)
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes.value()
    }
}

/// Keeps an entity from being stopped, and counts bytes against the limit, until it is dropped.
pub(crate) struct Ticket {
    pub(super) resident: Arc<Resident>,
    pub(super) bytes: usize,
    pub(super) is_wake: bool,
    /// The `commit` span of a traced call, until the store has accepted its outcome.
    pub(super) span: Option<Box<Span>>,
}

impl Ticket {
    pub(super) fn new(resident: &Arc<Resident>, bytes: usize) -> Self {
        resident.jobs.fetch_add(1, Ordering::SeqCst);
        let mut ticket = Self { resident: resident.clone(), bytes: 0, is_wake: false, span: None };
        ticket.grow(JOB_BYTES + bytes);
        ticket
    }

    /// The ticket of a wake-up, unless one is under way. The store names a key until its timers are done, however long they take.
    pub(super) fn of_wake(resident: &Arc<Resident>) -> Option<Self> {
        (!resident.is_waking.swap(true, Ordering::SeqCst)).then(|| {
            let mut ticket = Self::new(resident, 0);
            ticket.is_wake = true;
            ticket
        })
    }

    pub(super) fn grow(&mut self, bytes: usize) {
        self.bytes += bytes;
        self.resident.bytes.add(bytes);
        self.resident.term.host.figures.queued_bytes.add(bytes);
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        if let Some(span) = &self.span {
            span.in_scope(spans::note_failure);
        }

        self.resident.term.host.figures.queued_bytes.subtract(self.bytes);
        self.resident.bytes.subtract(self.bytes);
        if self.is_wake {
            self.resident.is_waking.store(false, Ordering::SeqCst);
        }
        self.resident.jobs.fetch_sub(1, Ordering::SeqCst);
    }
}

/// Answers one attempt. If it is dropped, the caller is told that the attempt has had no effect.
pub(crate) struct Responder {
    /// `None` for a timer, and after the answer.
    caller: Option<Caller>,
    is_committing: bool,
}

/// Each takes it for an unknown outcome if it is dropped.
enum Caller {
    OfShard(ReplyTo<Shard>),
    OfHost(oneshot::Sender<Answer>),
}

impl Responder {
    pub(super) const fn new(caller: ReplyTo<Shard>) -> Self {
        Self { caller: Some(Caller::OfShard(caller)), is_committing: false }
    }

    /// For a part of the host itself.
    pub(super) fn channel() -> (Self, oneshot::Receiver<Answer>) {
        let (caller, answer) = oneshot::channel();
        (Self { caller: Some(Caller::OfHost(caller)), is_committing: false }, answer)
    }

    pub(super) const fn none() -> Self {
        Self { caller: None, is_committing: false }
    }

    /// Whether its caller has not given up. A timer has none that could.
    pub(super) fn is_awaited(&self) -> bool {
        match &self.caller {
            Some(Caller::OfShard(caller)) => caller.is_waiting(),
            Some(Caller::OfHost(caller)) => !caller.is_closed(),
            None => true,
        }
    }

    pub(super) fn answer(mut self, answer: Answer) {
        self.tell(answer);
    }

    /// While it is committing, dropping it tells the caller that the outcome is unknown.
    pub(super) const fn set_committing(&mut self, is_committing: bool) {
        self.is_committing = is_committing;
    }

    fn tell(&mut self, answer: Answer) {
        match self.caller.take() {
            Some(Caller::OfShard(caller)) => caller.reply(answer),
            Some(Caller::OfHost(caller)) => drop(caller.send(answer)),
            None => {}
        }
    }
}

impl Drop for Responder {
    fn drop(&mut self) {
        if !self.is_committing {
            self.tell(Answer::Moving);
        }
    }
}

/// Something for an entity to do.
pub(crate) struct Job {
    pub(super) work: Work,
    pub(super) responder: Responder,
    /// For a nested call, this has the responder. Boxed, because a job is moved many times.
    pub(super) listed: Option<Box<Listed>>,
    /// Whether the entity had other jobs when it got this one.
    pub(super) was_queued: bool,
    pub(super) ticket: Ticket,
}

pub(crate) enum Work {
    Call(Attempt),
    /// Handle the timers that are due.
    Wake,
    /// Reply with the record, for an operator.
    Show,
    /// Delete the record, for an operator.
    Delete,
    /// A call with an id of its caller.
    Once(Box<Once>),
    /// Handle these stored messages.
    Deliver(Delivery),
    /// Retry or drop a parked message, for an operator.
    Unpark(Box<Unpark>),
    /// Store the state in this version, or in a later one.
    Migrate(u32),
}

impl Work {
    /// Whether it runs code of the program.
    pub(super) const fn has_handler(&self) -> bool {
        !matches!(self, Self::Show | Self::Delete | Self::Unpark(_))
    }
}

/// What an entity has made of a job. It counts once the store has accepted the term's epoch.
pub(crate) struct Outcome {
    pub(super) ticket: Ticket,
    pub(super) responder: Responder,
    pub(super) answer: Answer,
    pub(super) change: Option<Change>,
    pub(super) events: Vec<Event>,
    /// Those to the outbox. The committer gives events their keys.
    pub(super) writes: Vec<Write>,
}

impl Outcome {
    /// Replies, and has the events published.
    pub(super) fn release(self) {
        let Self { mut ticket, responder, answer, events, .. } = self;
        drop(ticket.span.take());
        if !events.is_empty() {
            let term = ticket.resident.term.clone();
            // Fails only when the host ends.
            let _ended = term.outlets.announcer.send((events, ticket));
        }
        responder.answer(answer);
    }
}

/// About what these writes take in memory.
pub(super) fn bytes_of(writes: &[Write]) -> usize {
    let bytes = |write: &Write| {
        size_of::<Write>() + write.key.len() + write.value.as_ref().map_or(0, |value| value.len())
    };
    writes.iter().map(bytes).sum()
}

/// About what a job takes besides its request and its reply.
const JOB_BYTES: usize = 512;
