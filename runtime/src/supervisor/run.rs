//! The supervisor's process: a server whose state is its children.

use std::fmt::Display;
use std::time::Duration;

use regatta_proto::id::Pid;
use regatta_proto::reason::ExitReason;
use regatta_text::name_text;
use serde::{Deserialize, Serialize};

use super::children::{Child, Children, Key};
use super::control::{ChildCounts, ChildError, ChildInfo, ChildState, SupervisorReply, SupervisorRequest};
use super::intensity::Intensity;
use super::spec::{ChildKind, ChildSpec, Restart, Shutdown, Strategy, SupervisorSpec};
use super::stopping::{StoppingChild, StoppingChildren};
use super::strategy::{self, Plan};
use crate::actor::cell::{IS_SUPERVISOR, STOP};
use crate::actor::{Context, ProcessHandle, Received, foreign};
use crate::server::{LocalOnly, Next, ReplyTo, Server, StartError, StartFailure, Wait};

/// A process that starts other processes and restarts them when they end.
///
/// Start it like any other [`Server`], with a [`SupervisorSpec`]. The start returns after all its children
/// have started.
///
/// ```
/// use regatta::supervisor::{ChildSpec, Strategy, Supervisor, SupervisorSpec};
/// use regatta::{ExitReason, Runtime};
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let rt = Runtime::new();
/// let worker = ChildSpec::process("worker", |mut ctx| {
///     // The supervisor waits for this part, but not for the first poll of the future.
///     ctx.register("worker").expect("the previous worker has ended");
///     async move {
///         let _order = ctx.recv().await;
///         panic!("out of order");
///     }
/// });
/// let spec = SupervisorSpec::new(Strategy::OneForOne).child(worker);
/// let supervisor = rt.start::<Supervisor>(spec).await?;
/// let before = rt.whereis("worker").and_then(|pid| rt.process(pid)).expect("it runs");
/// before.kill();
/// before.join().await;
/// // The supervisor has heard of it before it hears of this.
/// let after = supervisor.which_children(&rt).await?[0].pid();
/// assert!(after.is_some_and(|after| after != before.pid()));
/// rt.stop(&supervisor, ExitReason::Shutdown).await?;
/// assert_eq!(rt.process_count(), 0);
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct Supervisor {
    strategy: Strategy,
    intensity: Intensity,
    children: Children,
    /// Why it gives up, once it does.
    failure: Option<String>,
    /// Its own process, from the end of `init` until the end of `terminate`.
    running: Option<ProcessHandle>,
}

/// A supervisor sends this to itself, to try a failed start again.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct RetryStart {
    key: Key,
    /// The child's count of waits then. A timer that has fired cannot be cancelled, so an earlier wait may still send this.
    waits: u64,
}

impl Server for Supervisor {
    type Args = SupervisorSpec;
    type Call = SupervisorRequest;
    type Reply = SupervisorReply;
    type Cast = RetryStart;

    async fn init(spec: SupervisorSpec, ctx: &mut Context) -> Result<Self, ExitReason> {
        ctx.trap_exit(true);
        ctx.cell().set(IS_SUPERVISOR);
        let SupervisorSpec { strategy, restarts_max, within, children } = spec;
        let mut this = Self {
            strategy,
            intensity: Intensity::new(restarts_max, within),
            children: Children::new(strategy != Strategy::Dynamic),
            failure: None,
            running: None,
        };
        let failed = |id: &str, error: &dyn Display| {
            ExitReason::custom(format!("child {id:?} did not start: {error}"))
        };
        let mut keys = Vec::new();
        for child in children {
            if let Some(key) = this.children.by_id(&child.id) {
                return Err(failed(&child.id, &this.present(key)));
            }
            keys.push(this.children.add(child));
        }
        if let Err((key, error)) = this.start_in_order(keys, ctx).await {
            this.stop_all(ctx).await;
            let id = this.children.find(key).map_or("", |child| &child.spec.id);
            return Err(failed(id, &error));
        }
        this.running = Some(ProcessHandle { cell: ctx.cell().clone() });
        Ok(this)
    }

