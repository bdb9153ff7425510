//! A request on its way through a host, and the entity that it belongs to.

use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use regatta::ReplyTo;
use tokio::sync::oneshot;
use tracing::Span;

use super::spans;
use super::term::Term;
use super::waiters::ListedCall;
use crate::entity::Event;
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
    refusal: OnceLock<Box<Refused>>,
}

/// The store has refused a change of an entity, so its state in memory counts for nothing.
pub(crate) struct Refused {
    pub(crate) reason: String,
    pub(crate) at: Instant,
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
            refusal: OnceLock::new(),
        }
    }

    /// Commits these after all earlier outcomes of the entity. Returns whether the store has accepted all of that.
    pub(crate) async fn commit(self: &Arc<Self>, change: Option<Change>, writes: Vec<Write>) -> bool {
        self.uncommitted.fetch_add(change.is_some().into(), Ordering::SeqCst);
        self.uncommitted_rows.add(writes.len());
        let (responder, answer) = Responder::channel();
        let outcome = Outcome {
            ticket: Ticket::new(self, bytes_of(&writes)),
            responder,
            answer: Answer::Reply(Vec::new()),
            change,
            events: Vec::new(),
            writes,
        };
        self.term.channels.committer.send(outcome).is_ok() && matches!(answer.await, Ok(Answer::Reply(_)))
    }

    /// Waits for the commit of all earlier outcomes of the entity. Returns whether the store has accepted them.
    pub(crate) async fn flush(self: &Arc<Self>) -> bool {
        self.commit(None, Vec::new()).await
    }

    pub(crate) fn refuse_changes(&self, reason: String, at: Instant) {
        self.refusal.get_or_init(|| Box::new(Refused { reason, at }));
    }

    pub(crate) fn refusal(&self) -> Option<&Refused> {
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
}

impl Ticket {
    pub(crate) fn new(entity: &Arc<ActiveEntity>, bytes: usize) -> Self {
        entity.jobs.fetch_add(1, Ordering::SeqCst);
        let mut ticket = Self { entity: entity.clone(), bytes: 0, is_wake: false, job: 0, span: None };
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

/// Stored messages to one entity.
pub(crate) struct Delivery {
    /// The term in which they were read.
    pub(crate) term: Arc<Term>,
    /// Its revision when the read began.
    pub(crate) revision: u64,
    /// Whether it is one message that needs care.
    pub(crate) needs_care: bool,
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
}

impl Outcome {
    /// Replies, and has the events published.
    pub(crate) fn release(self) {
        let Self { mut ticket, responder, answer, events, .. } = self;
        drop(ticket.span.take());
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
