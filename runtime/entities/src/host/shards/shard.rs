//! The server that holds the confirmed name of a shard. It starts and stops entities, and hands them their jobs.
//!
//! It never waits. While it has no term, it tells callers so, and they wait on their own nodes.

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use indexmap::IndexMap;
use parking_lot::Mutex;
use regatta::server::{Codec, LocalOnly, ServerOptions};
use regatta::{Context, ExitReason, Next, Pid, ReplyTo, Server, ServerRef, sometimes};
use tokio::sync::oneshot;

use super::opener::{Claims, Opener, PAUSE_MIN};
use super::release::Release;
use crate::host::Host;
use crate::host::handlers::activation::{Activate, Activation};
use crate::host::health::blockers::Blockers;
use crate::host::health::findings::Concern;
use crate::host::terms::job::{ActiveEntity, Job, Once, Refusal, Responder, Ticket, Work};
use crate::host::terms::term::Term;
use crate::host::terms::waiters::ListedCall;
use crate::placement::{shard_name, shard_of};
use crate::protocol::{Answer, Ask, Place, is_key};

pub(crate) struct Shard {
    host: Arc<Host>,
    number: u32,
    activate: Activate,
    term: Option<Arc<Term>>,
    has_had_term: bool,
    /// Its order does not depend on the hashes, so a simulation repeats.
    entities: IndexMap<Arc<str>, Slot>,
    /// Where the search for an entity to stop goes on.
    hand: usize,
    /// Once it closes: when it ends, even if entities have jobs.
    closes_by: Option<Instant>,
    release: Option<Arc<Release>>,
    /// The keys that take no jobs, each for as long as its holder exists.
    held: Vec<(String, Weak<()>)>,
}

struct Slot {
    entity: Arc<ActiveEntity>,
    pid: Pid,
    /// The sweeps since it had a job.
    idle_sweeps: u8,
}

/// What the other processes of the host tell a shard.
#[derive(Clone)]
pub(crate) enum Notice {
    Opened(Arc<Term>),
    Ended,
    /// A timer of this key is due.
    Wake(String),
    /// Behind a lock, because notices are cloned.
    KeyRequest(Arc<Mutex<Option<KeyRequest>>>),
    Sweep,
    /// Take no more calls, finish the others, and end.
    Close,
}

/// What an operator or the reader of inboxes wants of a key.
pub(crate) enum KeyRequest {
    /// Its process, if it is in memory.
    Find(String, oneshot::Sender<Option<(Pid, Arc<ActiveEntity>)>>),
    Work(String, Work, Responder),
    /// Keeps jobs from the entity, and stops it once it has none. Then only the store has its state.
    Hold(String, Hold),
}

pub(crate) struct Hold {
    pub(crate) holder: Weak<()>,
    /// Whether to kill a process that still has jobs.
    pub(crate) kills: bool,
    /// Gets whether the entity is held and has stopped.
    pub(crate) is_held: oneshot::Sender<bool>,
}

impl Server for Shard {
    type Args = (Opener, Activate);
    type Call = Ask;
    type Reply = Answer;
    type Cast = LocalOnly<Notice>;

    const CODEC: Codec = Codec::Postcard;
    const HAS_SPANS: bool = false;

    async fn init((opener, activate): Self::Args, ctx: &mut Context) -> Result<Self, ExitReason> {
        let host = opener.host.clone();
        let number = opener.shard;
        let pid = ctx.pid();
        ctx.spawn_link(move |ctx| keep_open(ctx, opener, pid));
        ctx.cast_self_every::<Self>(LocalOnly(Notice::Sweep), host.settings.idle_timeout / u32::from(SWEEPS));
        Ok(Self {
            host,
            number,
            activate,
            term: None,
            has_had_term: false,
            entities: IndexMap::new(),
            hand: 0,
            closes_by: None,
            release: None,
            held: Vec::new(),
        })
    }

    async fn call(&mut self, ask: Ask, caller: ReplyTo<Self>, ctx: &mut Context) -> Next {
        let (key, work, from) = match ask {
            Ask::Call { key, attempt } => (key, Work::Call(attempt), None),
            Ask::Nested { key, attempt, from } => (key, Work::Call(attempt), Some(from)),
            Ask::Once { key, id, body } => (key, Work::Once(Box::new(Once { id, body })), None),
            Ask::Migrate { key, version } => (key, Work::Migrate(version), None),
        };
        self.host.health.figures.calls.add(1);
        self.dispatch(&key, work, from, Responder::new(caller), ctx).await;
        Next::Continue
    }

