//! A request on its way through a host, and the entity that it belongs to.

use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Instant;

use parking_lot::Mutex;
use regatta::ReplyTo;
use tokio::sync::oneshot;
use tracing::Span;

use super::direct::{Direct, Early};
use super::spans;
use super::term::Term;
use super::waiters::ListedCall;
use crate::entity::Event;
use crate::entity::new_ids::NewIds;
use crate::host::health::figures::Count;
use crate::host::shards::shard::Shard;
use crate::outbox::StoredMessage;
use crate::protocol::{Answer, Attempt};
use crate::store::{Change, Write};

/// What the shard, the process and the jobs of one entity share.
pub(crate) struct ActiveEntity {
    pub(crate) term: Arc<Term>,
    pub(crate) key: Arc<str>,
    /// Its tickets.
    jobs: AtomicU32,
    /// Their bytes.
    bytes: Count,
    /// Whether one of them is that of a wake-up.
    is_waking: AtomicBool,
    /// The time for which its alarm was last set.
    pub(crate) alarm_us: AtomicU64,
    /// Its changes that are not committed yet.
    pub(crate) uncommitted: AtomicU32,
    /// The same for its writes to the outbox.
    pub(crate) uncommitted_rows: Count,
    /// Whether a timer of it waits for its [turn](super::care::in_turn).
    pub(crate) awaits_turn: AtomicBool,
    /// The number of its latest job, in a run that the harness records.
    pub(crate) last_job: AtomicU32,
    /// Whether the store has a record of it, once that is known.
    pub(crate) has_record: Mutex<Option<bool>>,
    pub(crate) new_ids: NewIds,
    /// Its uncommitted messages to this node that were not sent early. No later message is sent early, or it could overtake them.
    pub(crate) late_messages: AtomicU32,
    /// The direct messages that it has begun to handle, and that are not committed yet.
    direct_messages: AtomicU32,
    /// The one whose job runs. Its commit will check what a load or the revision of the term would otherwise show.
    pub(crate) handling: Mutex<Weak<Direct>>,
    refusal: OnceLock<Box<Refusal>>,
}

/// Why the state of an entity in memory counts for nothing.
pub(crate) enum Refusal {
    /// The store has refused its change.
    Store { reason: String, at: Instant },
    /// It has handled a direct message that is not committed.
    Void,
}

impl Refusal {
    /// The store's error.
    pub(crate) fn reason(&self) -> Option<&str> {
        match self {
            Self::Store { reason, .. } => Some(reason),
            Self::Void => None,
        }
    }
}

impl ActiveEntity {
    pub(crate) fn new(term: Arc<Term>, key: Arc<str>) -> Self {
        Self {
            term,
            key,
            jobs: 0.into(),
            bytes: Count::default(),
            is_waking: false.into(),
            alarm_us: 0.into(),
            uncommitted: 0.into(),
            uncommitted_rows: Count::default(),
            awaits_turn: false.into(),
            last_job: 0.into(),
            has_record: Mutex::default(),
            new_ids: NewIds::default(),
            late_messages: 0.into(),
            direct_messages: 0.into(),
            handling: Mutex::default(),
            refusal: OnceLock::new(),
        }
    }

    /// Commits these after all earlier outcomes of the entity. Returns whether the store has accepted all of that.
    pub(crate) async fn commit(self: &Arc<Self>, change: Option<Change>, writes: Vec<Write>) -> bool {
        self.commit_by(change, writes, Self::send).await
    }

    /// The same, with another way to the committer.
    pub(crate) async fn commit_by(
        self: &Arc<Self>,
        change: Option<Change>,
        writes: Vec<Write>,
        send: impl FnOnce(Outcome),
    ) -> bool {
        self.uncommitted.fetch_add(change.is_some().into(), Ordering::SeqCst);
        self.uncommitted_rows.add(writes.len());
        let (responder, answer) = Responder::channel();
        let ticket = Ticket::new(self, bytes_of(&writes));
        send(Outcome { change, writes, ..Outcome::new(ticket, responder, Answer::Reply(Vec::new())) });
        matches!(answer.await, Ok(Answer::Reply(_)))
    }

    /// Hands an outcome to the committer. That fails only when the host ends, and dropping the outcome then tells its caller.
    pub(crate) fn send(outcome: Outcome) {
        let term = outcome.ticket.entity.term.clone();
        let _ended = term.channels.committer.send(outcome);
    }

    /// Waits for the commit of all earlier outcomes of the entity. Returns whether the store has accepted them.
    pub(crate) async fn flush(self: &Arc<Self>) -> bool {
        self.commit(None, Vec::new()).await
    }

