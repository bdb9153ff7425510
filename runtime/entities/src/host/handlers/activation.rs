//! The process of one entity: loads it, and passes the outcome of each job on.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::{BoxFuture, OptionFuture, join};
use regatta::instrument::entities::Commit;
use regatta::server::LocalOnly;
use regatta::{Context, ExitReason, Next, ReplyTo, Server};
use tracing::Instrument;

use super::failure::failure;
use super::known_ids::KnownIds;
use super::live::{Live, Step};
use super::recording;
use super::timers::{TIMER_RETRY, wake};
use crate::entity::Durable;
use crate::host::health::findings::Concern;
use crate::host::health::usage::Usage;
use crate::host::messages::direct::send_with_early_messages;
use crate::host::terms::job::{ActiveEntity, Job, Outcome, Responder, Ticket, Work, bytes_of};
use crate::host::terms::spans::{self, Activity};
use crate::host::terms::waiters::ListedCall;
use crate::protocol::Answer;
use crate::record::Record;
use crate::store::Change;
use crate::time::unix_us_in;

/// An entity of any type, as a server.
pub(crate) struct Activation(Box<dyn Handler>);

/// Creates the activation of an entity that is not loaded yet.
pub(crate) type Activate = fn() -> Activation;

pub(crate) fn activate<E: Durable>() -> Activation {
    Activation(Box::new(Activated::<E> { live: None, usage: Usage::default(), call_time: Duration::ZERO }))
}

impl Server for Activation {
    type Args = Self;
    type Call = ();
    type Reply = ();
    type Cast = LocalOnly<Job>;

    const HAS_SPANS: bool = false;

    async fn init(activation: Self, _: &mut Context) -> Result<Self, ExitReason> {
        Ok(activation)
    }

    async fn call(&mut self, (): (), _: ReplyTo<Self>, _: &mut Context) -> Next {
        Next::Continue
    }

    async fn cast(&mut self, LocalOnly(job): LocalOnly<Job>, ctx: &mut Context) -> Next {
        // A message has its own cause, also if its sender's process has handed it over.
        let cause = ctx.runtime().trace_context().filter(|_| !matches!(job.work, Work::Deliver(_)));
        let handled: BoxFuture<'_, ()> = match cause {
            None => self.0.handle(job),
            Some(cause) => {
                let entity = &job.ticket.entity;
                let span = spans::of(&entity.term.host, &entity.key, Activity::Call, Some(&cause));
                Box::pin(self.0.handle(job).instrument(span))
            }
        };
        handled.await;
        Next::Continue
    }
}

/// The future is boxed, so that an idle entity has no room reserved for it.
trait Handler: Send {
    fn handle(&mut self, job: Job) -> BoxFuture<'_, ()>;
}

struct Activated<E> {
    live: Option<Live<E>>,
    usage: Usage,
    /// The time that calls have taken since the last delivery.
    call_time: Duration,
}