    async fn cast(&mut self, LocalOnly(notice): Self::Cast, ctx: &mut Context) -> Next {
        match notice {
            Notice::Opened(term) => {
                // A timer may have been due when the previous term ended.
                if std::mem::replace(&mut self.has_had_term, true) {
                    self.host.terms.alarm.notify_one();
                }
                self.end_term();
                term.server.get_or_init(|| ctx.pid());
                self.host.terms.insert(&term);
                self.term = Some(term);
                self.host.outbox.iter().for_each(|outbox| outbox.sweep.notify_one());
            }
            Notice::Ended => self.end_term(),
            Notice::Wake(key) => self.dispatch(&key, Work::Wake, None, Responder::none(), ctx).await,
            Notice::KeyRequest(request) => {
                let request = request.lock().take();
                self.run(request, ctx).await;
            }
            Notice::Sweep => self.sweep(),
            Notice::Close => return self.close(ctx),
        }
        Next::Continue
    }
}

impl Shard {
    /// That of this node.
    pub(crate) fn named(host: &Host, number: u32) -> ServerRef<Self> {
        ServerRef::named(shard_name(host.kind, number)).expect("a kind and a number make a name")
    }

    /// Returns whether this node has the shard of the request's key.
    pub(crate) async fn send(host: &Host, request: KeyRequest) -> bool {
        let (KeyRequest::Find(key, _) | KeyRequest::Work(key, ..) | KeyRequest::Hold(key, _)) = &request;
        let shard = Self::named(host, shard_of(key, host.layout.shards));
        let notice = Notice::KeyRequest(Arc::new(Mutex::new(Some(request))));
        host.runtime.cast(&shard, LocalOnly(notice)).await.is_ok()
    }

    /// Does what [`send`](Self::send) does for the shard of a term, but drops the request if the mailbox is full.
    pub(crate) fn try_send(term: &Term, request: KeyRequest) {
        let Some(server) = term.server.get() else { return };
        let notice = Notice::KeyRequest(Arc::new(Mutex::new(Some(request))));
        let _dropped = term.host.runtime.try_cast(&ServerRef::<Self>::from_pid(*server), LocalOnly(notice));
    }

    async fn run(&mut self, request: Option<KeyRequest>, ctx: &mut Context) {
        match request {
            Some(KeyRequest::Find(key, found)) => {
                // The slot of a killed process stays until the next call or sweep.
                let slot = self.entities.get(&*key).filter(|slot| self.host.runtime.is_alive(slot.pid));
                let _gone = found.send(slot.map(|slot| (slot.pid, slot.entity.clone())));
            }
            Some(KeyRequest::Work(key, work, responder)) => {
                self.dispatch(&key, work, None, responder, ctx).await;
            }
            Some(KeyRequest::Hold(key, Hold { holder, kills, is_held })) => {
                let _gone = is_held.send(self.hold(key, holder, kills));
            }
            None => {}
        }
    }

    fn hold(&mut self, key: String, holder: Weak<()>, kills: bool) -> bool {
        self.held.retain(|(_, holder)| holder.strong_count() > 0);
        let index = self.entities.get_index_of(&*key);
        match self.held.iter().find(|(held, _)| *held == key) {
            Some((_, other)) if !other.ptr_eq(&holder) => return false,
            Some(_) => {}
            None => self.held.push((key, holder)),
        }

        let Some(index) = index else { return true };
        let slot = &self.entities[index];
        if slot.entity.jobs() == 0 {
            self.stop(index);
            return true;
        }
        if kills {
            self.host.runtime.kill(slot.pid);
        }
        false
    }