    /// The entity, if its state may follow from a message that the store has not verified.
    pub(crate) fn if_unverified(self: &Arc<Self>) -> Option<Arc<Self>> {
        // In this order, because a message that fails makes the entity void before it ceases to count.
        (self.direct_messages.load(Ordering::SeqCst) > 0 || self.refusal().is_some()).then(|| self.clone())
    }

    /// Has the store verify the direct messages that the entity has handled or is handling. Returns whether it has.
    pub(crate) async fn verify(self: &Arc<Self>) -> bool {
        let handling = self.handling.lock().upgrade();
        if handling.as_ref().is_some_and(|direct| direct.is_verified.load(Ordering::SeqCst)) {
            return true;
        }
        let send = |mut outcome: Outcome| {
            handling.into_iter().for_each(|direct| outcome.ticket.begin_direct(direct));
            Self::send(outcome);
        };
        self.commit_by(None, Vec::new(), send).await
    }

    pub(crate) fn refuse_changes(&self, reason: String, at: Instant) {
        self.refusal.get_or_init(|| Box::new(Refusal::Store { reason, at }));
    }

    /// Nothing more of it is committed. It starts again from the store once its jobs have ended.
    pub(crate) fn void(&self) {
        if self.refusal.set(Box::new(Refusal::Void)).is_ok() {
            self.term.host.health.outbox_figures.voided.add(1);
        }
    }

    pub(crate) fn refusal(&self) -> Option<&Refusal> {
        self.refusal.get().map(|refusal| &**refusal)
    }

    pub(crate) fn jobs(&self) -> u32 {
        self.jobs.load(Ordering::SeqCst)
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.bytes.value()
    }
}

/// Keeps an entity from being stopped, and counts bytes against the limit, until it is dropped.
pub(crate) struct Ticket {
    pub(crate) entity: Arc<ActiveEntity>,
    pub(crate) bytes: usize,
    pub(crate) is_wake: bool,
    /// The number of its job in a run that the harness records, or else 0.
    pub(crate) job: u32,
    /// The `commit` span of a traced call, until the store has accepted its outcome.
    pub(crate) span: Option<Box<Span>>,
    /// The message of its job. The entity is void unless that is verified before the ticket is dropped.
    direct: Option<Arc<Direct>>,
}

impl Ticket {
    pub(crate) fn new(entity: &Arc<ActiveEntity>, bytes: usize) -> Self {
        entity.jobs.fetch_add(1, Ordering::SeqCst);
        let mut ticket =
            Self { entity: entity.clone(), bytes: 0, is_wake: false, job: 0, span: None, direct: None };
        ticket.grow(JOB_BYTES + bytes);
        ticket
    }

    /// The ticket of a wake-up, unless one is under way. The store names a key until its timers are done, however long they take.
    pub(crate) fn of_wake(entity: &Arc<ActiveEntity>) -> Option<Self> {
        (!entity.is_waking.swap(true, Ordering::SeqCst)).then(|| {
            let mut ticket = Self::new(entity, 0);
            ticket.is_wake = true;
            ticket
        })
    }

    pub(crate) fn begin_direct(&mut self, direct: Arc<Direct>) {
        self.entity.direct_messages.fetch_add(1, Ordering::SeqCst);
        self.direct = Some(direct);
    }

    pub(crate) fn direct(&self) -> Option<&Direct> {
        self.direct.as_deref()
    }

    fn end_direct(&mut self) {
        let Some(direct) = self.direct.take() else { return };
        if !direct.is_verified.load(Ordering::SeqCst) {
            self.entity.void();
        }
        self.entity.direct_messages.fetch_sub(1, Ordering::SeqCst);
    }