impl<E: Durable> Handler for Activated<E> {
    fn handle(
        &mut self,
        Job { mut work, responder, listed, was_queued, mut ticket }: Job,
    ) -> BoxFuture<'_, ()> {
        recording::job_began(&mut ticket);
        Box::pin(async move {
            let entity = &ticket.entity;
            let host = &entity.term.host;
            if entity.term.is_over() || entity.refusal().is_some() {
                return;
            }
            match listed
                .as_deref()
                .map_or_else(|| Some(!was_queued || responder.is_awaited()), ListedCall::begin)
            {
                Some(true) => {}
                Some(false) => return host.health.figures.abandoned.add(1),
                None => return,
            }

            if let Work::Deliver(delivery) = &mut work
                && let Some(direct) = delivery.direct.take()
            {
                *entity.handling.lock() = Arc::downgrade(&direct);
                ticket.begin_direct(direct);
            }

            let entity = &ticket.entity;
            let host = &entity.term.host;
            let begun = host.now();
            // The block keeps the step out of this future, which must stay small.
            let after_commit = {
                let is_delivery = matches!(work, Work::Deliver(_));
                let stepped = step(&mut self.live, entity, work, self.call_time).await;
                if ticket.direct().is_some() {
                    *entity.handling.lock() = Weak::new();
                }
                let now = host.now();
                host.health.busiest.note(entity, &mut self.usage, begun, now);
                self.call_time = if is_delivery { Duration::ZERO } else { self.call_time + (now - begun) };

                // The writes of an entity are committed together, so they must not pile up.
                let rows = stepped.as_ref().map_or(0, |step| step.writes.len() as u64);
                let earlier_rows = entity.uncommitted_rows.value();
                let fits = || {
                    earlier_rows + rows <= host.commits.batch_rows.value()
                        && entity.bytes() <= UNCOMMITTED_BYTES_MAX
                };
                if rows == 0 || earlier_rows == 0 || fits() {
                    return conclude(stepped, ticket, responder, listed);
                }
                Box::pin(async move {
                    ticket.entity.flush().await;
                    conclude(stepped, ticket, responder, listed);
                })
            };
            after_commit.await;
        })
    }
}

/// Answers a job, or passes its outcome on.
#[inline]
fn conclude(
    stepped: Result<Step, Answer>,
    ticket: Ticket,
    responder: Responder,
    listed: Option<Box<ListedCall>>,
) {
    let responder = listed.map_or(responder, |listed| listed.end());
    if let Err(answer) = &stepped {
        recording::refused(&ticket, answer);
    }
    match stepped {
        // Nothing is left to commit or to publish.
        Ok(step) if ticket.entity.term.host.store().is_none() && step.events.is_empty() => {
            recording::commit(&ticket, || Commit::Accepted);
            responder.answer(Answer::Reply(step.reply));
        }
        Ok(Step { reply, change, events, writes }) => {
            pass_on(Outcome {
                change,
                events,
                writes,
                ..Outcome::new(ticket, responder, Answer::Reply(reply))
            });
        }
        // It may be due to state that is old, or is never committed.
        Err(answer @ Answer::Failed(_)) => pass_on(Outcome::new(ticket, responder, answer)),
        Err(answer) => {
            spans::note_failure();
            responder.answer(answer);
        }
    }
}

/// What is rare is boxed, which keeps the future of a call small enough for the allocator's fast path.
async fn step<E: Durable>(
    live: &mut Option<Live<E>>,
    entity: &Arc<ActiveEntity>,
    work: Work,
    call_time: Duration,
) -> Result<Step, Answer> {
    let term = &entity.term;
    let host = &term.host;
    // Jobs that were small when the shard took them can have large outcomes.
    if host.health.figures.queued_bytes.value() / 2 > host.settings.queued_bytes_max {
        host.health.figures.overloaded.add(1);
        return Err(Answer::Overloaded);
    }

    let live = match live {
        Some(live) => live,
        None => {
            let (stored, known_ids) = Box::pin(load_for(entity, matches!(work, Work::Once(_)))).await?;
            let mut loaded = match stored {
                None => Live::new(term.floor_us.load(Ordering::SeqCst)),
                Some(bytes) => match Record::decode(&bytes) {
                    Ok(record) => Live::stored(record),
                    Err(_) if matches!(work, Work::Delete) => Live::new(host.runtime.clock().unix_us()),
                    Err(why) => {
                        return unreadable(
                            entity,
                            bytes,
                            &why,
                            !matches!(work, Work::Wake | Work::WakeInTurn),
                        );
                    }
                },
            };
            loaded.known_ids = known_ids;
            recording::loaded(entity, &loaded.record);
            live.insert(loaded)
        }
    };
    match work {
        Work::Call(ref attempt) => live.call(entity, attempt).await,
        Work::Wake => Box::pin(wake(live, entity, false)).await.ok_or(Answer::Moving),
        Work::WakeInTurn => Box::pin(wake(live, entity, true)).await.ok_or(Answer::Moving),
        Work::Show => Ok(Step { reply: live.record.encode(), ..Step::default() }),
        Work::Delete => Ok(live.delete(entity)),
        Work::Once(once) => Box::pin(once.call(live, entity)).await,
        Work::Deliver(delivery) => Box::pin(delivery.handle(live, entity, call_time)).await,
        Work::Migrate(version) => Box::pin(live.migrate(entity, version)).await,
    }
}