    async fn dispatch(
        &mut self,
        key: &str,
        work: Work,
        from: Option<Box<Place>>,
        responder: Responder,
        ctx: &mut Context,
    ) {
        if work.has_handler()
            && let Some(reason) = Blockers::refusal(&self.host, key)
        {
            self.host.health.figures.failures.add(1);
            return responder.answer(Answer::Failed(reason));
        }
        let index = match self.admit(key, &work) {
            Ok(index) => index,
            Err(answer) => return responder.answer(answer),
        };

        let slot = &mut self.entities[index];
        slot.idle_sweeps = 0;
        let was_queued = slot.entity.jobs() > 0;
        let ticket = match &work {
            Work::Call(_) | Work::Once(_)
                if slot.entity.bytes() >= self.host.settings.queued_bytes_max / ENTITY_SHARE =>
            {
                let text = format!(
                    "{} has {} calls under way, and takes no more",
                    self.host.describe(key),
                    slot.entity.jobs()
                );
                self.host.health.note_incident_of(key, Concern::Flooded, text);
                return responder.answer(self.overloaded());
            }
            Work::Call(attempt) => {
                let from_bytes = from.as_ref().map_or(0, |from| from.kind.len() + from.key.len());
                Some(Ticket::new(&slot.entity, attempt.body.len() + from_bytes))
            }
            Work::Wake => Ticket::of_wake(&slot.entity),
            Work::Once(once) => Some(Ticket::new(&slot.entity, once.id.len() + once.body.len())),
            Work::Deliver(delivery) => Some(Ticket::new(&slot.entity, delivery.bytes)),
            Work::WakeInTurn | Work::Show | Work::Delete | Work::Migrate(_) => {
                Some(Ticket::new(&slot.entity, 0))
            }
        };
        let Some(ticket) = ticket else { return };

        let (responder, listed) = match (&work, from) {
            (Work::Call(attempt), Some(from)) => (
                Responder::none(),
                Some(Box::new(ListedCall::new(&slot.entity, *from, attempt.id, responder))),
            ),
            _ => (responder, None),
        };
        let job = LocalOnly(Job { work, responder, listed, was_queued, ticket });

        // An operator may have killed the process. The job has told its caller to try again.
        let sent = ctx.cast(&ServerRef::<Activation>::from_pid(slot.pid), job).await;
        if sent.is_err() && slot.entity.jobs() == 0 {
            self.stop(index);
        }
    }

    /// The index of the entity with this key, which is started if need be.
    fn admit(&mut self, key: &str, work: &Work) -> Result<usize, Answer> {
        let is_open = self.closes_by.is_none() && self.term.as_ref().is_some_and(|term| !term.is_over());
        if !is_open {
            return Err(self
                .host
                .health
                .findings
                .text(Concern::Writes)
                .map_or(Answer::Moving, Answer::Store));
        }
        if self.held.iter().any(|(held, holder)| held == key && holder.strong_count() > 0) {
            return Err(Answer::Moving);
        }
        // The reader of inboxes has a separate bound, so a flood of calls does not keep messages out.
        let is_full = self.host.health.figures.queued_bytes.value() >= self.host.settings.queued_bytes_max;
        if is_full && !matches!(work, Work::Deliver(_)) {
            return Err(self.overloaded());
        }
        if let Some((index, _, slot)) = self.entities.get_full(key) {
            let has_jobs = slot.entity.jobs() > 0;
            match slot.entity.refusal() {
                None => return Ok(index),
                Some(Refusal::Store { reason, at }) if has_jobs || self.host.now() < *at + REFUSED_PAUSE => {
                    return Err(Answer::Store(reason.clone()));
                }
                // After this answer, the reader of inboxes tries again soon.
                Some(Refusal::Void) if has_jobs && matches!(work, Work::Deliver(_)) => {
                    return Err(Answer::Overloaded);
                }
                Some(Refusal::Void) if has_jobs => return Err(Answer::Moving),
                Some(_) => self.stop(index),
            }
        }

        // The caller has another number of shards, from nodes that are gone or disagree.
        if !is_key(key) || shard_of(key, self.host.layout.shards) != self.number {
            return Err(Answer::Moving);
        }
        if self.host.health.figures.live.value() >= self.host.settings.entities_max && !self.make_room() {
            return Err(self.overloaded());
        }
        Ok(self.start(key.into()))
    }

    fn overloaded(&self) -> Answer {
        self.host.health.figures.overloaded.add(1);
        Answer::Overloaded
    }

    fn start(&mut self, key: Arc<str>) -> usize {
        let term = self.term.clone().expect("the shard is open");
        let options =
            ServerOptions { label: Some(format!("{}/{key}", self.host.kind)), ..ServerOptions::default() };
        let pid = self.host.runtime.spawn_server::<Activation>(options, (self.activate)()).pid();

        self.host.health.figures.live.add(1);
        let entity = Arc::new(ActiveEntity::new(term, key.clone()));
        self.entities.insert_full(key, Slot { entity, pid, idle_sweeps: 0 }).0
    }