    async fn call(&mut self, request: SupervisorRequest, caller: ReplyTo<Self>, ctx: &mut Context) -> Next {
        let reply = match request {
            SupervisorRequest::WhichChildren => {
                let now = ctx.runtime().clock().now();
                Ok(SupervisorReply::Children(
                    self.children.iter().map(|(_, child)| ChildInfo::of(child, now)).collect(),
                ))
            }
            SupervisorRequest::CountChildren => Ok(SupervisorReply::Counts(self.counts())),
            SupervisorRequest::StartChild(LocalOnly(spec)) => {
                self.start_new(spec, ctx).await.map(SupervisorReply::Started)
            }
            SupervisorRequest::RestartChild(id) => self.restart(&id, ctx).await.map(SupervisorReply::Started),
            SupervisorRequest::TerminateChild(id) => match self.children.by_id(&id) {
                Some(key) => Ok(self.terminate_child(key, ctx).await),
                None => Err(ChildError::NotFound),
            },
            SupervisorRequest::TerminateChildPid(pid) => match self.children.by_pid(pid) {
                Some(key) => Ok(self.terminate_child(key, ctx).await),
                None => Err(ChildError::NotFound),
            },
            SupervisorRequest::DeleteChild(id) => self.delete(&id).map(|()| SupervisorReply::Done),
        };
        caller.reply(reply.unwrap_or_else(SupervisorReply::Failed));
        Next::Continue
    }

    async fn cast(&mut self, RetryStart { key, waits }: RetryStart, ctx: &mut Context) -> Next {
        if self.children.find(key).is_some_and(|child| child.waits != waits) {
            return Next::Continue;
        }
        match self.children.find_mut(key).map(|child| (child.retry.take(), child.state)) {
            // A failed start may have sent this while the timer of an earlier wait still runs.
            Some((Some(timer), _)) => drop(ctx.runtime().cancel_timer(timer)),
            Some((None, ChildState::Restarting)) => return self.ended(key, &FAILED, true, ctx).await,
            // It was stopped, started or deleted in the meantime. Others may still wait behind it.
            _ => {}
        }
        if !self.has_order()
            && let Some(next) = self.take_over(key, ctx).await
        {
            return next;
        }
        self.start_or_retry(self.waiting(key), ctx).await
    }

    async fn info(&mut self, received: Received, ctx: &mut Context) -> Next {
        let Received::Exit { from, reason } = received else { return Next::Continue };
        let Some(key) = self.children.by_pid(from) else { return Next::Continue };
        self.children.set(key, ChildState::Stopped);
        if let Some(child) = self.children.find(key)
            && !reason.is_orderly()
        {
            tracing::warn!(supervisor = %ctx.pid(), child = %child.spec.id, pid = %from, %reason, "child ended");
        }
        let has_failed =
            self.children.find(key).is_some_and(|child| child.spec.starter.has_failed(&reason, ctx));
        // A transient child that its node has stopped has not finished its work.
        let reason = if !has_failed && reason == ExitReason::Shutdown { FAILED } else { reason };
        self.ended(key, &reason, has_failed, ctx).await
    }

    async fn terminate(&mut self, _: &ExitReason, ctx: &mut Context) {
        self.stop_all(ctx).await;
        if let Some(failure) = self.failure.take() {
            self.fail_node(failure);
        }
        self.running = None;
    }
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        // A kill skips `terminate`.
        if let Some(cell) = self
            .running
            .as_ref()
            .map(|it| &it.cell)
            .filter(|cell| cell.has(STOP) && !cell.runtime().is_closing())
        {
            self.fail_node(format!("the supervisor {} was killed; restart the node", cell.pid()));
        }
    }
}

impl Supervisor {
    /// Fails the node, unless something can take this supervisor's place.
    fn fail_node(&self, cause: String) {
        let Some(ProcessHandle { cell }) = &self.running else { return };
        let children = self.children.iter().filter_map(|(_, child)| match child.state {
            ChildState::Running(pid) => Some(pid),
            ChildState::Restarting | ChildState::Stopped => None,
        });
        if let Some(node) = cell.runtime().remote()
            && !cell.runtime().is_observed(cell, children)
        {
            node.application_failed(cause);
        }
    }