    pub(crate) fn grow(&mut self, bytes: usize) {
        self.bytes += bytes;
        self.entity.bytes.add(bytes);
        self.entity.term.host.health.figures.queued_bytes.add(bytes);
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        if let Some(span) = &self.span {
            span.in_scope(spans::note_failure);
        }
        self.end_direct();

        self.entity.term.host.health.figures.queued_bytes.subtract(self.bytes);
        self.entity.bytes.subtract(self.bytes);
        if self.is_wake {
            self.entity.is_waking.store(false, Ordering::SeqCst);
        }
        self.entity.jobs.fetch_sub(1, Ordering::SeqCst);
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
    pub(crate) const fn new(caller: ReplyTo<Shard>) -> Self {
        Self { caller: Some(Caller::OfShard(caller)), is_committing: false }
    }

    /// For a part of the host itself.
    pub(crate) fn channel() -> (Self, oneshot::Receiver<Answer>) {
        let (caller, answer) = oneshot::channel();
        (Self { caller: Some(Caller::OfHost(caller)), is_committing: false }, answer)
    }

    pub(crate) const fn none() -> Self {
        Self { caller: None, is_committing: false }
    }

    /// Whether its caller has not given up. A timer has none that could.
    pub(crate) fn is_awaited(&self) -> bool {
        match &self.caller {
            Some(Caller::OfShard(caller)) => caller.is_waiting(),
            Some(Caller::OfHost(caller)) => !caller.is_closed(),
            None => true,
        }
    }

    pub(crate) fn answer(mut self, answer: Answer) {
        self.tell(answer);
    }

    /// While it is committing, dropping it tells the caller that the outcome is unknown.
    pub(crate) const fn set_committing(&mut self, is_committing: bool) {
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
    pub(crate) work: Work,
    pub(crate) responder: Responder,
    /// For a nested call, this has the responder. Boxed, because a job is moved many times.
    pub(crate) listed: Option<Box<ListedCall>>,
    /// Whether the entity had other jobs when it got this one.
    pub(crate) was_queued: bool,
    pub(crate) ticket: Ticket,
}

pub(crate) enum Work {
    Call(Attempt),
    /// Handle the timers that are due.
    Wake,
    /// The same, when it is the turn of a timer that needs care.
    WakeInTurn,
    /// Reply with the record, for an operator.
    Show,
    /// Delete the record, for an operator.
    Delete,
    /// A call with an id of its caller.
    Once(Box<Once>),
    /// Handle these stored messages.
    Deliver(Delivery),
    /// Store the state in this version, or in a later one.
    Migrate(u32),
}

impl Work {
    /// Whether it runs code of the program.
    pub(crate) const fn has_handler(&self) -> bool {
        !matches!(self, Self::Show | Self::Delete)
    }
}

/// A call with an id of its caller.
pub(crate) struct Once {
    pub(crate) id: String,
    pub(crate) body: Vec<u8>,
}

/// Messages to one entity.
pub(crate) struct Delivery {
    /// The term in which they were read.
    pub(crate) term: Arc<Term>,
    /// Its revision when the read began.
    pub(crate) revision: u64,
    /// Whether it is one message that needs care.
    pub(crate) needs_care: bool,
    /// Whether rows before or between them wait for a retry or an operator.
    pub(crate) has_held_rows: bool,
    /// Set if it is one message that was not read.
    pub(crate) direct: Option<Arc<Direct>>,
    /// In the order of the keys of their rows.
    pub(crate) messages: Vec<(Vec<u8>, StoredMessage)>,
    pub(crate) bytes: usize,
}

/// What an entity has made of a job. It counts once the store has accepted the term's epoch.
pub(crate) struct Outcome {
    pub(crate) ticket: Ticket,
    pub(crate) responder: Responder,
    pub(crate) answer: Answer,
    pub(crate) change: Option<Change>,
    pub(crate) events: Vec<Event>,
    /// Those to the outbox. The committer gives events their keys.
    pub(crate) writes: Vec<Write>,
    /// Those of its messages that have left already.
    pub(crate) early: Vec<Arc<Early>>,
    /// How many count as the entity's [`late_messages`](ActiveEntity::late_messages).
    pub(crate) late_messages: u32,
}

impl Outcome {
    /// One that changes nothing.
    pub(crate) const fn new(ticket: Ticket, responder: Responder, answer: Answer) -> Self {
        Self {
            ticket,
            responder,
            answer,
            change: None,
            events: Vec::new(),
            writes: Vec::new(),
            early: Vec::new(),
            late_messages: 0,
        }
    }

    /// Its direct message, with the write that deletes that or stores its failure.
    pub(crate) fn direct(&self) -> Option<(&Direct, Option<&Write>)> {
        let direct = self.ticket.direct()?;
        Some((direct, self.writes.last().filter(|write| direct.is_ended_by(write))))
    }

    /// Replies, and has the events published.
    pub(crate) fn release(self) {
        let Self { mut ticket, responder, answer, events, .. } = self;
        drop(ticket.span.take());
        ticket.end_direct();
        if !events.is_empty() {
            let term = ticket.entity.term.clone();
            // Fails only when the host ends.
            let _ended = term.channels.announcer.send((events, ticket));
        }
        responder.answer(answer);
    }
}

/// About what these writes take in memory.
pub(crate) fn bytes_of(writes: &[Write]) -> usize {
    let bytes = |write: &Write| {
        size_of::<Write>() + write.key.len() + write.value.as_ref().map_or(0, |value| value.len())
    };
    writes.iter().map(bytes).sum()
}

/// About what a job takes besides its request and its reply.
const JOB_BYTES: usize = 512;
