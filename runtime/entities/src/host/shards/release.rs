//! Gives a shard up in order, so that its next owner need not take [care](crate::host::terms::care), and repeats no effect.
//!
//! Calls must not wait for an attempt of an effect. So the release puts the row of a running attempt off until its timeout, or
//! until this node has left. The attempt goes on here, and its outcome goes to the next owner. Only the last host keeps its shard
//! until the attempts have ended.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use regatta::server::{LocalOnly, ServerOptions};
use regatta::{Context, ExitReason, Next, ReplyTo, Server, ServerRef};
use tokio::sync::Notify;

use super::shard::{Notice, Shard};
use crate::host::terms::term::Term;
use crate::store::Table;
use crate::time::{sleep, unix_us_in};

/// What a shard that closes and its releaser tell each other.
#[derive(Default)]
pub(crate) struct Release {
    /// The entities of the shard have no jobs, or have had their time.
    pub(crate) drained: Notify,
    is_done: AtomicBool,
}

impl Release {
    pub(crate) fn begin(term: &Arc<Term>, shard: ServerRef<Shard>) -> Arc<Self> {
        term.close();
        let release = Arc::<Self>::default();
        let runtime = &term.host.runtime;
        let label = Some(format!("releaser of shard {} of {}", term.shard, term.host.kind));
        let releaser = Releaser { term: term.clone(), release: release.clone(), shard };
        let pid = runtime
            .spawn_server::<Releaser>(ServerOptions { label, ..ServerOptions::default() }, releaser)
            .pid();

        // A new process has room in its mailbox.
        let _sent = runtime.try_cast(&ServerRef::<Releaser>::from_pid(pid), ());
        release
    }

    /// Whether the shard may end.
    pub(crate) fn is_done(&self) -> bool {
        self.is_done.load(Ordering::SeqCst)
    }
}

/// It is a server, because a node that leaves waits for the handlers of its servers.
struct Releaser {
    term: Arc<Term>,
    release: Arc<Release>,
    shard: ServerRef<Shard>,
}

impl Server for Releaser {
    type Args = Self;
    type Call = ();
    type Reply = ();
    type Cast = ();

    const HAS_SPANS: bool = false;

    async fn init(releaser: Self, _: &mut Context) -> Result<Self, ExitReason> {
        Ok(releaser)
    }

    async fn call(&mut self, (): (), _: ReplyTo<Self>, _: &mut Context) -> Next {
        Next::Continue
    }

    async fn cast(&mut self, (): (), ctx: &mut Context) -> Next {
        let term = &self.term;
        let host = &term.host;
        let mut may_release = pin!(self.until_releasable());
        tokio::select! {
            biased;
            () = &mut may_release => {}
            () = self.until_leaving_for_a_while() => {
                // The deadline may come before the release, and no other host may outlive this one.
                note_departure(term).await;
                may_release.await;
            }
        }

        tokio::select! {
            biased;
            () = commit_release(term) => {}
            () = sleep(&host.runtime, COMMIT_WITHIN) => {}
        }
        self.release.is_done.store(true, Ordering::SeqCst);
        let _closes_by_itself = ctx.cast(&self.shard, LocalOnly(Notice::Close)).await;

        self.until(|| term.attempts.lock().values().all(|attempt| attempt.moved_to.is_none())).await;
        Next::Stop(ExitReason::Normal)
    }
}

impl Releaser {
    async fn until_releasable(&self) {
        let term = &self.term;
        tokio::select! {
            biased;
            () = self.release.drained.notified() => {}
            () = self.until(|| term.is_over()) => {}
        }
        self.until(|| term.is_over() || term.attempts.lock().is_empty() || term.host.has_other_hosts()).await;
    }

    async fn until_leaving_for_a_while(&self) {
        let host = &self.term.host;
        self.until(|| host.node.time_to_leave().is_some()).await;
        sleep(&host.runtime, NOTE_AFTER).await;
    }

    async fn until(&self, holds: impl Fn() -> bool) {
        while !holds() {
            sleep(&self.term.host.runtime, LOOK_EVERY).await;
        }
    }
}

/// An operator may have ended it.
impl Drop for Releaser {
    fn drop(&mut self) {
        self.release.is_done.store(true, Ordering::SeqCst);
    }
}

async fn note_departure(term: &Arc<Term>) {
    if let Some(owner) = &mut term.notes.lock().owner {
        owner.succession.note_departure();
    }
    tokio::select! {
        biased;
        _ = term.commit_record(Vec::new()) => {}
        () = sleep(&term.host.runtime, COMMIT_WITHIN) => {}
    }
}

async fn commit_release(term: &Arc<Term>) {
    let _edit = term.edits.write().await;
    if let Some(owner) = &mut term.notes.lock().owner {
        owner.has_released = true;
    }

    let host = &term.host;
    let time_to_leave = host.node.time_to_leave().unwrap_or(Duration::MAX);
    let mut writes = Vec::new();
    for (key, attempt) in &mut *term.attempts.lock() {
        let runs_for = attempt.ends.saturating_duration_since(host.now()).min(time_to_leave);
        let due_us = unix_us_in(&host.runtime, PUT_OFF_MAX.min(runs_for + OUTCOME_TIME));
        let moved = attempt.effect.key(attempt.name, due_us);
        if moved != *key {
            writes.push(term.write(Table::Effects, key.clone(), None));
            writes.push(term.write(Table::Effects, moved.clone(), Some(attempt.effect.encode())));
        }
        // Also if the commit fails, because it may take effect. Otherwise the next owner finds no such row, and tries again.
        attempt.moved_to = Some(moved);
    }
    term.commit_record(writes).await;
}

/// Short against an attempt of an effect.
const LOOK_EVERY: Duration = Duration::from_millis(20);
/// Most shards are released by then, and need no second commit.
const NOTE_AFTER: Duration = Duration::from_millis(100);
/// Callers wait for this, and a release that is lost only makes the next owner take care.
const COMMIT_WITHIN: Duration = Duration::from_secs(1);
/// For the outcome of an attempt to reach the next owner, which may not have the shard yet.
pub(crate) const OUTCOME_TIME: Duration = Duration::from_secs(5);
/// Below twice the longest pause of an effect. The next owner would take a later time for that of a clock that is ahead.
const PUT_OFF_MAX: Duration = Duration::from_secs(100);