    /// Restarts what must be restarted after a child has ended or failed to start.
    async fn ended(&mut self, key: Key, reason: &ExitReason, has_failed: bool, ctx: &mut Context) -> Next {
        let (keys, members) = match self.strategy {
            Strategy::OneForOne | Strategy::Dynamic => self.children.member(key),
            Strategy::OneForAll | Strategy::RestForOne => self.children.members(),
        };
        let ended = keys.iter().position(|other| *other == key).expect("the key is that of a child");
        let Plan { stop, forget, start } = strategy::plan(self.strategy, &members, ended, reason);
        if has_failed && !start.is_empty() && !self.intensity.restart(ctx.runtime().clock().now()) {
            let child = self.children.find(key).map_or("", |child| &child.spec.id);
            tracing::error!(supervisor = %ctx.pid(), child, "too many restarts: the supervisor ends");

            let last =
                if *reason == FAILED { "could not start".to_owned() } else { format!("ended with {reason}") };
            self.failure = Some(format!(
                "the supervisor {} has given up after too many restarts: its child `{}` {}; mend the cause, and restart the node",
                ctx.pid(),
                name_text(child),
                name_text(last),
            ));
            return Next::Stop(ExitReason::Shutdown);
        }
        for at in stop {
            self.stop(keys[at], ctx).await;
        }
        for at in forget {
            self.children.remove(keys[at]);
        }
        for at in &start {
            if let Some(child) = self.children.find_mut(keys[*at]) {
                child.restarts += 1;
                child.restarted_at = Some(ctx.runtime().clock().now());
            }
        }
        self.start_or_retry(start.into_iter().map(|at| keys[at]).collect(), ctx).await
    }

    async fn start_or_retry(&mut self, keys: Vec<Key>, ctx: &mut Context) -> Next {
        if let Err((key, error)) = self.start_in_order(keys, ctx).await {
            let child = self.children.find(key).map_or("", |child| &child.spec.id);
            tracing::warn!(supervisor = %ctx.pid(), %child, %error, "restart of a child failed");
            self.children.set(key, ChildState::Restarting);
            // The retry comes after the other entries of the mailbox. It counts as another restart, so that a
            // supervisor does not retry for ever.
            let me = crate::server::ServerRef::<Self>::from_pid(ctx.pid());
            let waits = self.children.find(key).map_or(0, |child| child.waits);
            if ctx.cast(&me, RetryStart { key, waits }).await.is_err() {
                return Next::Stop(ExitReason::Shutdown);
            }
        }
        Next::Continue
    }

    /// Starts children one after the other. If one of them must wait for a node or a name, it is tried again
    /// later, and so are those behind it if the strategy gives them an order.
    ///
    /// # Errors
    /// The first other failure, with its child.
    async fn start_in_order(&mut self, keys: Vec<Key>, ctx: &Context) -> Result<(), (Key, StartError)> {
        let mut keys = keys.into_iter();
        while let Some(key) = keys.next() {
            match self.start(key, ctx).await {
                Ok(_) => {}
                Err(StartFailure { error: StartError::Taken { .. }, wait: Wait::Unbounded })
                    if self.gives_way(key) =>
                {
                    self.children.remove(key);
                }
                Err(failure) if self.may_wait(key, failure.wait, ctx) => {
                    self.start_later(key, failure.error, ctx);
                    if self.has_order() {
                        keys.by_ref().for_each(|behind| self.children.set(behind, ChildState::Restarting));
                    }
                }
                Err(failure) => return Err((key, failure.error)),
            }
        }
        Ok(())
    }

    /// Whether the child still waits, after a start that has not succeeded.
    fn may_wait(&mut self, key: Key, wait: Wait, ctx: &Context) -> bool {
        let wait = if wait == Wait::No && self.may_be_ahead(key) { Wait::Bounded } else { wait };
        let child = self.children.find_mut(key).expect("the key is that of a child");
        let now = ctx.runtime().clock().now();
        match wait {
            Wait::No => false,
            Wait::Bounded => now < *child.bounded_since.get_or_insert(now) + BOUNDED_WAIT,
            Wait::Unbounded => {
                child.bounded_since = None;
                true
            }
        }
    }

    /// Whether the child has waited, and an earlier one still does. Another node stops its children latest first, so the earlier
    /// child, which this one may need, can be on its way out there.
    fn may_be_ahead(&self, key: Key) -> bool {
        let mut earlier = self.children.iter().take_while(|(other, _)| *other < key);
        self.children.find(key).is_some_and(|child| child.awaits.is_some())
            && earlier.any(|(_, child)| child.awaits.is_some())
    }