/// The entity's record. For a call with an id, it reads the known ids at the same time.
async fn load_for(
    entity: &Arc<ActiveEntity>,
    has_id: bool,
) -> Result<(Option<Vec<u8>>, Option<Box<KnownIds>>), Answer> {
    let needs_ids = has_id && entity.term.host.outbox.is_some();
    let (stored, known_ids) =
        join(load(entity), OptionFuture::from(needs_ids.then(|| KnownIds::read(entity)))).await;

    let stored = stored?;
    *entity.has_record.lock() = Some(stored.is_some());
    Ok((stored, known_ids.transpose()?.map(Box::new)))
}

async fn load(entity: &ActiveEntity) -> Result<Option<Vec<u8>>, Answer> {
    let host = &entity.term.host;
    let Some(store) = host.store() else { return Ok(None) };

    // The commit checks that the key really has no record.
    let handling = entity.handling.lock().upgrade();
    if let Some(direct) =
        handling.filter(|direct| direct.early.as_ref().is_some_and(|early| early.is_to_new_key))
    {
        direct.skips_load.store(true, Ordering::SeqCst);
        return Ok(None);
    }

    let loaded = store.load(host.kind, entity.term.shard, &entity.key).await;
    host.health.note_store(Concern::Reads, loaded).map_err(|error| Answer::Store(error.to_string()))
}

/// Fails a call. Puts a timer off, with the record as it is, so that it does not stay ahead of all others.
fn unreadable(entity: &ActiveEntity, record: Vec<u8>, why: &str, is_call: bool) -> Result<Step, Answer> {
    let reason = failure(entity, &format!("cannot read its record: {why}"));
    if is_call {
        return Err(Answer::Failed(reason));
    }

    entity.term.host.health.note_incident_of(&entity.key, Concern::Timer, reason);
    let due_us = Some(unix_us_in(&entity.term.host.runtime, TIMER_RETRY));
    let change = Change { key: entity.key.clone(), record: Some(record.into()), due_us };
    Ok(Step { change: Some(change), ..Step::default() })
}

fn pass_on(mut outcome: Outcome) {
    let Outcome { ticket, answer, change, events, writes, .. } = &mut outcome;
    let reply_bytes = if let Answer::Reply(reply) = answer { reply.len() } else { 0 };
    let record_bytes =
        change.as_ref().and_then(|change| change.record.as_ref()).map_or(0, |record| record.len());
    ticket.grow(
        reply_bytes
            + record_bytes
            + bytes_of(writes)
            + events.iter().map(|(_, event)| event.len()).sum::<usize>(),
    );

    let entity = &ticket.entity;
    let host = &entity.term.host;
    let settings = &host.settings;
    let uncommitted = entity.uncommitted.fetch_add(change.is_some().into(), Ordering::SeqCst);
    entity.uncommitted_rows.add(writes.len());
    let reads_on_lease = settings.reads_on_lease
        && change.is_none()
        && writes.is_empty()
        && uncommitted == 0
        && entity.if_unverified().is_none()
        && !host.health.findings.has(Concern::Rival)
        && host.node.has_lease();
    if settings.store.is_none() || reads_on_lease {
        recording::commit(ticket, || Commit::Accepted);
        return outcome.release();
    }

    ticket.span = spans::commit(host);
    send_with_early_messages(outcome);
}

/// Twice the bytes of a batch, because this also counts the calls in the entity's queue.
const UNCOMMITTED_BYTES_MAX: u64 = 8 << 20;