    /// The last entity takes its index.
    fn stop(&mut self, index: usize) {
        let (_, slot) = self.entities.swap_remove_index(index).expect("the index is that of an entity");
        self.host.runtime.exit(slot.pid, ExitReason::Shutdown);
        self.host.health.figures.live.subtract(1);
    }

    /// Stops the entity that has been idle for longest among the next few, if it loses nothing by that. A shard without
    /// entities may always start one, or the others could keep all room to themselves.
    fn make_room(&mut self) -> bool {
        let count = self.entities.len();
        if count == 0 || self.host.store().is_none() {
            return count == 0;
        }

        let next = (0..ROOM_TRIES.min(count)).map(|step| (self.hand + step) % count);
        let idle = next.filter(|index| self.entities[*index].entity.jobs() == 0);
        let oldest = idle.max_by_key(|index| self.entities[*index].idle_sweeps);
        self.hand = (self.hand + ROOM_TRIES) % count;
        oldest.map(|index| self.stop(index)).is_some()
    }

    fn sweep(&mut self) {
        self.held.retain(|(_, holder)| holder.strong_count() > 0);
        for index in (0..self.entities.len()).rev() {
            let slot = &mut self.entities[index];
            slot.idle_sweeps = if slot.entity.jobs() == 0 { slot.idle_sweeps + 1 } else { 0 };
            // The first sweep may come right after a job.
            if slot.idle_sweeps > SWEEPS {
                self.stop(index);
            }
        }
    }

    fn close(&mut self, ctx: &Context) -> Next {
        let now = ctx.runtime().clock().now();
        let closes_by = *self.closes_by.get_or_insert_with(|| {
            ctx.cast_self_every::<Self>(LocalOnly(Notice::Close), CLOSE_LOOK_EVERY);
            now + CLOSE_WITHIN
        });

        let term = self.term.as_ref().filter(|term| !term.is_over() && self.host.store().is_some());
        let release = term.map(|term| {
            &*self.release.get_or_insert_with(|| Release::begin(term, ServerRef::from_pid(ctx.pid())))
        });

        let is_busy = self.entities.values().any(|slot| slot.entity.jobs() > 0);
        sometimes!(is_busy, "a shard is handed over while it has calls");
        if is_busy && now < closes_by {
            return Next::Continue;
        }
        match release {
            Some(release) if !release.is_done() => {
                release.drained.notify_one();
                Next::Continue
            }
            _ => Next::Stop(ExitReason::Shutdown),
        }
    }

    fn end_term(&mut self) {
        let Some(term) = self.term.take() else { return };
        term.end();
        self.host.terms.remove(&term);
        (0..self.entities.len()).rev().for_each(|index| self.stop(index));
    }
}

/// Also when the process is killed.
impl Drop for Shard {
    fn drop(&mut self) {
        self.end_term();
    }
}

/// Gives the shard a term, and another whenever that has ended. It is linked to the shard, so it claims only while that
/// holds the name.
async fn keep_open(ctx: Context, opener: Opener, pid: Pid) -> ExitReason {
    ctx.set_label(format!("opener of shard {} of {}", opener.shard, opener.host.kind));
    if !opener.confirm(pid).await {
        return ExitReason::Shutdown;
    }

    let shard = ServerRef::<Shard>::from_pid(pid);
    let mut claims = Claims::default();
    loop {
        let term = opener.claim(&mut claims).await;
        if ctx.cast(&shard, LocalOnly(Notice::Opened(term.clone()))).await.is_ok() {
            term.ended().await;
        }
        // If its mailbox is full, the next term tells the shard.
        let _full = ctx.cast(&shard, LocalOnly(Notice::Ended)).await;
        opener.pause(PAUSE_MIN).await;
    }
}

/// Sweeps in one idle timeout.
const SWEEPS: u8 = 4;
/// One entity that is stuck may fill one of so many parts of the host's queue.
const ENTITY_SHARE: u64 = 16;
/// How long a key that the store has refused is not tried again, so that it does not slow every batch.
const REFUSED_PAUSE: Duration = Duration::from_millis(500);
/// The oldest of so many is old enough, and the search stays short.
const ROOM_TRIES: usize = 8;
/// Half of the time that a caller has by default, so the calls that wait for the next owner still succeed.
const CLOSE_WITHIN: Duration = Duration::from_secs(5);
/// About one commit.
const CLOSE_LOOK_EVERY: Duration = Duration::from_millis(2);