    fn start_later(&mut self, key: Key, cause: StartError, ctx: &Context) {
        let child = self.children.find_mut(key).expect("the key is that of a child");
        if child.awaits.as_ref() != Some(&cause) {
            let limit_s = child.bounded_since.map(|_| BOUNDED_WAIT.as_secs());
            tracing::warn!(supervisor = %ctx.pid(), child = %child.spec.id, %cause, limit_s, "the child waits to start");
            child.awaits = Some(cause);
        }

        child.waits += 1;
        let retry = RetryStart { key, waits: child.waits };
        let timer = ctx.runtime().cast_when_room::<Self>(AWAY_PAUSE, ctx.cell().clone(), retry);
        if let Some(before) = child.retry.replace(timer) {
            ctx.runtime().cancel_timer(before);
        }
        self.children.set(key, ChildState::Restarting);
    }

    /// The children to start after a wait for the node of `key`: this one, unless it was stopped in the meantime, and
    /// those that wait behind it.
    fn waiting(&self, key: Key) -> Vec<Key> {
        let waits = |child: &Child| child.state == ChildState::Restarting;
        if !self.has_order() {
            return Vec::from_iter(self.children.find(key).is_some_and(waits).then_some(key));
        }
        self.children.iter().filter(|(_, child)| waits(child)).map(|(other, _)| other).collect()
    }

    /// Takes over all free names at once if that of `key` is free. One after the other, each would cost round trips of its own.
    async fn take_over(&mut self, key: Key, ctx: &mut Context) -> Option<Next> {
        let launch = |child: &mut Child| {
            child.retry.is_some() && child.state == ChildState::Restarting && child.launch_early(ctx)
        };
        let first = self.children.find_mut(key).filter(|child| child.state == ChildState::Restarting)?;
        if !first.launch_early(ctx) {
            return None;
        }
        let others = self
            .children
            .iter_mut()
            .filter_map(|(other, child)| (other != key && launch(child)).then_some(other));

        // Each process that was launched must become known, whatever happens to the others.
        let mut next = Next::Continue;
        for key in Vec::from_iter([key].into_iter().chain(others)) {
            let child = self.children.find_mut(key).expect("the key is that of a child");
            child.waits += 1;
            if let Some(timer) = child.retry.take() {
                ctx.runtime().cancel_timer(timer);
            }
            if let stop @ Next::Stop(_) = self.start_or_retry(vec![key], ctx).await {
                next = stop;
            }
        }
        Some(next)
    }

    /// Whether the child ends for good if another process has its name. As a stand-by, a room would return after it was closed.
    fn gives_way(&self, key: Key) -> bool {
        self.strategy == Strategy::Dynamic
            && self.children.find(key).is_some_and(|child| child.spec.restart == Restart::Transient)
    }

    /// Whether children depend on those that were started before them.
    fn has_order(&self) -> bool {
        matches!(self.strategy, Strategy::OneForAll | Strategy::RestForOne)
    }

    async fn start_new(&mut self, spec: ChildSpec, ctx: &Context) -> Result<Pid, ChildError> {
        if let Some(key) = self.children.by_id(&spec.id) {
            return Err(self.present(key));
        }
        let key = self.children.add(spec);
        let started = self.start(key, ctx).await;
        if started.is_err() {
            self.children.remove(key);
        }
        started.map_err(|failure| ChildError::Start(failure.error))
    }

    async fn start(&mut self, key: Key, ctx: &Context) -> Result<Pid, StartFailure> {
        let child = self.children.find_mut(key).expect("the key is that of a child");
        // A panic must not end the other children.
        let started = foreign::catch_async(child.spec.starter.start(ctx)).await;
        let pid = started.unwrap_or_else(|panic| Err(StartError::Init(ExitReason::Panic(panic)).into()))?;
        self.children.set(key, ChildState::Running(pid));
        Ok(pid)
    }

    async fn restart(&mut self, id: &str, ctx: &Context) -> Result<Pid, ChildError> {
        let key = self.children.by_id(id).ok_or(ChildError::NotFound)?;
        match self.present(key) {
            ChildError::AlreadyPresent => {
                self.start(key, ctx).await.map_err(|failure| ChildError::Start(failure.error))
            }
            runs => Err(runs),
        }
    }

    fn delete(&mut self, id: &str) -> Result<(), ChildError> {
        let key = self.children.by_id(id).ok_or(ChildError::NotFound)?;
        match self.present(key) {
            ChildError::AlreadyPresent => {
                self.children.remove(key);
                Ok(())
            }
            runs => Err(runs),
        }
    }

    /// Why no other child can be started or deleted in the place of this one.
    fn present(&self, key: Key) -> ChildError {
        match self.children.find(key).map(|child| child.state) {
            Some(ChildState::Running(pid)) => ChildError::Running(pid),
            Some(ChildState::Restarting) => ChildError::Restarting,
            Some(ChildState::Stopped) => ChildError::AlreadyPresent,
            None => ChildError::NotFound,
        }
    }

    async fn terminate_child(&mut self, key: Key, ctx: &mut Context) -> SupervisorReply {
        self.stop(key, ctx).await;
        let temporary = self.children.find(key).is_some_and(|child| child.spec.restart == Restart::Temporary);
        if temporary || self.strategy == Strategy::Dynamic {
            self.children.remove(key);
        }
        SupervisorReply::Done
    }

    /// Stops all children, the latest first. Those of a dynamic supervisor have no order and are stopped at
    /// once.
    async fn stop_all(&mut self, ctx: &mut Context) {
        let keys: Vec<Key> = self.children.iter().map(|(key, _)| key).rev().collect();
        if self.strategy == Strategy::Dynamic {
            let mut stopping = StoppingChildren::new(ctx);
            for key in keys {
                self.ask_to_end(key, &mut stopping, ctx);
            }
            stopping.wait(ctx).await;
        } else {
            for key in keys {
                self.stop(key, ctx).await;
            }
        }
    }

    /// Stops a child and waits for its end, for as long as its spec allows.
    async fn stop(&mut self, key: Key, ctx: &mut Context) {
        let mut stopping = StoppingChildren::new(ctx);
        self.ask_to_end(key, &mut stopping, ctx);
        stopping.wait(ctx).await;
    }

    fn ask_to_end(&mut self, key: Key, stopping: &mut StoppingChildren, ctx: &Context) {
        let Some(child) = self.children.find(key) else { return };
        let (state, shutdown) = (child.state, child.spec.shutdown);
        self.children.set(key, ChildState::Stopped);
        let ChildState::Running(pid) = state else { return };
        // The monitor fires even if the child has removed its link.
        let monitor = ctx.monitor(pid);
        let has_exited = !ctx.unlink(pid);
        let killed = shutdown == Shutdown::Kill;
        ctx.exit(pid, if killed { ExitReason::Killed } else { ExitReason::Shutdown });
        let until = match shutdown {
            Shutdown::Timeout(timeout) => ctx.runtime().clock().now().checked_add(timeout),
            Shutdown::Kill | Shutdown::Infinity => None,
        };
        stopping.add(StoppingChild { pid, monitor, has_exited, until });
    }

    fn counts(&self) -> ChildCounts {
        let mut counts = ChildCounts::default();
        for (_, child) in self.children.iter() {
            counts.specs += 1;
            counts.active += u64::from(matches!(child.state, ChildState::Running(_)));
            match child.spec.kind {
                ChildKind::Supervisor => counts.supervisors += 1,
                ChildKind::Worker => counts.workers += 1,
            }
        }
        counts
    }
}

impl ChildInfo {
    fn of(child: &Child, now: std::time::Instant) -> Self {
        Self {
            id: child.spec.id.clone(),
            state: child.state,
            kind: child.spec.kind,
            restart: child.spec.restart,
            restarts: child.restarts,
            since_restart: child.restarted_at.map(|at| now.saturating_duration_since(at)),
        }
    }
}

/// How long [`Wait::Bounded`] lasts: several times what a node needs to become ready, or a stopped child to end.
pub(crate) const BOUNDED_WAIT: Duration = Duration::from_secs(30);
/// Time between two attempts to start a child that waits for a node or a name.
const AWAY_PAUSE: Duration = Duration::from_millis(500);
/// A failed start restarts transient children too: any reason that is not orderly will do.
const FAILED: ExitReason = ExitReason::NoProc;
